// Checkers for locks. The first argument of each helper is the call time. `token` is a write's fencing token; `ifMatch`
// and `found` are the tokens of the version that a request required or found.
import { describe, expect, test } from "vitest";
import type { LockAttempt } from "../../../../src/test-bench/checker/strong-attempt.ts";
import { checkLocks, type LeaseMargins } from "../../../support/checkers/locks.ts";

type Overrides = Partial<LockAttempt>;

const ttlMs = 100;
/** A lease may end 10 ms early or 50 ms late. `quiescent` lists the fault-free periods. */
const MARGINS: LeaseMargins = { earlyMs: 10, lateMs: 50, quiescent: [{ from: 0, to: Infinity }] };

/** An attempt in [at, at + 1]. A write's id and token default to its time. */
function attempt(kind: LockAttempt["kind"], at: number, overrides: Overrides): LockAttempt {
  const { outcome = "ok" } = overrides;
  const written = kind !== "get" && { writeId: `w${at}`, token: outcome === "ok" ? at : undefined };
  return { client: 0, key: "k", kind, call: at, end: at + 1, outcome, ...written, ...overrides };
}

const acquire = (at: number, lease: string, overrides: Overrides = {}): LockAttempt =>
  attempt("acquire", at, { lease, writeId: lease, ttlMs, ...overrides });
/** These two act on the lease "a". */
const renew = (at: number, ifMatch: number, overrides: Overrides = {}): LockAttempt =>
  attempt("renew", at, { lease: "a", ifMatch, ttlMs, ...overrides });
const release = (at: number, ifMatch: number, overrides: Overrides = {}): LockAttempt =>
  attempt("release", at, { lease: "a", ifMatch, ...overrides });
const get = (at: number, found: LockAttempt["found"]): LockAttempt => attempt("get", at, { found });

/**
 * Lease "a" has token 10 and is acquired in [10, 11]. With the margins, it must last until 100 (10 + TTL − 10), and
 * must be gone after 161 (11 + TTL + 50).
 */
const ACQUIRE_A = acquire(10, "a");
const UNKNOWN = { outcome: "unknown", end: undefined } as const;

function failingCheckers(attempts: readonly LockAttempt[], margins = MARGINS): readonly string[] {
  return checkLocks(attempts, margins)
    .filter(({ verdict }) => verdict !== "true")
    .map(({ checker }) => checker);
}

describe("the lock checkers", () => {
  test.for<[string, LockAttempt[]]>([
    ["a new holder after a release", [ACQUIRE_A, renew(20, 10), release(30, 20), acquire(40, "b")]],
    [
      "a new holder after a release of unknown outcome",
      [ACQUIRE_A, release(20, 10, UNKNOWN), acquire(30, "b")],
    ],
    [
      "a new holder just before the lease expires, within the allowed margin",
      [ACQUIRE_A, acquire(99, "b")],
    ],
    ["a lease that ends late within the margin", [ACQUIRE_A, get(161, 10), get(170, "absent")]],
    [
      "a waiter that calls first but acquires second",
      [acquire(5, "b", { token: 110, end: 111 }), ACQUIRE_A],
    ],
    [
      "a renewal of unknown outcome that extends the lease",
      [ACQUIRE_A, renew(90, 10, UNKNOWN), get(200, 90)],
    ],
    ["the same token on another key", [ACQUIRE_A, acquire(10, "b", { key: "other" })]],
    [
      "a retried acquire that is acknowledged after the lock has passed to another holder",
      [acquire(10, "a", UNKNOWN), acquire(120, "b"), acquire(130, "a", { token: 10 })],
    ],
  ])("accept %s", ([, attempts]) => {
    expect(failingCheckers(attempts)).toEqual([]);
  });
});

describe("lock violations", () => {
  const released = [ACQUIRE_A, release(20, 10)];

  test.for<[string, string, LockAttempt[]]>([
    [
      "fencing-tokens",
      "a later holder with a lower token",
      [ACQUIRE_A, acquire(200, "b", { token: 5, ttlMs: undefined })],
    ],
    [
      "fencing-tokens",
      "a token used again",
      [ACQUIRE_A, get(120, "absent"), acquire(130, "b", { token: 10 })],
    ],
    ["fencing-tokens", "a released version that reappears", [...released, get(30, 10)]],
    [
      "fencing-tokens",
      "an expired version that reappears",
      [ACQUIRE_A, get(105, "absent"), get(110, 10)],
    ],
    [
      "mutual-exclusion",
      "a second holder during the first holder's lease",
      [ACQUIRE_A, acquire(98, "b")],
    ],
    [
      "mutual-exclusion",
      "a second holder despite a renewal",
      [ACQUIRE_A, renew(90, 10), acquire(150, "b")],
    ],
    [
      "mutual-exclusion",
      "a second holder before the release",
      [ACQUIRE_A, acquire(20, "b"), release(30, 10, UNKNOWN)],
    ],
    ["mutual-exclusion", "a lease that ends early", [ACQUIRE_A, get(50, "absent")]],
    [
      "mutual-exclusion",
      "a second holder during a lease that started late because its acquire had to wait",
      [acquire(10, "a", { end: 70, waitedMs: 50 }), acquire(120, "b")],
    ],
    ["lease-renewal", "a renewal after the release", [...released, renew(30, 10)]],
    [
      "lease-renewal",
      "a concurrent renewal that applies after the release",
      [...released, renew(15, 10, { token: 25, end: 26 })],
    ],
    [
      "lease-renewal",
      "a renewal after a get saw the expiry",
      [ACQUIRE_A, get(105, "absent"), renew(110, 10)],
    ],
    [
      "lease-renewal",
      "a renewal after the next holder has acquired the lock",
      [ACQUIRE_A, acquire(105, "b"), renew(110, 10)],
    ],
    ["lease-length", "a lease that is read after its TTL and margin", [ACQUIRE_A, get(162, 10)]],
    [
      "lease-length",
      "a lease that blocks an acquire after its TTL and margin",
      [ACQUIRE_A, acquire(162, "b", { outcome: "not-applied", found: 10 })],
    ],
    ["lease-length", "a renewal long after the expiry", [ACQUIRE_A, renew(162, 10)]],
  ])("the %s checker reports %s", ([checker, , attempts]) => {
    expect(failingCheckers(attempts)).toEqual([checker]);
  });
});

test("the lease-length checker allows a lease one more TTL after a fault, but no longer", () => {
  const quiescent = [
    { from: 0, to: 50 },
    { from: 100, to: Infinity },
  ];
  // The fault ends at 100, so the lease may last until about 100 + 100 (TTL) + 50 (margin).
  const attempts = [ACQUIRE_A, get(110, 10), get(250, 10)];
  expect(failingCheckers(attempts, { ...MARGINS, quiescent })).toEqual([]);
  expect(failingCheckers([...attempts, get(270, 10)], { ...MARGINS, quiescent })).toEqual([
    "lease-length",
  ]);
});
