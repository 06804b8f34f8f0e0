import type { QuiescentPeriod } from "../../support/checkers/liveness.ts";
import type { Finding, History } from "../../../src/test-bench/checker/history.ts";
import type { LockAttempt, StrongAttempt } from "../../../src/test-bench/checker/strong-attempt.ts";
import { checkLocks } from "../../support/checkers/locks.ts";
import { utf8 } from "../../../src/core/encoding/bytes.ts";
import type { HlcTimestamp } from "../../../src/core/hlc.ts";
import { parseWriteId } from "../../../src/core/ids.ts";
import { etagOf } from "../../../src/core/version/etag.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { CLOCK_FAULTS } from "../scenario/fault-kinds.ts";
import { pickOf } from "../scenario/scenario.ts";
import type { World } from "../world/world.ts";
import type { Clients } from "./clients.ts";
import { Requests, type Caller } from "./requests.ts";

const TTLS_MS = [250, 600, 1_000, 2_000] as const;
/**
 * A lease ends on time (docs/reference/limits.md), because the simulator's monotonic clocks do not drift. It may seem
 * late by the time that messages take, which must stay below the default `clockOffsetMaxMs`.
 */
const EARLY_MS = 0;
const LATE_MS = 500;

const GET_SHARE = 0.2;
/** Share of the acquires that wait for the lock. */
const WAIT_SHARE = 0.7;
/** What a holder does next. Otherwise it releases the lock. */
const RENEW_SHARE = 0.45;
const STALL_SHARE = 0.1;
const DIE_SHARE = 0.08;
/** Share of the releases that a renewal follows or overtakes, as if it had been delayed. */
const RACE_SHARE = 0.3;
const RACE_MS_MAX = 10;

/** Clients that follow the HTTP recipe for locks. Some holders stall, die, or renew after they have released. */
export class Locks implements Clients {
  readonly keys: readonly string[];
  readonly #world: World;
  readonly #requests: Requests<LockAttempt>;
  readonly #ttlsMs: ReadonlyMap<string, number>;
  /** When the last fault had been healed. */
  #recoveredAt = Infinity;

  constructor(world: World, rng: SeededRng) {
    this.#world = world;
    this.#requests = new Requests(world);
    this.keys = Array.from({ length: world.scenario.keys }, (_, i) => `lock-${i}`);
    this.#ttlsMs = new Map(this.keys.map((key) => [key, pickOf(rng, TTLS_MS)]));
  }

  get attempts(): readonly LockAttempt[] {
    return this.#requests.attempts;
  }

  get history(): Pick<History, "locks"> {
    return { locks: this.attempts };
  }

  async step(caller: Caller): Promise<void> {
    const { rng } = caller;
    const key = this.keys[rng.below(this.keys.length)] ?? "";
    if (rng.fraction() < GET_SHARE) {
      await this.#requests.get(caller, { kind: "get", key });
      return;
    }
    const acquired = await this.#acquire(caller, key, { waits: rng.fraction() < WAIT_SHARE });
    if (acquired.outcome === "ok") await this.#hold(caller, acquired);
  }

  async finish(caller: Caller, key: string): Promise<boolean> {
    this.#recoveredAt = Math.min(this.#recoveredAt, this.#world.time.now());
    const acquired = await this.#acquire(caller, key, { waits: true });
    return (
      acquired.outcome === "ok" && (await this.#write(caller, "release", acquired)).outcome === "ok"
    );
  }

  findings(): readonly Finding<StrongAttempt>[] {
    this.#countStates();
    return checkLocks(this.attempts, {
      earlyMs: EARLY_MS,
      lateMs: LATE_MS,
      quiescent: [this.#quiescentPeriod],
    });
  }

  get #quiescentPeriod(): QuiescentPeriod {
    const { faults, joiners, buggify, knobs } = this.#world.scenario;
    const isStable =
      faults.every((kind) => CLOCK_FAULTS.includes(kind)) &&
      (joiners ?? knobs) === undefined &&
      !buggify;
    if (isStable) this.#world.sometimes.note("runs in which the length of every lease was checked");
    return { from: isStable ? 0 : this.#recoveredAt, to: Infinity };
  }

  async #hold(caller: Caller, acquired: LockAttempt): Promise<void> {
    const { rng } = caller;
    const world = this.#world;
    const { ttlMs = 0 } = acquired;
    for (let held = acquired; held.outcome === "ok";) {
      let at = rng.fraction();
      if ((at -= DIE_SHARE) < 0) return;
      if (at >= RENEW_SHARE + STALL_SHARE) return this.#release(caller, held);
      const isLate = at < STALL_SHARE;
      await world.pause(rng.fraction() * (isLate ? 2 * (ttlMs + LATE_MS) : ttlMs / 4));
      held = await this.#write(caller, "renew", held);
      if (isLate && held.found !== undefined) world.sometimes.note("a late renewal was refused");
    }
  }

  async #release(caller: Caller, held: LockAttempt): Promise<void> {
    const { rng } = caller;
    const kinds =
      rng.fraction() < RACE_SHARE ? (["release", "renew"] as const) : (["release"] as const);
    await Promise.all(
      kinds.map(async (kind) => {
        await this.#world.pause(rng.fraction() * RACE_MS_MAX);
        await this.#write(caller, kind, held);
      }),
    );
  }

  #acquire(caller: Caller, key: string, { waits }: { waits: boolean }): Promise<LockAttempt> {
    const writeId = this.#requests.nextWriteId();
    const content = { value: utf8(writeId), contentType: undefined, contentEncoding: undefined };
    return this.#requests.write(caller, {
      fields: { kind: "acquire", key, writeId, lease: writeId, ttlMs: this.#ttlsMs.get(key) },
      request: (_, hasLeft) => ({
        content,
        condition: { ifNoneMatch: ["*"] },
        ...(waits ? { wait: { hasLeft } } : { lease: true }),
      }),
      succeeded: ({ waitedMs }) => ({ waitedMs }),
    });
  }

  /** Renews or releases the version that `held` has written. */
  #write(caller: Caller, kind: "renew" | "release", held: LockAttempt): Promise<LockAttempt> {
    const { key, lease, token: ifMatch } = held;
    const timestamp = ifMatch as HlcTimestamp;
    const etag = etagOf({ timestamp, writeId: parseWriteId(held.writeId ?? "") });
    const ttlMs = kind === "renew" ? held.ttlMs : undefined;
    return this.#requests.write(caller, {
      fields: { kind, key, writeId: this.#requests.nextWriteId(), lease, ifMatch, ttlMs },
      request: () => ({
        condition: { ifMatch: [etag] },
        ...(kind === "renew" && { update: { kind: "touch" } }),
      }),
    });
  }

  #countStates(): void {
    const { sometimes } = this.#world;
    const released = new Set(
      this.attempts.filter(({ kind }) => kind === "release").map(({ lease }) => lease),
    );
    const holders = new Map<string, string | undefined>();
    for (const { kind, key, lease, outcome, waitedMs = 0 } of this.attempts) {
      if (outcome !== "ok") continue;
      if (kind === "renew") sometimes.note("a lease was renewed");
      if (kind !== "acquire" || holders.get(key) === lease) continue;
      sometimes.note("a lock was acquired");
      if (waitedMs > RACE_MS_MAX) sometimes.note("a lock was acquired after waiting");
      if (holders.has(key) && !released.has(holders.get(key))) {
        sometimes.note("a lock was acquired after its lease had expired");
      }
      holders.set(key, lease);
    }
  }
}
