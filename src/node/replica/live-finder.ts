import type { Failure } from "../../core/response.ts";
import { compareBytes } from "../../core/encoding/bytes.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { Key } from "../../core/ids.ts";
import { boundsIn } from "../../core/listing/key-range.ts";
import { LiveKeys } from "../../core/listing/live-keys.ts";
import type { LiveRun } from "../../core/listing/live-keys.ts";
import type { OrderedPage, PageEntry } from "../../core/listing/merge-pages.ts";
import { listEntryBytes } from "../../core/messages/list.ts";
import { keyOfRecordKey, parseRecordKey, recordKeyIn } from "../../core/record-key.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { metadataOf } from "../../core/version/record-metadata.ts";
import { isSoundTombstone } from "../../core/version/record.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { decodeMetadataRecord } from "../../core/version/metadata-record.ts";
import { isLive } from "../../core/version/view.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { MetadataStorage, StoragePage } from "../../ports/storage.ts";
import { DeadRuns } from "./dead-runs.ts";
import { DAMAGED } from "./key-finder.ts";
import type { KeyQuery } from "./key-finder.ts";
import type { RecordCache } from "../store/record-cache.ts";
import { NEWER } from "../store/stored-records.ts";
import type { StoredRecords } from "../store/stored-records.ts";

/** Records that a page may pass in all partitions together, most of them dead. */
const PASSED_MAX = 32 * 1024;
/** Those of one partition. They are looked at in one go, in which this process does nothing else. */
const RUN_RECORDS_MAX = 2_048;
/** A page ends where a run does, so a few heavy records between light ones must not end it. */
const RUN_BYTES_MAX = 4 * 1024 * 1024;
/** Partitions scanned at a time: scans must not keep single reads from the threads that serve both. */
const SCANS_MAX = 4;
/** Reading a heavier record for nothing costs more than finding keys. */
const MEAN_BYTES_MAX = 16 * 1024;
/** What a page may cost, in bytes read and as a part of the time that is left. Where it would cost more, it ends earlier. */
const PAGE_BYTES = 32 * 1024 * 1024;
const TIME_SHARE = 0.25;
/** How far the cost may be ahead of the share of partitions that are done; so much more each time the page is shortened. */
const AHEAD = 0.25;

interface LiveKeyQuery extends KeyQuery {
  readonly aliveAt: HlcTimestamp;
  readonly deadline: Instant;
  readonly answerBytesMax: number;
}

interface ReadRun extends LiveRun<KvRecord> {
  /** What was read for it. */
  readonly entries: StoragePage["entries"];
}

interface LiveFinderModules {
  readonly cache: Pick<RecordCache, "partitionTicket">;
  readonly clock: Clock;
  readonly storage: Pick<MetadataStorage, "scanMetadata">;
  readonly stored: Pick<StoredRecords, "getMany">;
}

/**
 * Finds the next live keys of a range over many partitions. It reads the records of each partition in one sweep, in which
 * a dead one costs a few microseconds.
 */
export class LiveFinder {
  readonly #modules: LiveFinderModules;
  readonly #dead: DeadRuns;

  constructor(modules: LiveFinderModules) {
    this.#modules = modules;
    this.#dead = new DeadRuns(modules);
  }

  /**
   * @returns `heavy`: the records are too large to read others than those of the page
   * @throws StorageError
   */
  async find(asked: LiveKeyQuery): Promise<OrderedPage<KvRecord> | Failure | "heavy"> {
    const { partitions, answerBytesMax, refusal } = asked;
    const keys = new LiveKeys<KvRecord>(asked);
    const cost = new PageCost(this.#modules.clock, asked.deadline);
    let done = 0;
    for (let count = 1; done < partitions.length; count = Math.min(2 * count, SCANS_MAX)) {
      const failure = refusal();
      if (failure !== undefined) return failure;
      const some = partitions.slice(done, done + count);
      const { through } = keys;
      const runs = await Promise.all(
        some.map((partition) => this.#read(partition, through, asked)),
      );
      for (const run of runs) {
        if ("kind" in run) return run;
        keys.add(run);
        cost.add(run.entries);
      }
      if (cost.isHeavy) return "heavy";
      done += some.length;
      const share = done / partitions.length;
      keys.fit(share);
      const end = cost.isAhead(share) ? cost.halfway() : undefined;
      if (end !== undefined) keys.shorten(end);
    }
    return keys.page(listEntryBytes, answerBytesMax);
  }

  async #read(
    partition: number,
    through: Key | undefined,
    asked: LiveKeyQuery,
  ): Promise<ReadRun | Failure> {
    const { range, partitions, aliveAt } = asked;
    const { after, before } = boundsIn(range, partition, through);
    const begun = this.#dead.begin(partition, after, aliveAt);
    if (compareBytes(begun.after, before) >= 0) return { live: [], reach: undefined, entries: [] };
    const share = Math.ceil(PASSED_MAX / partitions.length);
    const page = await this.#modules.storage.scanMetadata(
      { after: begun.after, before },
      {
        // The first partitions decide how far the page reaches. The others have about as many records up to there.
        entriesMax: through === undefined ? Math.min(share, RUN_RECORDS_MAX) : RUN_RECORDS_MAX,
        bytesMax: RUN_BYTES_MAX,
      },
    );
    const { entries, ended, damaged } = page;
    const live = damaged ? DAMAGED : await this.#sift(entries, asked);
    if ("kind" in live) return live;
    const last = entries.at(-1);
    if (live.length === 0) {
      const end =
        ended && through !== undefined ? recordKeyIn(partition, range.bucket, through) : last?.key;
      if (end !== undefined) this.#dead.enter(begun, end);
    }
    return { live, reach: ended ? undefined : keyOf(last), entries };
  }

  /** Outlines of the live records, or why one of the records cannot be judged. */
  async #sift(
    entries: StoragePage["entries"],
    { aliveAt }: LiveKeyQuery,
  ): Promise<readonly PageEntry<KvRecord>[] | Failure> {
    const live: PageEntry<KvRecord>[] = [];
    for (const { key, value } of entries) {
      if (isSoundTombstone(key, value)) continue;
      const address = parseRecordKey(key);
      if (address === undefined) return DAMAGED;
      const stored = decodeMetadataRecord(address, value);
      const record = stored.kind === "outlined" ? stored.record : await this.#readAgain(address);
      if (record === undefined) continue;
      if (record.kind !== "record") return record;
      if (!isLive(record, aliveAt)) continue;
      live.push({ key: keyOfRecordKey(address), value: metadataOf(address, record) });
    }
    return live;
  }

  /** Whoever reads single records knows what to do about damage, and whether it was repaired meanwhile. */
  async #readAgain(address: RecordKey): Promise<KvRecord | undefined | Failure> {
    const [stored] = await this.#modules.stored.getMany([address]);
    if (stored?.kind === "failed") throw stored.error;
    if (stored?.kind === "newer") return NEWER;
    return stored?.kind === "whole" ? stored.record : DAMAGED;
  }
}

/** What a page has cost so far, and where it could end instead. */
class PageCost {
  readonly #clock: Clock;
  readonly #begun: Instant;
  readonly #msMax: number;
  #bytes = 0;
  #records = 0;
  #ahead = AHEAD;
  /** What was read of one partition last: the others have about as much before each of its keys. */
  #ruler: StoragePage["entries"] = [];

  constructor(clock: Clock, deadline: Instant) {
    this.#clock = clock;
    this.#begun = clock.now();
    this.#msMax = (deadline - this.#begun) * TIME_SHARE;
  }

  add(entries: StoragePage["entries"]): void {
    for (const { value } of entries) this.#bytes += value.length;
    this.#records += entries.length;
    if (entries.length > 1) this.#ruler = entries;
  }

  get isHeavy(): boolean {
    return isHeavy(this.#bytes, this.#records);
  }

  /** @param share of the partitions that are done */
  isAhead(share: number): boolean {
    const ms = this.#clock.now() - this.#begun;
    return Math.max(ms / this.#msMax, this.#bytes / PAGE_BYTES) > share + this.#ahead;
  }

  /** Up to this key the other partitions cost half as much. */
  halfway(): Key | undefined {
    this.#ahead += AHEAD;
    return keyOf(this.#ruler[(this.#ruler.length - 1) >> 1]);
  }
}

/** Whether records cost less when their keys are found first, and only those of the page are read. */
export function isHeavy(bytes: number, records: number): boolean {
  return bytes > MEAN_BYTES_MAX * records;
}

function keyOf(entry: StoragePage["entries"][number] | undefined): Key | undefined {
  const address = entry && parseRecordKey(entry.key);
  return address && keyOfRecordKey(address);
}
