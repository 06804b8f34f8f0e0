import type { Operation } from "../../../src/test-bench/checker/history.ts";
import { ERRORS, type ErrorCode } from "../../../src/core/errors.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { World } from "../world/world.ts";

/** How long a node that did not respond is tried last. `KvClient` waits 1 to 10 s. */
const REST_MS = 3_000;

/** The retry rules of `KvClient`, which itself needs HTTP and so does not run in the simulator. */
export class Failover {
  readonly #world: World;
  readonly #rng: SeededRng;
  readonly #restsUntil = new Map<string | undefined, number>();

  constructor(world: World, rng: SeededRng) {
    this.#world = world;
    this.#rng = rng;
  }

  /** Decides whether the response to the next request is lost. */
  losesResponse(): boolean {
    const share = this.#world.scenario.retries?.lostResponseShare ?? 0;
    return this.#world.has("long-pause") && this.#rng.fraction() < share;
  }

  note({ node, outcome, error }: Operation): void {
    if (outcome === "ok" || error !== undefined) return;
    this.#restsUntil.set(node, this.#world.time.now() + REST_MS);
  }

  isResting(node: string): boolean {
    return (this.#restsUntil.get(node) ?? 0) > this.#world.time.now();
  }
}

/** Whether `KvClient` tries again after this attempt. */
export function isRetriable({ outcome, error }: Operation): boolean {
  return outcome !== "ok" && (error === undefined || ERRORS[error as ErrorCode].retry !== "no");
}

/** The `KV-Attempt` of the next attempt. It stays 1 while no attempt can have had an effect. */
export function nextAttemptNumber(earlier: readonly Operation[]): number {
  return earlier.some(({ outcome }) => outcome === "unknown") ? earlier.length + 1 : 1;
}
