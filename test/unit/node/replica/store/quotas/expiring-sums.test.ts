import { expect, test } from "vitest";
import type { Charge } from "../../../../../../src/core/usage/quota.ts";
import { ExpiringSums } from "../../../../../../src/node/replica/store/quotas/expiring-sums.ts";
import { SeededRng } from "../../../../../../src/simulation/adapters/seeded-rng.ts";

const TTLS_MS = [undefined, 1, 900, 2_000, 60_000, 200_000];

/** The bytes of the charges that have not expired, or did so less than `lateMs` ago. */
function liveBytes(
  charges: Iterable<Charge>,
  nowMs: number,
  lateMs: (ttlMs: number) => number,
): number {
  return [...charges]
    .filter(({ expiry }) => expiry === undefined || expiry.atMs + lateMs(expiry.ttlMs) > nowMs)
    .reduce((sum, { bytes }) => sum + bytes, 0);
}

test.each([1, 2, 3])(
  "a charge counts until it expires, and at most 1/64 of its TTL or a second longer (seed %i)",
  (seed) => {
    const rng = new SeededRng(seed);
    const below = (end: number): number => Math.floor(rng.fraction() * end);
    const sums = new ExpiringSums();
    const stored = new Map<number, Charge>();
    let nowMs = 1_700_000_000_000;
    for (let step = 0; step < 3_000; step++) {
      nowMs += below(400);
      sums.advance(nowMs);
      const key = below(100);
      const replaced = stored.get(key);
      if (replaced !== undefined) sums.subtract(7, replaced);
      const ttlMs = TTLS_MS[below(TTLS_MS.length)];
      // Repairs bring values that are some seconds old.
      const expiry =
        ttlMs === undefined ? undefined : { atMs: nowMs + ttlMs - below(3_000), ttlMs };
      const charge: Charge = { bytes: 1 + below(1_000), isLease: false, expiry };
      stored.set(key, charge);
      sums.add(7, charge);
      const least = liveBytes(stored.values(), nowMs, () => 0);
      const most = liveBytes(stored.values(), nowMs, (ms) => Math.max(1_024, ms / 64));
      expect(Math.min(Math.max(sums.of(7), least), most)).toBe(sums.of(7));
    }
    sums.advance(nowMs + 200_000);
    expect(sums.of(7)).toBe(liveBytes(stored.values(), Infinity, () => 0));
  },
);
