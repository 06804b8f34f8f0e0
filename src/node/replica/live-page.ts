import { assert } from "../../core/assert.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { Key } from "../../core/ids.ts";
import { partitionKeyOfSelection } from "../../core/listing/key-range.ts";
import { isListedInFull, LISTED_RECORD_BYTES_MAX } from "../../core/listing/listed-values.ts";
import { LIVE_MARKER } from "../../core/listing/live-marker.ts";
import { LIST_ENTRIES_MAX } from "../../core/listing/merge-pages.ts";
import { listEntryBytes, type ListPage, type ListRequest } from "../../core/messages/list.ts";
import { keyOfRecordKey, recordKey, type RecordKey } from "../../core/record-key.ts";
import type { Failure } from "../../core/response.ts";
import { metadataOf, MetadataRecord, valueBytesOf } from "../../core/version/metadata-record.ts";
import { isLive } from "../../core/version/view.ts";
import type { Instant } from "../../ports/clock.ts";
import { findInIndex, type Candidate, type Candidates, type LiveKeyQuery } from "./index-finder.ts";
import { KeyFinder, UNREADABLE } from "./key-finder.ts";
import type { ReplicaModules } from "./replica-modules.ts";
import type { KnownRecord } from "./store/record-cache.ts";
import { KEYS_AT_A_TIME } from "./store/stored-records.ts";

/** A page ends after examining this many keys, even if all were dead. */
const SCANNED_MAX = 32 * 1024;
/** For so few partitions, scanning their records costs less than skipping the rows of all others. */
const FEW_PARTITIONS_MAX = 8;
/** After dead keys, the next search looks for this many times more. */
const GROWTH = 4;

type Entry = ListPage["entries"][number];
type LiveRequest = ListRequest & { readonly aliveAt: HlcTimestamp };

interface PageLimits {
  /** The limit on the response, without values. It always has room for one entry. */
  readonly bytesMax: number;
  /** When to stop reading records, given how long it took to find their keys. */
  readonly readUntil: (searchMs: number) => Instant;
  readonly refusal: () => Failure | undefined;
}

/**
 * Builds one page of a listing of live keys, those that are neither deleted nor expired. The keys come from the listing
 * index, or from the records' own keys while that is being built. Their records are read only if they are needed.
 */
export class LivePage {
  readonly #request: LiveRequest;
  readonly #limits: PageLimits;
  readonly #modules: ReplicaModules;
  readonly #entries: Entry[] = [];
  #bytesLeft: number;
  #scanned = 0;

  constructor(request: LiveRequest, limits: PageLimits, modules: ReplicaModules) {
    this.#request = request;
    this.#limits = limits;
    this.#modules = modules;
    // With values, each entry may also carry a small record in full.
    const valueBytes = request.withValues ? request.entriesMax * LISTED_RECORD_BYTES_MAX : 0;
    this.#bytesLeft = limits.bytesMax + valueBytes;
  }

  /** @throws StorageError */
  async build(): Promise<ListPage | Failure> {
    const { clock } = this.#modules;
    const { aliveAt, count, delimiter, entriesMax, partitions } = this.#request;
    const { readUntil, refusal } = this.#limits;
    const trustsExpiry = count?.comparesRecords === false;
    const query = { partitions, aliveAt, delimiter, trustsExpiry, refusal };
    const begun = clock.now();
    let { range } = this.#request;
    let until: Instant | undefined;
    // Terminates because each search starts after the keys of the previous one.
    for (let keysMax = entriesMax; ; keysMax = Math.min(LIST_ENTRIES_MAX, GROWTH * keysMax)) {
      const found = await this.#find({ ...query, range, keysMax });
      // Here and below, only a `Failure` has a `kind`.
      if ("kind" in found) return found;
      this.#scanned += found.scanned;
      until ??= readUntil(clock.now() - begun);
      const stop = await this.#take(found, until);
      if (stop !== undefined) return "kind" in stop ? stop : this.#pageThrough(stop);
      const { through } = found;
      // Without candidates, the search has used up its limit on rows.
      const isCostly = found.keys.length === 0 || this.#scanned >= SCANNED_MAX;
      if (through === undefined || this.#isFull || isCostly || clock.now() > until)
        return this.#pageThrough(through);
      range = { ...range, after: through };
    }
  }

  get #isFull(): boolean {
    return this.#entries.length >= this.#request.entriesMax || this.#bytesLeft <= 0;
  }

  /** @param through undefined if the range has ended */
  #pageThrough(through: Key | undefined): ListPage {
    return {
      entries: this.#entries,
      ended: through === undefined,
      through,
      scanned: this.#scanned,
    };
  }

  async #find(query: LiveKeyQuery): Promise<Found | Failure> {
    const indexed = suitsIndex(this.#request) ? await findInIndex(query, this.#modules) : undefined;
    if (indexed !== undefined) {
      if ("kind" in indexed) return indexed;
      const { keys, through, scanned } = indexed;
      return { keys, through, scanned, skipsFolders: query.delimiter !== undefined };
    }
    const found = await new KeyFinder(this.#modules).find(query);
    if ("kind" in found) return found;
    const keys = found.keys.map((key) => ({ key: keyOfRecordKey(key), isPlain: false }));
    const through = found.ended ? undefined : keys.at(-1)?.key;
    return { keys, through, scanned: keys.length, skipsFolders: false };
  }

  /**
   * Adds the candidates that are live to the page.
   * @returns the key at which the page must end; undefined if all were taken
   */
  async #take({ keys, skipsFolders }: Found, until: Instant): Promise<Key | Failure | undefined> {
    const { bucket, partitionSegments } = this.#request.range;
    const { clock, stored } = this.#modules;
    let last: Key | undefined;
    for (let at = 0; at < keys.length; at += KEYS_AT_A_TIME) {
      const failure = this.#limits.refusal();
      if (failure !== undefined) return failure;
      if (last !== undefined && (this.#isFull || clock.now() > until)) return last;
      const some = keys.slice(at, at + KEYS_AT_A_TIME);
      const addresses = some
        .filter((candidate) => this.#needsRecord(candidate))
        .map(({ key }) => recordKey(bucket, key, partitionSegments));
      const records = addresses.length === 0 ? [] : await stored.getMetadata(addresses);
      let next = 0;
      for (const candidate of some) {
        if (this.#isFull) return last;
        const { key } = candidate;
        last = key;
        if (!this.#needsRecord(candidate)) {
          this.#add({ key, value: LIVE_MARKER });
          continue;
        }
        const [address, record] = [addresses[next], records[next]];
        assert(
          address !== undefined && record !== undefined,
          "each record that is needed was read",
        );
        next += 1;
        if (record.kind !== "full" && record.kind !== "metadata") return UNREADABLE[record.kind];
        const entry = this.#entryOf(key, address, record);
        if (entry !== undefined) this.#add(entry);
        // The key has died since its row was read. The rest of its folder was skipped, and may have a live one.
        else if (skipsFolders) return key;
      }
    }
    return undefined;
  }

  #needsRecord({ isPlain }: Candidate): boolean {
    return !isPlain || this.#request.namesOnly !== true;
  }

  /** @returns undefined if the key is not live */
  #entryOf(key: Key, address: RecordKey, known: KnownRecord): Entry | undefined {
    const { aliveAt, withSizes, withValues } = this.#request;
    const stored =
      known.kind === "metadata" ? known.metadata : known.record && new MetadataRecord(known.record);
    if (stored === undefined || !isLive(stored.record, aliveAt)) return undefined;
    const isFull = withValues === true && stored.hasValues && isListedInFull(stored.record);
    const value = isFull ? stored.record : metadataOf(address, stored.record);
    return withSizes === true ? { key, value, valueBytes: valueBytesOf(stored) } : { key, value };
  }

  #add(entry: Entry): void {
    this.#entries.push(entry);
    this.#bytesLeft -= listEntryBytes(entry);
  }
}

interface Found extends Candidates {
  /** Each candidate stands for the rest of its folder. */
  readonly skipsFolders: boolean;
}

/** Whether the index is the cheaper way. Within one partition key, all rows belong to the requested partition. */
function suitsIndex({ delimiter, partitions, range }: ListRequest): boolean {
  if (partitions.length > FEW_PARTITIONS_MAX || delimiter !== undefined) return true;
  const selection = { prefix: range.prefix, start: range.after, end: range.before };
  return partitionKeyOfSelection(selection, range.partitionSegments) !== undefined;
}
