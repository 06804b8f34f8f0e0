import {
  concurrencyOfIncrement,
  READS,
  skippedError,
  stepsOf,
  stopsKey,
  type Concurrency,
} from "../../core/batch-order.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import type { Batch } from "./batch.ts";
import type { Indexed } from "./plan.ts";

type Run = (items: readonly Indexed[]) => Promise<void>;

/**
 * Runs the items of one batch so that those of a key take effect in their order. Each key proceeds by itself, so a slow
 * one does not use up the time of the others.
 */
export class KeyOrder {
  readonly #batch: Batch;
  readonly #run: Run;
  /** The keys whose remaining items are skipped. */
  readonly #stopped = new Set<string>();

  constructor(batch: Batch, run: Run) {
    this.#batch = batch;
    this.#run = run;
  }

  /** May be called several times, with successive parts of the batch. */
  async run(items: readonly Indexed[]): Promise<void> {
    const free: Indexed[] = [];
    const chains: Promise<void>[] = [];
    for (const [key, ofKey] of Map.groupBy(items, keyOf)) {
      const steps = ofKey.length === 1 ? undefined : stepsOf(ofKey, concurrencyOf);
      if (this.#stopped.has(key)) this.#skip(ofKey);
      else if (steps === undefined || steps.length === 1) free.push(...ofKey);
      else chains.push(this.#runSteps(key, steps));
    }
    if (free.length > 0) await this.#run(free);
    this.#noteFailures(free);
    for (const chain of chains) await chain;
  }

  async #runSteps(key: string, steps: readonly (readonly Indexed[])[]): Promise<void> {
    for (const [nth, step] of steps.entries()) {
      if (this.#stopped.has(key) || (nth > 0 && this.#batch.isLate)) this.#skip(step);
      else await this.#run(step);
      this.#noteFailures(step);
    }
  }

  #skip(items: readonly Indexed[]): void {
    const error = skippedError();
    for (const item of items) this.#batch.fail(item, error);
  }

  #noteFailures(items: readonly Indexed[]): void {
    for (const item of items) {
      const result = this.#batch.results[item.at];
      if (result?.kind === "failed" && stopsKey(result.error)) this.#stopped.add(keyOf(item));
    }
  }
}

function keyOf({ item: { bucket, key } }: Indexed): string {
  return `${bucket}/${latin1Text(key)}`;
}

function concurrencyOf({ item }: Indexed): Concurrency {
  if (item.kind === "read") return READS;
  const { update, condition, ttlSeconds } = item;
  if (update?.kind !== "increment" || condition !== undefined) return undefined;
  return concurrencyOfIncrement({ by: update.delta, min: update.min, max: update.max, ttlSeconds });
}
