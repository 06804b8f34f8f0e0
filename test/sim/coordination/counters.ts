import type { Finding, History } from "../../../src/test-bench/checker/history.ts";
import type {
  CounterAttempt,
  StrongAttempt,
} from "../../../src/test-bench/checker/strong-attempt.ts";
import { checkCounters } from "../../support/checkers/counters.ts";
import { utf8Text } from "../../../src/core/encoding/bytes.ts";
import type { HlcTimestamp } from "../../../src/core/hlc.ts";
import type { Increment } from "../../../src/core/version/update.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { pickOf } from "../scenario/scenario.ts";
import type { World } from "../world/world.ts";
import type { Clients } from "./clients.ts";
import { Requests, type Caller } from "./requests.ts";

/** How the clients use one counter. */
interface Use extends Pick<CounterAttempt, "min" | "max" | "ttlMs"> {
  readonly deltas: readonly [number, ...number[]];
  readonly deleteShare: number;
}

/** A counter with a TTL may begin again at any time, so the others are checked more strictly. */
const USES: readonly [Use, ...Use[]] = [
  // A total
  { deltas: [1], deleteShare: 0 },
  // A balance
  { deltas: [1, -1, 7, -30, 100], deleteShare: 0.03 },
  // A total that is often reset, so that it often leaves a tombstone
  { deltas: [1], deleteShare: 0.2 },
  // A semaphore
  { deltas: [1, 1, -1], min: 0, max: 4, deleteShare: 0.1 },
  // A fixed-window rate limiter
  { deltas: [1], max: 20, ttlMs: 700, deleteShare: 0.02 },
];

const GET_SHARE = 0.15;
const TOUCH_SHARE = 0.07;
/** Shares of the increments: those that say which version their client had seen, and those that do not number their attempts. */
const AFTER_SHARE = 0.6;
const UNMARKED_SHARE = 0.15;

/** Clients that increment, read, touch and delete a few atomic counters. */
export class Counters implements Clients {
  readonly keys: readonly string[];
  readonly #world: World;
  readonly #requests: Requests<CounterAttempt>;
  readonly #uses: ReadonlyMap<string, Use>;
  /** The token that each client saw last, by client and key. */
  readonly #seen = new Map<string, number>();

  constructor(world: World, rng: SeededRng) {
    this.#world = world;
    this.#requests = new Requests(world);
    this.keys = Array.from({ length: world.scenario.keys }, (_, i) => `counter-${i}`);
    this.#uses = new Map(this.keys.map((key) => [key, pickOf(rng, USES)]));
  }

  get attempts(): readonly CounterAttempt[] {
    return this.#requests.attempts;
  }

  get history(): Pick<History, "counters"> {
    return { counters: this.attempts };
  }

  async step(caller: Caller): Promise<void> {
    const key = this.keys[caller.rng.below(this.keys.length)] ?? "";
    const { token, found } = await this.#operation(caller, key);
    const seen = token ?? found;
    if (typeof seen === "number") this.#seen.set(`${caller.number} ${key}`, seen);
  }

  async endBurst(caller: Caller): Promise<void> {
    for (const [key, { deleteShare }] of this.#uses) {
      if (deleteShare > 0) await this.#delete(caller, key);
    }
  }

  async finish(caller: Caller, key: string): Promise<boolean> {
    if ((await this.#get(caller, key)).outcome !== "ok") return false;
    return (await this.#delete(caller, key)).outcome === "ok";
  }

  findings(): readonly Finding<StrongAttempt>[] {
    const { sometimes } = this.#world;
    const acknowledged = new Set<string | undefined>();
    for (const { kind, outcome, writeId, removed } of this.attempts) {
      if (outcome !== "ok") continue;
      if (kind === "touch") sometimes.note("a counter was touched");
      if (removed === true) sometimes.note("a counter was deleted");
      if (kind !== "increment") continue;
      const isRepeated = acknowledged.has(writeId);
      sometimes.note(
        isRepeated ? "a retried increment returned its result again" : "an increment was applied",
      );
      acknowledged.add(writeId);
    }
    return checkCounters(this.attempts);
  }

  #operation(caller: Caller, key: string): Promise<CounterAttempt> {
    const use = this.#uses.get(key) ?? USES[0];
    let at = caller.rng.fraction();
    if ((at -= GET_SHARE) < 0) return this.#get(caller, key);
    if ((at -= use.deleteShare) < 0) return this.#delete(caller, key);
    if (at >= TOUCH_SHARE) return this.#increment(caller, key, use);
    return this.#requests.write(caller, {
      fields: { kind: "touch", key, writeId: this.#requests.nextWriteId(), ttlMs: use.ttlMs },
      request: () => ({ update: { kind: "touch" } }),
    });
  }

  #get(caller: Caller, key: string): Promise<CounterAttempt> {
    return this.#requests.get(caller, { kind: "get", key }, ({ content }) => ({
      value: Number(content && utf8Text(content.value)),
    }));
  }

  #delete(caller: Caller, key: string): Promise<CounterAttempt> {
    return this.#requests.write(caller, {
      fields: { kind: "delete", key, writeId: this.#requests.nextWriteId() },
      request: () => ({}),
      succeeded: ({ removed }) => ({ removed }),
    });
  }

  #increment(caller: Caller, key: string, use: Use): Promise<CounterAttempt> {
    const { rng, number } = caller;
    const { min, max, ttlMs } = use;
    const delta = pickOf(rng, use.deltas);
    const isMarked = rng.fraction() >= UNMARKED_SHARE;
    const seen = rng.fraction() < AFTER_SHARE ? this.#seen.get(`${number} ${key}`) : undefined;
    const after = seen as HlcTimestamp | undefined;
    const update = (attempt: Increment["attempt"]): Increment => {
      return { kind: "increment", delta, min, max, attempt, after };
    };
    const writeId = this.#requests.nextWriteId();
    return this.#requests.write(caller, {
      fields: { kind: "increment", key, writeId, delta, min, max, ttlMs },
      request: (attempt) =>
        isMarked
          ? { update: update(attempt === 1 ? "first" : "retry") }
          : { update: update("unmarked"), attempt: 1 },
      succeeded: ({ counter = Number.NaN }) => ({ value: counter }),
      failed: ({ code, data }) => (code === "counter-limit" ? { value: data.value } : {}),
    });
  }
}
