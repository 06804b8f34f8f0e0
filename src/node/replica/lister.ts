import type { ReplicaResponse, Failure, OnResponse } from "../../core/response.ts";
import type { Key } from "../../core/ids.ts";
import { boundsIn, isWithin, orderOf } from "../../core/listing/key-range.ts";
import type { PageEntry } from "../../core/listing/merge-pages.ts";
import { listEntryBytes, type ListPage, type ListRequest } from "../../core/messages/list.ts";
import {
  bucketOfRecordKey,
  isPlacedBy,
  keyOfRecordKey,
  partitionOfRecordKey,
  recordKey,
} from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { Instant } from "../../ports/clock.ts";
import { countPage } from "./count-page.ts";
import { DAMAGED, KeyFinder, UNREADABLE, type FoundKeys } from "./key-finder.ts";
import { LivePage } from "./live-page.ts";
import { MetadataReader } from "./metadata-reader.ts";
import type { ReplicaModules } from "./replica-modules.ts";

/** The concurrency limit for scans (all listings but range reads), and how many more may be queued. */
const LISTS_MAX = 4;
const LISTS_WAITING_MAX = 256;
/**
 * The same for range reads, which list keys of a single partition. They have their own queue, so that they never wait
 * behind a scan of many partitions.
 */
const RANGE_READS_MAX = 8;
const RANGE_READS_WAITING_MAX = 2_048;
/** The limit on record metadata in one response. A response always has room for one entry. */
const RESPONSE_BYTES_MAX = 256 * 1024;
/**
 * After reading records for this long, a response is sent with those read so far. A coordinator that waits much longer
 * considers the replica unresponsive, and asks another one for the same records.
 */
const READ_MS = 200;
/**
 * Reading may instead take this multiple of the time spent finding the keys, because each further page repeats that
 * search.
 */
const READ_PER_SEARCH = 4;

interface ListQueue {
  running: number;
  readonly runningMax: number;
  readonly waiting: (() => void)[];
  readonly waitingMax: number;
}

interface PageOptions {
  /** Whether to keep each record's list of recent write ids, which only the scrub compares. */
  readonly withRecent: boolean;
  readonly withSizes: boolean | undefined;
  readonly until: Instant;
  readonly refusal: () => Failure | undefined;
}

/**
 * Lists the keys that this replica stores, page by page, in key order across many partitions. It serves client listings
 * and the scrub. There are three ways to build a page:
 *
 * - A listing of live keys (`aliveAt`) is a `LivePage`, which scans the listing index. A count folds such pages.
 * - The scrub's page of a single partition is one scan, by `MetadataReader`.
 * - If deleted keys are wanted too, `KeyFinder` first finds the page's keys, and `MetadataReader` then reads their
 *   records. Neither this nor the scrub uses the index, so anti-entropy does not depend on it.
 *
 * A page that contains anything corrupt is rejected, so that a gap is never mistaken for an absent key.
 */
export class Lister {
  readonly #modules: ReplicaModules;
  readonly #finder: KeyFinder;
  readonly #metadata: MetadataReader;
  #isClosed = false;
  #onIdle = (): void => {};
  readonly #scans: ListQueue = {
    running: 0,
    runningMax: LISTS_MAX,
    waiting: [],
    waitingMax: LISTS_WAITING_MAX,
  };
  readonly #rangeReads: ListQueue = {
    running: 0,
    runningMax: RANGE_READS_MAX,
    waiting: [],
    waitingMax: RANGE_READS_WAITING_MAX,
  };

  constructor(modules: ReplicaModules) {
    this.#modules = modules;
    this.#finder = new KeyFinder(modules);
    this.#metadata = new MetadataReader(modules);
  }

  page(request: ListRequest, deadline: Instant, onResponse: OnResponse<ListPage>): void {
    const queue = this.#queueOf(request);
    const start = (): void => void this.#run(request, deadline, onResponse);
    if (queue.running < queue.runningMax) return start();
    if (queue.waiting.length >= queue.waitingMax) {
      this.#modules.telemetry.metrics.refused.with("listsWaitingMax").add();
      return onResponse({ kind: "refused", reason: "overloaded" });
    }
    queue.waiting.push(start);
  }

  /** Aborts the listings in progress. Resolves when their reads are done, so that the storage can be closed. */
  close(): Promise<void> {
    this.#isClosed = true;
    if (this.#isIdle) return Promise.resolve();
    return new Promise((resolve) => {
      this.#onIdle = resolve;
    });
  }

  get #isIdle(): boolean {
    return this.#scans.running + this.#rangeReads.running === 0;
  }

  /**
   * In a bucket with `partitionSegments`, a key's leading segments determine its partition. A range read lists the keys
   * that share them.
   */
  #queueOf({ range, partitions }: ListRequest): ListQueue {
    return range.partitionSegments !== undefined && partitions.length === 1
      ? this.#rangeReads
      : this.#scans;
  }

  async #run(
    request: ListRequest,
    deadline: Instant,
    onResponse: OnResponse<ListPage>,
  ): Promise<void> {
    const queue = this.#queueOf(request);
    queue.running += 1;
    const response = await this.#respond(request, deadline);
    queue.running -= 1;
    queue.waiting.shift()?.();
    if (this.#isIdle) this.#onIdle();
    onResponse(response);
  }

  async #respond(request: ListRequest, deadline: Instant): Promise<ReplicaResponse<ListPage>> {
    try {
      const quarantinedBefore = this.#quarantined(request);
      const page = await this.#pageFor(request, deadline);
      // Here and below, only a `Failure` has a `kind`.
      if ("kind" in page) return page;
      // The last key that the page covers; undefined if it covers the rest of the range.
      const end = page.ended ? undefined : (page.through ?? page.entries.at(-1)?.key);
      // A quarantined key may be missing from the page. The list from before the scan covers keys that were repaired
      // meanwhile, and the current list those that were found corrupt meanwhile.
      const mayLackKey = [...quarantinedBefore, ...this.#quarantined(request)].some(
        (key) => end === undefined || orderOf(request.range)(key, end) <= 0,
      );
      return mayLackKey ? DAMAGED : { kind: "ok", value: page };
    } catch (error) {
      this.#modules.telemetry.log.error({ err: error }, "a key listing failed");
      return UNREADABLE.failed;
    }
  }

  #refusal(deadline: Instant): Failure | undefined {
    if (this.#isClosed) return { kind: "refused", reason: "stopping" };
    if (this.#modules.clock.now() > deadline) return { kind: "refused", reason: "expired" };
    return undefined;
  }

  async #pageFor(request: ListRequest, deadline: Instant): Promise<ListPage | Failure> {
    const { range, aliveAt, count, keys, withSizes } = request;
    const refusal = (): Failure | undefined => this.#refusal(deadline);
    // The request names its keys, so there is nothing to search for.
    if (keys !== undefined) {
      const found = {
        keys: keys.map((key) => recordKey(range.bucket, key, range.partitionSegments)),
        ended: true,
      };
      return this.#pageOf(found, {
        withRecent: false,
        withSizes,
        until: this.#readUntil(deadline),
        refusal,
      });
    }
    // Without `aliveAt`, the timestamp at which keys must be live, the caller wants deleted and expired keys too.
    if (aliveAt === undefined) {
      const page = refusal() ?? (await this.#scrubPage(request));
      return page ?? this.#findThenRead(request, deadline);
    }
    if (count !== undefined)
      return countPage({ ...request, aliveAt, count }, { deadline, refusal }, this.#modules);
    const readUntil = (searchMs: number): Instant => this.#readUntil(deadline, searchMs);
    const limits = { bytesMax: RESPONSE_BYTES_MAX, readUntil, refusal };
    return new LivePage({ ...request, aliveAt }, limits, this.#modules).build();
  }

  /** @returns undefined if the request is not the scrub's for one partition, or if a record is unreadable */
  async #scrubPage(request: ListRequest): Promise<ListPage | undefined> {
    const { entriesMax, partitions, range, withRecent, withSizes } = request;
    const [partition, ...others] = partitions;
    if (!withRecent || withSizes === true || partition === undefined || others.length > 0)
      return undefined;
    const scanned = await this.#metadata.scan(boundsIn(range, partition), entriesMax);
    if (scanned === undefined) return undefined;
    const entries: PageEntry<KvRecord>[] = [];
    let bytes = 0;
    for (const { key, record } of scanned.metadata) {
      const entry = { key: keyOfRecordKey(key), value: record };
      bytes += listEntryBytes(entry);
      if (bytes > RESPONSE_BYTES_MAX && entries.length > 0) return { entries, ended: false };
      entries.push(entry);
    }
    return { entries, ended: scanned.ended };
  }

  async #findThenRead(
    { range, partitions, entriesMax: keysMax, withRecent, withSizes }: ListRequest,
    deadline: Instant,
  ): Promise<ListPage | Failure> {
    const { clock } = this.#modules;
    const refusal = (): Failure | undefined => this.#refusal(deadline);
    const begun = clock.now();
    let { after } = range;
    // Repeats only if all keys that were found have been garbage-collected before their records were read. It
    // terminates because each iteration starts after the keys of the previous one.
    for (;;) {
      const requested = { range: { ...range, after }, partitions, keysMax, refusal };
      const found = await this.#finder.find(requested);
      if ("kind" in found) return found;
      const until = this.#readUntil(deadline, clock.now() - begun);
      const page = await this.#pageOf(found, { withRecent, withSizes, until, refusal });
      const last = found.keys.at(-1);
      if ("kind" in page || page.entries.length > 0 || page.ended || last === undefined)
        return page;
      after = keyOfRecordKey(last);
    }
  }

  /**
   * When to stop reading records for a response, given how long it took to find its keys. At least half of the
   * remaining time is left for the response to reach the coordinator and be used.
   */
  #readUntil(deadline: Instant, searchMs = 0): Instant {
    const now = this.#modules.clock.now();
    return now + Math.min(Math.max(READ_MS, READ_PER_SEARCH * searchMs), (deadline - now) / 2);
  }

  /** Reads the records of the keys until the page is full or its time is up. */
  async #pageOf(
    { keys, ended }: FoundKeys,
    { withRecent, withSizes, until, refusal }: PageOptions,
  ): Promise<ListPage | Failure> {
    const entries: PageEntry<KvRecord>[] = [];
    let bytes = 0;
    let read = 0;
    for await (const metadata of this.#metadata.read(keys, withRecent)) {
      for (const recordMetadata of metadata) {
        read += 1;
        // The key has no record, for example because it was garbage-collected after it was found.
        if (recordMetadata === "nothing") continue;
        if ("kind" in recordMetadata) return UNREADABLE[recordMetadata.kind];
        const entry = { key: keyOfRecordKey(recordMetadata.key), value: recordMetadata.record };
        bytes += listEntryBytes(entry);
        if (bytes > RESPONSE_BYTES_MAX && entries.length > 0) return { entries, ended: false };
        entries.push(withSizes ? { ...entry, valueBytes: recordMetadata.valueBytes } : entry);
      }
      const failure = refusal();
      if (failure !== undefined) return failure;
      if (this.#modules.clock.now() > until && entries.length > 0) break;
    }
    return { entries, ended: ended && read === keys.length };
  }

  /** The keys in the range whose records were found corrupt and await repair. They may be missing from the storage. */
  #quarantined({ range, partitions, keys }: ListRequest): readonly Key[] {
    // Keys that are requested individually are checked individually.
    if (keys !== undefined) return [];
    const requested = new Set(partitions);
    return this.#modules.quarantine
      .filter(
        (address) =>
          requested.has(partitionOfRecordKey(address)) &&
          bucketOfRecordKey(address) === range.bucket &&
          isPlacedBy(address, range),
      )
      .map(keyOfRecordKey)
      .filter((key) => isWithin(range, key));
  }
}
