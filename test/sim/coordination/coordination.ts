import type { Finding, History } from "../../../src/test-bench/checker/history.ts";
import type { RequestedChange } from "../../../src/test-bench/checker/config-history.ts";
import { recordKey } from "../../../src/core/record-key.ts";
import { HOUR_MS, type CoordinationScenario } from "../scenario/coordination-scenario.ts";
import type { World } from "../world/world.ts";
import type { Clients } from "./clients.ts";
import { Counters } from "./counters.ts";
import { Locks } from "./locks.ts";
import { targetOf, type Caller } from "./requests.ts";
import { Transactions } from "./transactions/transactions.ts";

const CLIENTS = { increment: Counters, lock: Locks, transactions: Transactions };

/** A burst ends after this time, or after its share of the run's operations. */
const BURST_MS_MAX = 6_000;
/** After recovery, a counter must be readable and a lock available within this time. */
const FINISH_MS_MAX = 10_000;
/** After that, a healthy cluster must collect the tombstones within this time. */
const COLLECT_MS_MAX = 120_000;
const POLL_MS = 250;

/** Runs the clients of a counter, lock or transaction workload in bursts. Between two bursts, tombstones may be collected. */
export class Coordination {
  readonly #world: World;
  readonly #scenario: CoordinationScenario;
  readonly #clients: Clients;
  readonly #callers: readonly Caller[];
  #isDone = false;

  constructor(world: World, scenario: CoordinationScenario) {
    this.#world = world;
    this.#scenario = scenario;
    const rng = world.rng.fork("coordination");
    this.#clients = new CLIENTS[scenario.kind](world, rng);
    this.#callers = Array.from({ length: world.scenario.clients }, (_, number) => ({
      number,
      rng: rng.fork(number),
    }));
    this.#run()
      .catch((error: unknown) => world.bugs.push(error))
      .finally(() => {
        this.#isDone = true;
      });
  }

  get isDone(): boolean {
    return this.#isDone;
  }

  get requestedChanges(): readonly RequestedChange[] {
    return this.#clients.requestedChanges ?? [];
  }

  get attemptCount(): number {
    return this.#clients.attempts.length;
  }

  /** After recovery: finishes every key, and requires that nothing of it stays on disk. */
  async end(): Promise<Pick<History, "counters" | "locks">> {
    const { liveness, rng, scenario } = this.#world;
    const { keys } = this.#clients;
    const caller = { number: scenario.clients, rng: rng.fork("last client") };
    await this.#clients.end?.(caller);
    for (const key of keys) {
      liveness.examine();
      if (await this.#within(FINISH_MS_MAX, () => this.#clients.finish(caller, key))) continue;
      const sentence = `It is still unavailable ${FINISH_MS_MAX} ms after all faults were healed.`;
      liveness.violation(key, [], () => sentence);
    }
    // After a clock was an hour ahead, so are the timestamps of later tombstones.
    if (scenario.forgets === true && this.#scenario.clockErrorMsMax < HOUR_MS) {
      await this.#within(COLLECT_MS_MAX, () => keys.every((key) => this.#isCollected(key)));
      const sentence = `Its record is still on disk ${COLLECT_MS_MAX} ms after its value was deleted.`;
      for (const key of keys)
        if (!this.#isCollected(key)) liveness.violation(key, [], () => sentence);
    }
    return this.#clients.history;
  }

  findings(): readonly Finding<unknown>[] {
    return this.#clients.findings();
  }

  async #run(): Promise<void> {
    const world = this.#world;
    const { bursts, idleMs, hasIdleFaults } = this.#scenario;
    const [caller] = this.#callers;
    let reused = 0;
    if (this.#clients.begin !== undefined) await this.#clients.begin();
    await this.#burst();
    for (let burst = 1; burst < bursts; burst++) {
      const { keys, attempts } = this.#clients;
      const written = keys.filter((key) =>
        attempts.some((it) => it.key === key && it.token !== undefined),
      );
      if (caller !== undefined) await this.#clients.endBurst?.(caller);
      world.areFaultsSuspended = !hasIdleFaults;
      // Ending early lets the next burst meet a cluster that has only just collected a key.
      const collected = (): number => written.filter((key) => this.#isCollected(key)).length;
      await this.#within(idleMs, () => collected() === keys.length);
      world.areFaultsSuspended = false;
      reused += collected();
      await this.#burst();
    }
    world.sometimes.note("a key was used again after its tombstone was collected", reused);
    if (reused > 0) world.sometimes.note("runs that used a key again after its collection");
  }

  async #burst(): Promise<void> {
    const world = this.#world;
    const { scenario, time } = world;
    const until = time.now() + BURST_MS_MAX;
    let stepsLeft = scenario.operations / this.#scenario.bursts;
    await Promise.all(
      this.#callers.map(async (caller) => {
        while (stepsLeft > 0 && time.now() < until) {
          stepsLeft -= 1;
          await world.pause(caller.rng.fraction() * scenario.thinkMsMax);
          await this.#clients.step(caller);
        }
      }),
    );
  }

  /** Tries until it succeeds or the time is over. */
  async #within(ms: number, succeeds: () => Promise<boolean> | boolean): Promise<boolean> {
    const { time } = this.#world;
    const until = time.now() + ms;
    while (!(await succeeds())) {
      if (time.now() >= until) return false;
      await this.#world.pause(POLL_MS);
    }
    return true;
  }

  /** Whether no replica has a record of the key. */
  #isCollected(key: string): boolean {
    const target = targetOf({ key });
    const address = recordKey(target.bucket, target.key);
    const replicas = this.#world.replicasOf(address);
    return this.#world.now.members.every(
      ({ id, disk }) => !replicas.includes(id) || disk.get(address) === undefined,
    );
  }
}
