import { setTimeout as sleep } from "node:timers/promises";
import { hasCode, KvError, type ChangedValue } from "../../../src/client/client.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { Endpoint } from "../../../src/test-bench/drivers/quorate-connection.ts";

/** How long the subscriber stays with one node. */
const STAY_MS_MAX = 3_000;
const REFUSED_PAUSE_MS = 200;
/** Values that expire while the run lasts, and the pause between two of them. */
const TTL_SECONDS_MAX = 3;
const TTL_WRITE_PAUSE_MS = 50;
const RESPONSE_MS_MAX = 5_000;
/** By then subscribers have received the last expiry. */
const DELIVERY_MS_MAX = 30_000;

/** The result of subscribing to the run's bucket. */
export interface SubscriptionResult {
  /** How often the subscriber switched to another node. */
  readonly moves: number;
  readonly delivered: number;
  /** Values that have expired. */
  readonly brief: number;
  /** Keys whose final values differ between the copy and the bucket, with both values. */
  readonly wrong: readonly string[];
}

interface SubscriberModules {
  readonly bucket: string;
  /** The nodes through which it subscribes. More may be added later. */
  readonly endpoints: readonly Endpoint[];
  readonly rng: SeededRng;
}

/**
 * Maintains a copy of the run's bucket from the change feed, switching between nodes. It also
 * writes expiring values, which the workloads do not.
 */
export class Subscriber implements Disposable {
  readonly #modules: SubscriberModules;
  readonly #ended = new AbortController();
  readonly #working: Promise<unknown>;
  readonly #copy = new Map<string, string>();
  #cursor: string | undefined;
  #at: Endpoint | undefined;
  #moves = 0;
  #deliveredCount = 0;
  #brief = 0;

  constructor(modules: SubscriberModules) {
    this.#modules = modules;
    this.#working = Promise.all([this.#follow(), this.#writeBrief()]);
    // `end` reports a failure; until then the rejection must not count as unhandled.
    this.#working.catch(() => undefined);
  }

  /** Compares the copy with the bucket. Call after all writes and faults have ended. */
  async end(): Promise<SubscriptionResult> {
    this.#ended.abort();
    await this.#working;
    let wrong: readonly string[] = [];
    for (const until = performance.now() + DELIVERY_MS_MAX; performance.now() < until;) {
      await this.#hearRest();
      wrong = differences(this.#copy, await this.#held());
      if (wrong.length === 0) break;
      await sleep(REFUSED_PAUSE_MS);
    }
    return { moves: this.#moves, delivered: this.#deliveredCount, brief: this.#brief, wrong };
  }

  /** Without this, the subscriber would keep the process alive after a failed run. */
  [Symbol.dispose](): void {
    this.#ended.abort();
  }

  async #follow(): Promise<void> {
    const { bucket, rng } = this.#modules;
    while (!this.#ended.signal.aborted) {
      const stay = AbortSignal.timeout(Math.ceil(STAY_MS_MAX * rng.fraction()));
      const signal = AbortSignal.any([stay, this.#ended.signal]);
      const request = { since: this.#cursor, values: true, signal } as const;
      try {
        for await (const change of this.#next().client.changes(bucket, request)) {
          this.#take([change], change.cursor);
        }
      } catch (error) {
        if (signal.aborted) continue;
        if (!(error instanceof KvError)) throw error;
        if (hasCode(error, "cursor-too-old")) this.#reset();
        await sleep(REFUSED_PAUSE_MS);
      }
    }
  }

  async #hearRest(): Promise<void> {
    const request = { values: true, timeoutMs: RESPONSE_MS_MAX } as const;
    for (let isCurrent = false; !isCurrent;) {
      const { client } = this.#next();
      const page = await client.changesPage(this.#modules.bucket, {
        ...request,
        since: this.#cursor,
      });
      this.#take(page.changes, page.cursor);
      ({ isCurrent } = page);
    }
  }

  #next(): Endpoint {
    const { endpoints, rng } = this.#modules;
    const next = endpoints[rng.below(endpoints.length)];
    if (next === undefined) throw new Error("there are nodes");
    if (next !== this.#at) this.#moves += 1;
    this.#at = next;
    return next;
  }

  #take(changes: readonly ChangedValue[], cursor: string | undefined): void {
    for (const change of changes) {
      this.#deliveredCount += 1;
      const held = change.kind === "absent" ? undefined : versionsIn(change);
      if (held === undefined) this.#copy.delete(nameOf(change));
      else this.#copy.set(nameOf(change), held);
    }
    this.#cursor = cursor ?? this.#cursor;
  }

  #reset(): void {
    this.#copy.clear();
    this.#cursor = undefined;
  }

  async #writeBrief(): Promise<void> {
    const { bucket, endpoints, rng } = this.#modules;
    while (!this.#ended.signal.aborted) {
      await sleep(TTL_WRITE_PAUSE_MS);
      const ttlSeconds = 1 + rng.below(TTL_SECONDS_MAX);
      try {
        const key = `brief-${this.#brief}`;
        await endpoints[rng.below(endpoints.length)]?.client.put(key, "v", { bucket, ttlSeconds });
        this.#brief += 1;
      } catch (error) {
        if (!(error instanceof KvError)) throw error;
      }
    }
  }

  async #held(): Promise<ReadonlyMap<string, string>> {
    const held = new Map<string, string>();
    const { client } = this.#next();
    for await (const { entries } of client.list({ bucket: this.#modules.bucket, values: true })) {
      for (const entry of entries) held.set(nameOf(entry), versionsIn(entry));
    }
    return held;
  }
}

function nameOf({ key }: { readonly key: string | Uint8Array }): string {
  return typeof key === "string" ? key : Buffer.from(key).toString("hex");
}

type Held =
  | { readonly kind: "value"; readonly writeId: string | undefined }
  | { readonly kind: "siblings"; readonly siblings: readonly { readonly writeId: string }[] };

/** Identifies the writes that a read returns. */
function versionsIn(held: Held): string {
  if (held.kind === "value") return held.writeId ?? "";
  const writeIds = held.siblings.map(({ writeId }) => writeId);
  return writeIds.toSorted().join(" ");
}

function differences(
  copy: ReadonlyMap<string, string>,
  bucket: ReadonlyMap<string, string>,
): readonly string[] {
  const keys = new Set([...copy.keys(), ...bucket.keys()]);
  return [...keys].flatMap((key) => {
    const [delivered, held] = [copy.get(key), bucket.get(key)];
    return delivered === held
      ? []
      : [`${key}: delivered ${delivered ?? "nothing"}, held ${held ?? "nothing"}`];
  });
}
