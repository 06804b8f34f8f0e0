import type { Failure } from "../../core/response.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { Key } from "../../core/ids.ts";
import { boundsIn, orderOf } from "../../core/listing/key-range.ts";
import { isListedInFull } from "../../core/listing/listed-values.ts";
import { LiveKeys, type LiveRun } from "../../core/listing/live-keys.ts";
import type { PageEntry } from "../../core/listing/merge-pages.ts";
import { listEntryBytes, type ListPage } from "../../core/messages/list.ts";
import { keyOfRecordKey, parseRecordKey, type RecordKey } from "../../core/record-key.ts";
import {
  metadataOf,
  decodeMetadataRecord,
  MetadataRecord,
  valueBytesOf,
} from "../../core/version/metadata-record.ts";
import { isIntactTombstone, type KvRecord } from "../../core/version/record.ts";
import { isLive } from "../../core/version/view.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { MetadataStorage, ScanRange, StoragePage } from "../../ports/storage.ts";
import { DeadRuns, type DeadScan } from "./dead-runs.ts";
import { DAMAGED, type KeyQuery } from "./key-finder.ts";
import { ReadAhead } from "./read-ahead.ts";
import type { Quarantine } from "./store/quarantine.ts";
import type { ReadTickets, RecordCache } from "./store/record-cache.ts";
import { NEWER, type StoredRecords } from "./store/stored-records.ts";

/** The records, including dead (deleted or expired) ones, that a page should scan. A probe gets its share of them. */
const PAGE_RECORDS_MAX = 32 * 1024;
/** The same limit for one partition. Processing its records blocks the event loop. */
const RUN_RECORDS_MAX = 2_048;
/** A probe (see `runLimitsOf`) looks for this multiple of its share of the page's keys, and at least this many. */
const PROBE_SLACK = 1.25;
const PROBE_RECORDS_MIN = 128;
/** After dead records, the next scan reads this many times the records read so far. */
const GROWTH = 3;
/** Generous, because a page ends where a run ends, and a few large records among small ones should not end it. */
const RUN_BYTES_MAX = 4 * 1024 * 1024;
/** Partitions scanned concurrently. Scans share a thread pool with single reads, and must not starve them. */
const SCANS_MAX = 4;
/** The same while most partitions have no key of the range. Such scans are brief, so thread wake-ups dominate. */
const EMPTY_SCANS_MAX = 16;
/** Above this mean record size, finding the keys first is cheaper than reading records that are not needed. */
const MEAN_BYTES_MAX = 16 * 1024;
/** The budget of one page, in bytes read and as a share of the remaining time. A costlier page is shortened. */
const PAGE_BYTES = 32 * 1024 * 1024;
const TIME_SHARE = 0.25;
/** How far the budget used may exceed the share of partitions done. The margin grows by this with each shortening. */
const BUDGET_MARGIN = 0.25;
/** Reading ahead pays only if a page takes at most this many records from a partition, of at most this mean size. */
const FEW_RECORDS = 16;
const SMALL_BYTES = 1_024;

interface LiveKeyQuery extends KeyQuery {
  /** The timestamp at which expiry is evaluated. */
  readonly aliveAt: HlcTimestamp;
  readonly withSizes?: boolean | undefined;
  readonly withValues?: boolean | undefined;
  /** The listed keys will be read next, so their small records are added to the record cache. */
  readonly warmsCache?: boolean | undefined;
  readonly deadline: Instant;
  readonly responseBytesMax: number;
}

interface PartitionScan {
  readonly partition: number;
  /** The last key of the page; undefined if it is not known yet. */
  readonly through: Key | undefined;
  readonly readsAhead: boolean;
}

interface ReadRun extends LiveRun<KvRecord> {
  /** The entries that were read for it. */
  readonly entries: StoragePage["entries"];
}

interface LiveFinderModules {
  readonly cache: Pick<
    RecordCache,
    "partitionTicket" | "isBeingWritten" | "observe" | "tickets" | "addRead"
  >;
  readonly clock: Clock;
  readonly quarantine: Pick<Quarantine, "has">;
  readonly storage: Pick<MetadataStorage, "scanMetadata">;
  readonly stored: Pick<StoredRecords, "getMany">;
}

/**
 * Builds one page of a listing of live keys, those that are neither deleted nor expired.
 *
 * Keys are placed by hash, so the next keys in order are spread over all partitions, and each partition must be
 * scanned. What one partition contributes is a run. `LiveKeys` merges the runs, and the page ends where the first
 * incomplete run does (`through`). Later partitions are scanned only up to that key. If the page costs too much time or
 * too many bytes (`PageCost`), it is shortened.
 *
 * The scans return metadata records: a small record whole, and a large one without its values.
 *
 * Two caches save reads: `DeadRuns` skips long stretches of tombstones, and `ReadAhead` keeps records for the next
 * pages.
 */
export class LiveFinder {
  readonly #modules: LiveFinderModules;
  readonly #deadRuns = new DeadRuns();
  readonly #readAhead: ReadAhead;

  constructor(modules: LiveFinderModules) {
    this.#modules = modules;
    modules.cache.observe(this.#deadRuns);
    this.#readAhead = new ReadAhead(modules);
  }

  /**
   * @returns `heavy` if the records are too large to scan. `Lister` then finds the keys first, and reads only those.
   * @throws StorageError
   */
  async find(query: LiveKeyQuery): Promise<ListPage | Failure | "heavy"> {
    const { range, partitions, responseBytesMax, refusal } = query;
    // With `partitionSegments`, keys with the same leading segments share a partition. The number of keys in one
    // partition then does not predict that in the others.
    const isUniform = range.partitionSegments === undefined;
    const keys = new LiveKeys<KvRecord>(query, orderOf(range));
    const cost = new PageCost(this.#modules.clock, query.deadline);
    // The batches of partitions start at one and double, so that most are read when the end of the page is known.
    let done = 0;
    let batchSize = 1;
    while (done < partitions.length) {
      // The replica may have to refuse the request at any point, so this is checked before each batch.
      const failure = refusal();
      if (failure !== undefined) return failure;
      const batch = partitions.slice(done, done + batchSize);
      const { through } = keys;
      // Most listings end with their first page, so only later pages read ahead.
      const readsAhead = range.after !== undefined && cost.hasFewSmallRecords;
      const runs = await Promise.all(
        batch.map((partition) => this.#readPartition({ partition, through, readsAhead }, query)),
      );
      for (const run of runs) {
        // Only a `Failure` has a `kind`.
        if ("kind" in run) return run;
        keys.add(run);
        cost.add(run.entries);
      }
      if (cost.isHeavy) return "heavy";
      done += batch.length;
      // Move the end of the page to an earlier key if it is on course to have too many keys, or to cost too much.
      // `fit` extrapolates from the share of partitions done. With 1, it counts only the keys found so far.
      const share = done / partitions.length;
      keys.fit(isUniform ? share : 1);
      const end = cost.isOverBudget(share) ? cost.halfway() : undefined;
      if (end !== undefined) keys.shorten(end);
      batchSize = Math.min(2 * batchSize, cost.scansMax(done));
    }
    return { ...keys.page(listEntryBytes, responseBytesMax), scanned: cost.records };
  }

  /**
   * Reads the partition's run, until it has enough live keys or has read too many records. It scans only the gaps
   * between the stretches that are known to be dead (deleted or expired). `dead` supplies those gaps, and is told about
   * each record so that it learns new stretches.
   *
   * @returns a run whose `reach` is the last key scanned if it is incomplete, and undefined if it is complete
   */
  async #readPartition(scan: PartitionScan, query: LiveKeyQuery): Promise<ReadRun | Failure> {
    const { range, aliveAt } = query;
    const { partition, through } = scan;
    const limits = runLimitsOf(query, through);
    const live: PageEntry<KvRecord>[] = [];
    const entries: StoragePage["entries"][number][] = [];
    const dead = this.#deadRuns.begin(partition, boundsIn(range, partition, through), aliveAt);
    try {
      // Terminates because each scan adds entries or ends a gap.
      for (let gap = dead.nextGap(); gap !== undefined; gap = dead.nextGap()) {
        if (live.length >= limits.keysMax || entries.length >= limits.recordsMax)
          return { live, entries, reach: keyOf(entries.at(-1)) };
        const scanSize = Math.max(limits.firstScanSize, GROWTH * entries.length);
        const entriesMax = Math.min(scanSize, limits.recordsMax - entries.length);
        // Taken before the read. The cache accepts a record only if its ticket shows that no write has come since.
        const tickets = query.warmsCache === true ? this.#modules.cache.tickets() : undefined;
        // A read-ahead hit has the whole gap, so it is always `ended`, and may exceed `entriesMax`.
        const ahead = isSpread(query) ? await this.#fromReadAhead(scan, gap, query) : undefined;
        const page =
          ahead ??
          (await this.#modules.storage.scanMetadata(gap, { entriesMax, bytesMax: RUN_BYTES_MAX }));
        const found = page.damaged
          ? DAMAGED
          : await this.#liveEntries(page, { dead, tickets }, query);
        if ("kind" in found) return found;
        live.push(...found);
        entries.push(...page.entries);
        // A scan that has neither ended nor returned all the entries asked for has hit its byte limit, which ends the
        // run.
        if (page.ended) dead.endGap();
        else if (page.entries.length < entriesMax)
          return { live, entries, reach: keyOf(entries.at(-1)) };
      }
      return { live, entries, reach: undefined };
    } finally {
      this.#deadRuns.end(dead);
    }
  }

  /** The gap's records from the read-ahead cache, filling it if the scan allows. undefined: scan the storage. */
  async #fromReadAhead(
    { partition, through, readsAhead }: PartitionScan,
    gap: ScanRange,
    { range }: LiveKeyQuery,
  ): Promise<StoragePage | undefined> {
    const page = this.#readAhead.lookUp(partition, gap);
    if (page !== undefined || !readsAhead || through === undefined) return page;
    return this.#readAhead.fill(partition, gap, boundsIn(range, partition).before);
  }

  /**
   * The metadata of the live records, or a failure if one of the records cannot be decoded. With `tickets` from before
   * the scan, it caches the small ones.
   */
  async #liveEntries(
    { entries }: StoragePage,
    { dead, tickets }: { readonly dead: DeadScan; readonly tickets: ReadTickets | undefined },
    { aliveAt, withSizes, withValues }: LiveKeyQuery,
  ): Promise<readonly PageEntry<KvRecord>[] | Failure> {
    const { cache, quarantine } = this.#modules;
    const live: PageEntry<KvRecord>[] = [];
    for (const { key, value } of entries) {
      // Skips an `lww` tombstone with a valid checksum without decoding it, because there may be very many.
      if (isIntactTombstone(key, value)) {
        dead.passDead(key, NO_TIMESTAMP);
        continue;
      }
      const address = parseRecordKey(key);
      if (address === undefined) return DAMAGED;
      // The kind `metadata` means that the bytes decoded. Otherwise the record is read again, and may be gone by then.
      const decoded = decodeMetadataRecord(address, value);
      const record = decoded.kind === "metadata" ? decoded.record : await this.#readAgain(address);
      if (record !== undefined && record.kind !== "record") return record;
      if (record === undefined || !isLive(record, aliveAt)) {
        // An expired value is known to be dead only from `aliveAt` on. A tombstone is dead at any time.
        const isExpired = record !== undefined && isLive(record, NO_TIMESTAMP);
        dead.passDead(key, isExpired ? aliveAt : NO_TIMESTAMP);
        continue;
      }
      dead.passLive(key);
      const isSmall =
        decoded.kind === "metadata" && decoded.hasValues && value.length <= SMALL_BYTES;
      // A quarantined key may have valid bytes, which must not be served.
      if (tickets !== undefined && isSmall && !quarantine.has(address))
        cache.addRead(address, { kind: "full", record }, tickets(address));
      const isFull = withValues === true && isListedInFull(record);
      const listed = isFull ? record : metadataOf(address, record);
      const entry = { key: keyOfRecordKey(address), value: listed };
      if (withSizes === true) {
        const sized = decoded.kind === "metadata" ? decoded : new MetadataRecord(record);
        live.push({ ...entry, valueBytes: valueBytesOf(sized) });
      } else live.push(entry);
    }
    return live;
  }

  /**
   * Rereads through `StoredRecords`, which quarantines corruption and notices a repair that has happened meanwhile.
   * @returns undefined if the key has no record now; `NEWER` if a newer release wrote it
   */
  async #readAgain(address: RecordKey): Promise<KvRecord | undefined | Failure> {
    const [stored] = await this.#modules.stored.getMany([address]);
    if (stored?.kind === "failed") throw stored.error;
    if (stored?.kind === "newer") return NEWER;
    return stored?.kind === "full" ? stored.record : DAMAGED;
  }
}

/** How much of one partition is read for a page. */
interface RunLimits {
  /** The run ends once it has this many live keys, or this many records including the dead ones. */
  readonly keysMax: number;
  readonly recordsMax: number;
  /** How many records the first scan asks for. Later scans grow by `GROWTH`. */
  readonly firstScanSize: number;
}

/** @param through the last key of the page; undefined if it is not known yet */
function runLimitsOf(query: KeyQuery, through: Key | undefined): RunLimits {
  const { keysMax, partitions } = query;
  // This partition may have the whole page. `keysMax` records suffice if all are live.
  if (!isSpread(query)) return { keysMax, recordsMax: RUN_RECORDS_MAX, firstScanSize: keysMax };
  // The scan stops at `through`, so it may ask for all records at once.
  if (through !== undefined)
    return { keysMax, recordsMax: RUN_RECORDS_MAX, firstScanSize: RUN_RECORDS_MAX };
  // The page has no end yet, so this partition is a probe: it reads only about its share of the page, and the key at
  // which it stops becomes the end. Later partitions then have about as many records up to that key.
  const keysShare = Math.ceil((PROBE_SLACK * keysMax) / partitions.length);
  const recordsShare = Math.ceil(PAGE_RECORDS_MAX / partitions.length);
  const probeKeysMax = Math.min(keysMax, Math.max(PROBE_RECORDS_MIN, keysShare));
  return {
    keysMax: probeKeysMax,
    recordsMax: Math.min(recordsShare, RUN_RECORDS_MAX),
    firstScanSize: Math.max(probeKeysMax, PROBE_RECORDS_MIN),
  };
}

/** Whether the listing ascends and whole keys are hashed, so that each partition has about the same share of a page. */
function isSpread({ range }: KeyQuery): boolean {
  return range.partitionSegments === undefined && range.reverse !== true;
}

/** Tracks the cost of a page, and finds an earlier key at which it could end. */
class PageCost {
  readonly #clock: Clock;
  readonly #begun: Instant;
  readonly #msMax: number;
  #bytes = 0;
  #records = 0;
  #margin = BUDGET_MARGIN;
  /**
   * The last run with at least two entries, so that it can be halved. It stands for the keys of the other partitions.
   */
  #sample: StoragePage["entries"] = [];

  constructor(clock: Clock, deadline: Instant) {
    this.#clock = clock;
    this.#begun = clock.now();
    this.#msMax = (deadline - this.#begun) * TIME_SHARE;
  }

  add(entries: StoragePage["entries"]): void {
    for (const { value } of entries) this.#bytes += value.length;
    this.#records += entries.length;
    if (entries.length > 1) this.#sample = entries;
  }

  get records(): number {
    return this.#records;
  }

  /** Whether the page takes only a few small records from each partition. */
  get hasFewSmallRecords(): boolean {
    return this.#sample.length <= FEW_RECORDS && this.#bytes <= SMALL_BYTES * this.#records;
  }

  /**
   * How many partitions to scan concurrently: more if most have been empty so far.
   * @param done the number of partitions that have been read
   */
  scansMax(done: number): number {
    // With fewer records than half the partitions, more than half of them were empty.
    return 2 * this.#records < done ? EMPTY_SCANS_MAX : SCANS_MAX;
  }

  get isHeavy(): boolean {
    return isHeavy(this.#bytes, this.#records);
  }

  /**
   * Whether the page is over budget.
   * @param share the fraction of the partitions that are done
   */
  isOverBudget(share: number): boolean {
    const ms = this.#clock.now() - this.#begun;
    return Math.max(ms / this.#msMax, this.#bytes / PAGE_BYTES) > share + this.#margin;
  }

  /**
   * The median key of the sample: ending the page there halves the cost of the remaining partitions. Each call also
   * widens the margin, or the cost that is already spent would halve the page again after every batch.
   */
  halfway(): Key | undefined {
    this.#margin += BUDGET_MARGIN;
    return keyOf(this.#sample[(this.#sample.length - 1) >> 1]);
  }
}

/** Whether it is cheaper to find the keys first and read only the records of the page. */
export function isHeavy(bytes: number, records: number): boolean {
  return bytes > MEAN_BYTES_MAX * records;
}

function keyOf(entry: StoragePage["entries"][number] | undefined): Key | undefined {
  const address = entry && parseRecordKey(entry.key);
  return address && keyOfRecordKey(address);
}
