import { latin1Text } from "../../core/encoding/bytes.ts";
import { recordKey, type RecordKey } from "../../core/record-key.ts";
import type { ClusterModules } from "../../ports/base-modules.ts";
import type { Operations, ReadRequest, ReadResult } from "../../ports/operations.ts";
import type { Admission } from "../admission/admission.ts";
import { ConcurrencyLimit } from "../admission/concurrency-limit.ts";
import type { Watches } from "./watches.ts";
import { KvError } from "../../core/errors.ts";
import { OperationContext } from "../engine/operation-context.ts";

/** Polling finds the changes that this node is not notified of: it is no replica of the key, or missed the write. */
const READ_EVERY_MS = 1_000;
/**
 * Initial delay before re-reading after a change that the read did not show yet; it doubles each time. In a `strong`
 * bucket, a majority has to accept the change first.
 */
const READ_AGAIN_MS = 10;
/** Time reserved for the last read. */
const LAST_READ_MS = 250;

/** Limit on concurrent watches on this node. Each causes a read of its key once a second. */
const WATCHES_MAX = 10_000;

interface WatcherModules extends ClusterModules {
  readonly admission: Pick<Admission, "timeoutMs">;
  readonly operations: Pick<Operations, "read">;
  readonly watches: Watches;
}

/**
 * Long polling for one key: repeats a normal read until the result differs from what the client has, or the timeout is
 * near. A commit on this node's replica triggers the next read at once (`Watches`); otherwise it follows after a
 * second.
 */
export class Watcher {
  readonly #modules: WatcherModules;
  readonly #limit: ConcurrencyLimit;
  readonly #reads = new SharedReads<ReadResult>();

  constructor(modules: WatcherModules) {
    this.#modules = modules;
    const bounds = { bound: "watchesMax", max: WATCHES_MAX, what: "watches" };
    this.#limit = new ConcurrencyLimit(bounds, modules);
  }

  async watch(
    request: ReadRequest,
    isChanged: (found: ReadResult) => boolean,
  ): Promise<ReadResult> {
    const { admission, clusterConfig, operations } = this.#modules;
    const timeoutMs = admission.timeoutMs(request.timeoutMs);
    // If the bucket does not exist, the first read reports that.
    const properties = clusterConfig().buckets.get(request.bucket);
    const key = recordKey(request.bucket, request.key, properties?.partitionSegments);
    const { r = "", session = "" } = request;
    // Watches share a read only if they agree on all that can change its result.
    const readId = `${r} ${session} ${latin1Text(key)}`;
    // Use the default timeout, because the clients that share the read may have different timeouts.
    const read = (): Promise<ReadResult> =>
      this.#reads.read(readId, () => operations.read({ ...request, timeoutMs: undefined }));
    return this.#limit.run(request.user, () =>
      this.#readUntilChanged(key, timeoutMs, read, isChanged),
    );
  }

  /**
   * Re-reads the key whenever it may have changed, until `isChanged` accepts the result or no time is left for another
   * read.
   *
   * @returns the last result
   * @throws as a read does
   */
  async #readUntilChanged(
    key: RecordKey,
    timeoutMs: number,
    read: () => Promise<ReadResult>,
    isChanged: (found: ReadResult) => boolean,
  ): Promise<ReadResult> {
    const { clock, watches } = this.#modules;
    const notifications = watches.begin(key);
    const opContext = new OperationContext(clock, timeoutMs);
    let pauseMs = READ_EVERY_MS;
    let previous: ReadResult | undefined;
    try {
      for (;;) {
        // Reset before the read, because it may miss changes made while it runs.
        notifications.reset();
        const found = await opContext.race(read(), "read");
        if (found === "deadline") {
          // An earlier read found no change, which is a valid result.
          if (previous !== undefined) return previous;
          throw new KvError("read-timeout", "the read did not finish before the deadline");
        }
        previous = found;
        const leftMs = opContext.deadline.endsAt - clock.now() - LAST_READ_MS;
        // `isEnded`: the node is stopping.
        if (isChanged(found) || leftMs <= 0 || watches.isEnded) return found;
        const isNotified = await notifications.wait(clock, Math.min(leftMs, pauseMs));
        // The read after a notification may not show the change yet, so poll quickly at first, and then back off.
        pauseMs = isNotified ? READ_AGAIN_MS : Math.min(2 * pauseMs, READ_EVERY_MS);
      }
    } finally {
      notifications.end();
    }
  }
}

/** Coalesces reads with the same id: one runs at a time, and all callers that arrive meanwhile share the next one. */
class SharedReads<T> {
  /** Reads that have not begun yet. */
  readonly #next = new Map<string, Promise<T>>();
  readonly #inFlight = new Map<string, Promise<unknown>>();

  /** The result of a read that begins after this call. */
  read(id: string, begin: () => Promise<T>): Promise<T> {
    let next = this.#next.get(id);
    if (next === undefined) {
      next = this.#afterCurrent(id, begin);
      this.#next.set(id, next);
    }
    return next;
  }

  async #afterCurrent(id: string, begin: () => Promise<T>): Promise<T> {
    // The running read cannot be shared: it may have begun before the change that woke the caller. If none is running,
    // this `await` still lets `read` register the promise before it is deleted here.
    await this.#inFlight.get(id);
    this.#next.delete(id);
    const reading = begin();
    const ended = reading.then(
      () => {},
      () => {},
    );
    this.#inFlight.set(id, ended);
    try {
      return await reading;
    } finally {
      if (this.#inFlight.get(id) === ended) this.#inFlight.delete(id);
    }
  }
}
