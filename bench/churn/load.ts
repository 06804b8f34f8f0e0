import { hash, randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { KvClient } from "../../src/client/client.ts";
import { messageOf } from "../../src/core/errors.ts";
import type { ChurnOptions } from "./options.ts";

export const BUCKETS = { plain: "plain", withFeed: "with-feed" } as const;
const VALUE_BYTES = 100;
const TICK_MS = 20;
/** How many errors the report shows. */
const ERRORS_MAX = 5;

/**
 * Creates keys at a fixed rate, whether or not earlier calls have returned. Half of them go to each bucket. Half-way
 * through their TTL, two keys in ten are renewed, and one is deleted.
 */
export class ChurnLoad {
  writes = 0;
  failed = 0;
  readonly errors: string[] = [];
  readonly #options: ChurnOptions;
  readonly #client: KvClient;
  readonly #calls = new Set<Promise<void>>();

  constructor(options: ChurnOptions, client: KvClient) {
    this.#options = options;
    this.#client = client;
  }

  async run(): Promise<void> {
    const { minutes, rate, ttlSeconds } = this.#options;
    const total = Math.floor(rate * minutes * 60);
    const halfLifeKeys = Math.floor((rate * ttlSeconds) / 2);
    const begun = performance.now();
    for (let next = 0; next < total; await sleep(TICK_MS)) {
      const due = Math.min(total, (rate * (performance.now() - begun)) / 1_000);
      for (; next < due; next++) {
        this.#put(next);
        const older = next - halfLifeKeys;
        if (older < 0) continue;
        if (older % 10 < 2) this.#put(older);
        if (older % 10 === 2) this.#track(this.#client.delete(keyOf(older), bucketOf(older)));
      }
    }
    await Promise.all(this.#calls);
  }

  #put(number: number): void {
    const options = { ...bucketOf(number), ttlSeconds: this.#options.ttlSeconds };
    this.#track(this.#client.put(keyOf(number), randomBytes(VALUE_BYTES), options));
  }

  #track(call: Promise<unknown>): void {
    const tracked = call
      .then(
        () => void (this.writes += 1),
        (error: unknown) => {
          this.failed += 1;
          if (this.errors.length < ERRORS_MAX)
            this.errors.push(`${new Date().toISOString()} ${messageOf(error)}`);
        },
      )
      .finally(() => this.#calls.delete(tracked));
    this.#calls.add(tracked);
  }
}

function keyOf(number: number): string {
  return `session/${hash("md5", String(number))}`;
}

function bucketOf(number: number): { readonly bucket: string } {
  return { bucket: Math.floor(number / 10) % 2 === 0 ? BUCKETS.plain : BUCKETS.withFeed };
}
