import { compareBytes, latin1Text } from "../../core/encoding/bytes.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { Key } from "../../core/ids.ts";
import { folderEnd, folderOf } from "../../core/listing/folders.ts";
import {
  hasExpired,
  keyInRow,
  livenessInRow,
  NO_EXPIRY,
  partitionInRow,
  rowBoundsOf,
} from "../../core/listing/index-row.ts";
import { beginsWith } from "../../core/listing/key-range.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import type { Failure } from "../../core/response.ts";
import {
  restOfRange,
  storageErrorKind,
  type ScanRange,
  type StoragePage,
} from "../../ports/storage.ts";
import type { KeyQuery } from "./key-finder.ts";
import type { ReplicaModules } from "./replica-modules.ts";
import type { Head } from "./store/indexes/range-heads.ts";

/** The rows that one search examines, including expired ones and those of other partitions. */
const ROWS_MAX = 32 * 1024;
/** The rows of one scan. Processing them blocks the event loop. */
const SCAN_ROWS_MAX = 2_048;
/** Starting a scan costs about as much as reading this many rows. */
const SCAN_ROWS_MIN = 64;
/** More than the rows of any scan, so that only their number ends it. */
const SCAN_BYTES_MAX = 4 * 1024 * 1024;

export interface LiveKeyQuery extends KeyQuery {
  readonly aliveAt: HlcTimestamp;
  /** Only the first live key of each folder is wanted. */
  readonly delimiter?: Uint8Array | undefined;
  /** A key that expires after `aliveAt` counts as plain. Not for `siblings`, nor if a later clock may judge the key. */
  readonly trustsExpiry?: boolean | undefined;
}

/** A key that may be live. */
export interface Candidate {
  readonly key: Key;
  /** See `Liveness`. If false, only its record can tell. */
  readonly isPlain: boolean;
}

export interface Candidates {
  readonly keys: readonly Candidate[];
  /** The last key examined; undefined if the range has no further candidates. */
  readonly through: Key | undefined;
  /** The keys examined in the requested partitions. */
  readonly scanned: number;
}

/**
 * Finds the first live keys of a range in the listing index, for any set of partitions. It reads no record.
 *
 * @returns undefined if the index cannot be used
 * @throws StorageError
 */
export async function findInIndex(
  query: LiveKeyQuery,
  { listingIndex, storage }: Pick<ReplicaModules, "listingIndex" | "storage">,
): Promise<Candidates | Failure | undefined> {
  if (!listingIndex.isComplete) return undefined;
  const { heads } = listingIndex;
  const { head, rows, rest } = heads.begin(rowBoundsOf(query.range), query.aliveAt);
  const search = new RowSearch(query, rest, head);
  try {
    let page = await lookUp(rows, storage);
    // Terminates because each scan has at least one row, or is the last.
    for (;;) {
      if (page.damaged) return undefined;
      if (search.add(page) === "corrupt") listingIndex.invalidate();
      if (!listingIndex.isComplete) return undefined;
      if (search.isOver) break;
      const failure = query.refusal();
      if (failure !== undefined) return failure;
      const bounds = {
        entriesMax: search.rowsWanted,
        bytesMax: SCAN_BYTES_MAX,
        hasAsciiValues: true,
      };
      page = await storage.scanMetadata(search.rest, bounds);
    }
    search.endHead();
    heads.keep(head);
    return search;
  } finally {
    heads.discard(head);
  }
}

/** Those of the rows that exist, as the first page of a range. */
async function lookUp(
  rows: readonly Uint8Array[],
  storage: ReplicaModules["storage"],
): Promise<StoragePage> {
  try {
    const values = rows.length === 0 ? [] : await storage.getMetadata(rows);
    const entries = rows.flatMap((key, at) => (values[at] ? [{ key, value: values[at] }] : []));
    return { entries, ended: false, damaged: false };
  } catch (error) {
    if (storageErrorKind(error) !== "corruption") throw error;
    return { entries: [], ended: false, damaged: true };
  }
}

/** Takes pages of rows until it has enough keys, and decides what to scan next. */
class RowSearch implements Candidates {
  readonly keys: Candidate[] = [];
  scanned = 0;
  rest: ScanRange;
  readonly #query: LiveKeyQuery;
  readonly #head: Head;
  /** By partition: 1 if it is requested. */
  readonly #isRequested = new Uint8Array(PARTITION_COUNT);
  #hasEnded = false;
  #rows = 0;
  /** Those of `#rows` that lay in a folder that was already listed. */
  #folderRows = 0;
  /** The folder of the last key that was found. */
  #folder: Key | undefined;
  #lastRow: Uint8Array | undefined;
  /** The rows still lie within `#head`. */
  #isInHead = true;

  constructor(query: LiveKeyQuery, rest: ScanRange, head: Head) {
    this.#query = query;
    this.#head = head;
    this.rest = rest;
    for (const partition of query.partitions) this.#isRequested[partition] = 1;
  }

  get isOver(): boolean {
    return this.#hasEnded || this.keys.length >= this.#query.keysMax || this.#rows >= ROWS_MAX;
  }

  get through(): Key | undefined {
    if (this.#hasEnded || this.#lastRow === undefined) return undefined;
    return keyInRow(this.#lastRow, this.#query.range.bucket);
  }

  /** Ends the head where the search has stopped, unless that is the end of the range. */
  endHead(): void {
    if (!this.#hasEnded && this.#lastRow !== undefined) this.#head.endAt(latin1Text(this.#lastRow));
  }

  get rowsWanted(): number {
    const { delimiter, keysMax, partitions, range } = this.#query;
    const rows = this.#rows - this.#folderRows;
    // Keys with one partition key share a partition, so the share of the partitions predicts nothing for them.
    const expected =
      range.partitionSegments === undefined ? PARTITION_COUNT / partitions.length : 1;
    const rowsPerKey = Math.max(expected, rows / (this.keys.length + 1));
    const wanted = Math.ceil((keysMax - this.keys.length) * rowsPerKey);
    // The next row may begin a large folder. So scans grow only while more rows are of use than are skipped.
    const useful = Math.max(SCAN_ROWS_MIN, rows - this.#folderRows);
    const allowed = Math.min(SCAN_ROWS_MAX, ROWS_MAX - this.#rows);
    return Math.min(allowed, wanted, delimiter === undefined ? Infinity : useful);
  }

  add({ entries, ended }: StoragePage): "intact" | "corrupt" {
    const { aliveAt, keysMax, trustsExpiry = false } = this.#query;
    for (const { key: row, value } of entries) {
      if (this.keys.length >= keysMax) return "intact";
      const liveness = livenessInRow(row, value);
      if (liveness === undefined) return "corrupt";
      this.#rows += 1;
      this.#lastRow = row;
      const isRequested = this.#isRequested[partitionInRow(value)] === 1;
      if (hasExpired(liveness, aliveAt)) {
        if (this.#isInHead) this.#head.expiredAt = Math.max(this.#head.expiredAt, liveness);
        if (isRequested) this.scanned += 1;
        continue;
      }
      this.#isInHead &&= this.#head.add(latin1Text(row));
      const isPlain = liveness === "plain" || (trustsExpiry && liveness !== NO_EXPIRY);
      if (isRequested) this.#addLive(row, isPlain);
    }
    if (!ended) this.#advance();
    this.#hasEnded = ended || isEmpty(this.rest);
    return "intact";
  }

  #addLive(row: Uint8Array, isPlain: boolean): void {
    const { delimiter, range } = this.#query;
    const key = keyInRow(row, range.bucket);
    if (this.#isInListedFolder(key)) {
      this.#folderRows += 1;
      return;
    }
    this.scanned += 1;
    this.keys.push({ key, isPlain });
    this.#folder = delimiter && folderOf(key, range, delimiter);
  }

  /** Moves past the last row, and past its folder if that has been listed. */
  #advance(): void {
    const { range } = this.#query;
    const [row, folder] = [this.#lastRow, this.#folder];
    if (row === undefined) return;
    let rest = restOfRange(this.rest, row);
    if (folder !== undefined && this.#isInListedFolder(keyInRow(row, range.bucket))) {
      rest = rowBoundsOf({ ...range, after: folderEnd(folder, range) });
      // The rows that are skipped may be live.
      this.#head.endAt(latin1Text(row));
      this.#isInHead = false;
    }
    // The rows of a known head lie before `rest`, which must not grow again.
    if (
      compareBytes(rest.after, this.rest.after) >= 0 &&
      compareBytes(rest.before, this.rest.before) <= 0
    )
      this.rest = rest;
  }

  #isInListedFolder(key: Key): boolean {
    return this.#folder !== undefined && beginsWith(key, this.#folder);
  }
}

function isEmpty({ after, before }: ScanRange): boolean {
  return compareBytes(after, before) >= 0;
}
