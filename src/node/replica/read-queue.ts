import type { ReplicaResponse, OnResponse } from "../../core/response.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Span } from "../../ports/tracing.ts";
import type { KnownRecord, ReadTicket } from "./store/record-cache.ts";
import { KEYS_AT_A_TIME, NEWER, type StoredMetadata } from "./store/stored-records.ts";
import type { ReplicaModules } from "./replica-modules.ts";

interface KeyRead {
  readonly key: RecordKey;
  /** If false, a large record may be returned as metadata only. */
  readonly withValues: boolean;
  readonly span?: Span | undefined;
}

interface QueuedRead extends KeyRead {
  /** Taken before the read. The result is cached only if no write has made the ticket invalid. */
  readonly ticket: ReadTicket;
  readonly onResponse: OnResponse<KnownRecord>;
}

/** Batches the cache misses that arrive together into one storage read, and caches what it finds. */
export class ReadQueue {
  readonly #readQueueMax: number;
  readonly #modules: ReplicaModules;
  #waiting: QueuedRead[] = [];
  /** Reads that are queued or in progress. */
  #outstanding = 0;

  constructor({ readQueueMax }: { readQueueMax: number }, modules: ReplicaModules) {
    this.#readQueueMax = readQueueMax;
    this.#modules = modules;
  }

  /** The number of storage reads that are queued or in progress. */
  get length(): number {
    return this.#outstanding;
  }

  read({ key, withValues, span: parent }: KeyRead, onResponse: OnResponse<KnownRecord>): void {
    const { cache, clock, telemetry } = this.#modules;
    if (this.#outstanding >= this.#readQueueMax) {
      telemetry.metrics.refused.with("readQueueMax").add();
      onResponse({ kind: "refused", reason: "overloaded" });
      return;
    }
    this.#outstanding += 1;
    const span = parent?.child("storage read");
    this.#waiting.push({ key, withValues, span, ticket: cache.ticket(key), onResponse });
    if (this.#waiting.length === 1) clock.soon(() => void this.#flush());
  }

  async #flush(): Promise<void> {
    const batch = this.#waiting;
    this.#waiting = [];
    for (let at = 0; at < batch.length; at += KEYS_AT_A_TIME) {
      await this.#readAll(batch.slice(at, at + KEYS_AT_A_TIME));
    }
  }

  async #readAll(batch: readonly QueuedRead[]): Promise<void> {
    const { cache, stored } = this.#modules;
    const keysWithValues = new Set(
      batch.filter(({ withValues }) => withValues).map(({ key }) => key),
    );
    const keys = batch.map(({ key }) => key);
    const found = await stored.getMetadata(keys, keysWithValues);
    this.#outstanding -= batch.length;
    for (const [i, { key, span, ticket, onResponse }] of batch.entries()) {
      const each = found[i];
      const response = responseOf(each);
      span?.end(response.kind === "ok" ? undefined : response.reason);
      if (each?.kind === "full" || each?.kind === "metadata") cache.addRead(key, each, ticket);
      onResponse(response);
    }
  }
}

function responseOf(stored: StoredMetadata | undefined): ReplicaResponse<KnownRecord> {
  if (stored?.kind === "full" || stored?.kind === "metadata") return { kind: "ok", value: stored };
  // A newer release wrote the record, and this one cannot read it.
  if (stored?.kind === "newer") return NEWER;
  if (stored?.kind === "quarantined") return { kind: "refused", reason: "damaged-record" };
  return { kind: "unknown", reason: "storage-error" };
}
