import type { GetOptions, PutOptions } from "../../client/calls/call-options.ts";
import type { BatchOperation, BatchResult, KvClient } from "../../client/client.ts";
import { contentsOf, type ReadResult } from "../../client/responses/reading.ts";
import type { WriteResult } from "../../client/responses/results.ts";
import { KvError } from "../../core/errors.ts";
import { BATCH_ITEMS_MAX } from "../../core/limits/batch-limits.ts";
import { openClient } from "../open-client.ts";
import { endpointsOf, type EndpointFlags } from "../settings/global-flags.ts";
import { Groups } from "./groups.ts";
import { NodeClock } from "./node-clock.ts";
import type { Concurrency } from "./concurrency.ts";
import { withoutUndefined } from "../../client/arguments.ts";

/** Long enough to outlast the restart of a node. */
export const ROW_TIMEOUT_MS = 30_000;
/** Commands that make many calls slow down to the user's rate limit instead of failing. */
export const BULK_OPTIONS = { rateLimitWaitMs: 10 * 60_000 };
/** Only a row's timeout ends its attempts. The concurrency limits the load, not a retry budget. */
export const RETRY_OPTIONS = {
  ...BULK_OPTIONS,
  attemptsMax: 1_000,
  retryBurst: Infinity,
  attemptTimeoutMs: 5_000,
};
const REACH_TIMEOUT_MS = 2_000;
/** With these bytes of keys and values, the JSON of a batch stays below 1 MiB, up to which the proxies retry it. */
const BATCH_LIMITS = { itemsMax: BATCH_ITEMS_MAX, bytesMax: 512 * 1024 };
/** Larger values are not batched: converting them to or from JSON would block the node's other clients. */
const BATCHED_BYTES_MAX = 16 * 1024;
/** The size of a response is unknown until it arrives, so the read batches in flight are limited by count. */
const READ_LIMITS = { ...BATCH_LIMITS, runningMax: 4 };
/** No read batch is sent while this many bytes of prefetched values wait for their callers. */
const HELD_BYTES_MAX = 32 * 1024 * 1024;

/** A tombstone among a row's siblings is written with the row's options, but a delete takes none of these. */
const WITHOUT_CONTENT = {
  contentType: undefined,
  contentEncoding: undefined,
  ttlSeconds: undefined,
};

/** Every call says how long it may take, retries included. */
type Timed<Options> = Omit<Options, "timeoutMs" | "signal"> & { readonly timeoutMs: number };
export type RowGetOptions = Timed<Pick<GetOptions, "bucket" | "r">>;
export type RowPutOptions = Timed<Omit<PutOptions, "session">>;

interface Call {
  readonly operation: BatchOperation;
  readonly deadline: number;
}

/**
 * Reads and writes the keys of rows, retrying through short outages. Concurrent calls are batched, because the cost of a
 * small request is mostly per-request overhead. A batch may use half of its calls' timeout; an operation that fails in a
 * batch is retried on its own.
 */
export class RowClient implements AsyncDisposable {
  readonly timeouts: TimeoutClock;
  readonly clock: NodeClock;
  readonly #client: KvClient;
  /** Ends all calls. */
  readonly #signal: AbortSignal;
  /** Separate, so that reads do not wait for the fsync of writes. */
  readonly #reads = new Groups(READ_LIMITS, (calls: readonly Call[]) => this.#sendReads(calls));
  readonly #writes = new Groups(BATCH_LIMITS, (calls: readonly Call[]) => this.#send(calls));
  /** False once a proxy, such as HAProxy, has rejected the batch route. */
  #batchesPass = true;
  /** The size of the last value read, as an estimate for the next one. */
  #bytesRead = 0;
  #bytesHeld = 0;

  private constructor(
    client: KvClient,
    { clock, timeouts, signal }: { clock: NodeClock; timeouts: TimeoutClock; signal: AbortSignal },
  ) {
    this.#client = client;
    this.timeouts = timeouts;
    this.clock = clock;
    this.#signal = signal;
  }

  /**
   * First checks that some endpoint responds: otherwise a mistyped one would be noticed only after the whole timeout of
   * a row.
   *
   * @throws KvError `unreachable`.
   */
  static async open(
    flags: EndpointFlags,
    { concurrency, signal }: { concurrency: Concurrency; signal: AbortSignal },
  ): Promise<RowClient> {
    const connectionsMax = concurrency.base;
    const timeouts = new TimeoutClock();
    // The calls that this class does not batch must be sent on their own. Its callers order the rows of a key.
    const client = await openClient(
      flags,
      { ...RETRY_OPTIONS, connectionsMax, autoBatch: false, ordered: false },
      { onRateLimited: (ms) => timeouts.pause(ms) },
    );
    const options = { signal, timeoutMs: REACH_TIMEOUT_MS };
    try {
      const requests = endpointsOf(flags).map((endpoint) => client.admin.ready(endpoint, options));
      const ready = requests.map(async (response) => {
        if ((await response).ready) return response;
        throw new Error("not ready");
      });
      // Prefer a ready node, because a node whose clock is wrong is not ready. If none is, the rows' errors will say why.
      const first = await Promise.any(ready).catch(() => Promise.any(requests));
      return new RowClient(client, { clock: new NodeClock(first.date), timeouts, signal });
    } catch (error) {
      await client.close();
      throw error instanceof AggregateError ? error.errors[0] : error;
    }
  }

  async get(key: Uint8Array, options: RowGetOptions): Promise<ReadResult> {
    return (await this.prefetch(key, options))();
  }

  /**
   * Tries to read the key in a batch, whose response has a size limit.
   *
   * @returns a function that returns that result, or else reads the key on its own. Call it once. The time until then
   * does not count towards the timeout.
   */
  async prefetch(
    key: Uint8Array,
    { bucket, r, timeoutMs }: RowGetOptions,
  ): Promise<() => Promise<ReadResult>> {
    const deadline = this.timeouts.now() + timeoutMs;
    const call = { operation: { op: "get", key, bucket, r }, deadline } as const;
    const result = this.#isBatched(this.#bytesRead)
      ? await this.#reads.add(call, key.length + this.#bytesRead)
      : undefined;
    const limits = this.#limits(deadline);
    return async () => {
      this.#bytesHeld -= valueBytesOf(result);
      const reading =
        result === undefined || result.kind === "failed" || result.kind === "written"
          ? await this.#client.get(key, { bucket, r, ...limits })
          : result;
      this.#bytesRead = Math.max(0, ...contentsOf(reading).map(({ value }) => value?.length ?? 0));
      return reading;
    };
  }

  /** @param value null: deletes the key */
  async put(key: Uint8Array, value: Uint8Array | null, input: RowPutOptions): Promise<WriteResult> {
    const given = value === null ? { ...input, ...WITHOUT_CONTENT } : input;
    const { timeoutMs, writeId = crypto.randomUUID(), ...options } = withoutUndefined(given);
    const deadline = this.timeouts.now() + timeoutMs;
    const operation: BatchOperation =
      value === null
        ? { op: "delete", key, writeId, ...options }
        : { op: "put", key, value, writeId, ...options };
    const bytes = value?.length ?? 0;
    const result = this.#isBatched(bytes)
      ? await this.#writes.add({ operation, deadline }, key.length + bytes)
      : undefined;
    if (result?.kind === "written") return result;
    const isRetry =
      options.isRetry === true || (result?.kind === "failed" && result.error.outcome === "unknown");
    const again = { ...options, writeId, isRetry, ...this.#limits(deadline) };
    const written = await (value === null
      ? this.#client.delete(key, again)
      : this.#client.put(key, value, again));
    return result === undefined ? written : { ...written, attempts: written.attempts + 1 };
  }

  /** For the calls that are never batched. */
  get lookups(): Pick<KvClient, "admin" | "get" | "history" | "historyPage" | "list"> {
    return this.#client;
  }

  /** Now, in milliseconds since 1970, by the clock of a node. */
  now(): number {
    return this.clock.now();
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #limits(deadline: number): { readonly timeoutMs: number; readonly signal: AbortSignal } {
    return { timeoutMs: Math.max(1, deadline - this.timeouts.now()), signal: this.#signal };
  }

  #isBatched(valueBytes: number): boolean {
    return this.#batchesPass && valueBytes <= BATCHED_BYTES_MAX;
  }

  async #sendReads(calls: readonly Call[]): Promise<readonly (BatchResult | undefined)[]> {
    if (this.#bytesHeld >= HELD_BYTES_MAX) return calls.map(() => undefined);
    const results = await this.#send(calls);
    for (const result of results) this.#bytesHeld += valueBytesOf(result);
    return results;
  }

  /** @returns undefined for an operation that must be sent on its own */
  async #send(calls: readonly Call[]): Promise<readonly (BatchResult | undefined)[]> {
    if (calls.length === 1) return [undefined];
    const { timeoutMs, signal } = this.#limits(Math.min(...calls.map(({ deadline }) => deadline)));
    const operations = calls.map(({ operation }) => operation);
    try {
      return await this.#client.batch(operations, { timeoutMs: timeoutMs / 2, signal });
    } catch (error) {
      // Anything else is the signal's reason.
      if (!(error instanceof KvError)) throw error;
      if (error.code !== "route-not-found") return calls.map(() => ({ kind: "failed", error }));
      this.#batchesPass = false;
      return calls.map(() => undefined);
    }
  }
}

function valueBytesOf(result: BatchResult | undefined): number {
  if (result === undefined || result.kind === "failed" || result.kind === "written") return 0;
  return contentsOf(result).reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
}

/** The clock of the rows' timeouts. It stops while a rate limit pauses any call, so a limit slows rows but fails none. */
class TimeoutClock {
  #pausedMs = 0;
  #resumesAt = 0;

  now(): number {
    return Math.max(performance.now(), this.#resumesAt) - this.#pausedMs;
  }

  pause(ms: number): void {
    const now = performance.now();
    this.#pausedMs += Math.max(0, now + ms - Math.max(now, this.#resumesAt));
    this.#resumesAt = Math.max(this.#resumesAt, now + ms);
  }
}
