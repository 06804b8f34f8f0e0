import { assert } from "../../core/assert.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import { partitionOfRecordKey, type RecordKey } from "../../core/record-key.ts";
import { latin1, latin1Text, copyUnpooled } from "../../core/encoding/bytes.ts";
import { recordOf, type KvRecord } from "../../core/version/record.ts";
import type { MetadataRecord } from "../../core/version/metadata-record.ts";
import type { Telemetry } from "../../ports/telemetry.ts";

/** The memory that an entry uses in addition to its key and record, mostly for the Map. */
const ENTRY_OVERHEAD_BYTES = 400;
const SLOT_COUNT = 4096;
/** Longer byte arrays never share a pooled buffer. */
const POOLED_BYTES_MAX = 4096;

/** The stored record with its values; `record` is undefined if the key is known to be absent. */
export interface FullRecord {
  readonly kind: "full";
  readonly record: KvRecord | undefined;
}

/** A stored record, either in full or as metadata only. */
export type KnownRecord =
  | FullRecord
  | { readonly kind: "metadata"; readonly metadata: MetadataRecord };

interface Kept {
  known: KnownRecord;
  /** Looked up since it was last considered for eviction. */
  used: boolean;
  /** Its bytes do not share a buffer with other records. */
  isUnpooled: boolean;
}

/** A record of a batch; `merged` is undefined if the batch removes it. */
export interface WrittenRecord {
  readonly key: RecordKey;
  readonly merged: KvRecord | undefined;
}

/** Another cache of what is stored. It gets the calls of the same names that {@link RecordCache} gets. */
export interface WriteObserver {
  beginWrite(records: readonly WrittenRecord[]): void;
  endWrite(): void;
  clear(): void;
}

/** Detects a commit between the start of a storage read and its result. */
export type ReadTicket = number;
/** The tickets of all keys at one moment. */
export type ReadTickets = (key: RecordKey) => ReadTicket;

/**
 * A cache of recently used, committed records, limited in bytes. Eviction gives a second chance to entries used since
 * they were last considered (the CLOCK algorithm). A commit adds its result after the batch has succeeded. A storage
 * read adds its result only if no commit to the same slot of keys happened meanwhile, so an entry is never older than
 * the storage.
 */
export class RecordCache {
  readonly #bytesMax: number;
  /** In eviction order. */
  readonly #entries = new Map<string, Kept>();
  /**
   * The clock hand, positioned before the first entry. It is reused because a new iterator must skip all entries
   * deleted since the Map last grew, which can be tens of thousands.
   */
  #hand: MapIterator<[string, Kept]> | undefined;
  readonly #commits = new Uint32Array(SLOT_COUNT);
  readonly #partitionCommits = new Uint32Array(PARTITION_COUNT);
  readonly #beingWritten = new Uint8Array(PARTITION_COUNT);
  readonly #observers: WriteObserver[] = [];
  #bytes = 0;

  readonly #hits: { add(): void };
  readonly #misses: { add(): void };

  constructor(
    { recordCacheBytes }: { recordCacheBytes: number },
    { telemetry }: { readonly telemetry: Telemetry },
  ) {
    const { cacheLookups } = telemetry.metrics;
    this.#bytesMax = recordCacheBytes;
    this.#hits = cacheLookups.with("hit");
    this.#misses = cacheLookups.with("miss");
  }

  /** An estimate of the memory used by all entries. */
  get bytes(): number {
    return this.#bytes;
  }

  /** @param id the key's text, for callers that have it already. The same holds for the methods below. */
  lookUp(key: RecordKey, id: string = latin1Text(key)): FullRecord | undefined {
    const entry = this.#entries.get(id);
    if (entry?.known.kind !== "full") {
      this.#misses.add();
      return undefined;
    }
    this.#hits.add();
    entry.used = true;
    return entry.known;
  }

  /** For callers that need no values. */
  lookUpMetadata(key: RecordKey, id: string = latin1Text(key)): KnownRecord | undefined {
    const entry = this.#entries.get(id);
    if (entry === undefined) {
      this.#misses.add();
      return undefined;
    }
    this.#hits.add();
    entry.used = true;
    return entry.known;
  }

  /** Take this before a storage read of `key`, and pass it to `enterRead` with the result. */
  ticket(key: RecordKey): ReadTicket {
    return this.#commits[slotOf(key)] ?? 0;
  }

  /** The same before a scan, whose keys are not known yet. */
  tickets(): ReadTickets {
    const commits = this.#commits.slice();
    return (key) => commits[slotOf(key)] ?? 0;
  }

  /** One ticket for all keys of a partition. */
  partitionTicket(partition: number): ReadTicket {
    return this.#partitionCommits[partition] ?? 0;
  }

  /** Whether reads may already see a batch that the partition's ticket does not reflect yet. */
  isBeingWritten(partition: number): boolean {
    return this.#beingWritten[partition] === 1;
  }

  observe(observer: WriteObserver): void {
    this.#observers.push(observer);
  }

  /** Call this before the records are passed to the storage. */
  beginWrite(records: readonly WrittenRecord[]): void {
    for (const { key } of records) this.#beingWritten[partitionOfRecordKey(key)] = 1;
    for (const observer of this.#observers) observer.beginWrite(records);
  }

  /** Call this when the batch has succeeded and each of its changes has been entered or dropped. */
  endWrite(): void {
    this.#beingWritten.fill(0);
    for (const observer of this.#observers) observer.endWrite();
  }

  enterRead(key: RecordKey, known: KnownRecord, ticket: ReadTicket): void {
    if (this.ticket(key) !== ticket) return;
    const id = latin1Text(key);
    // An existing entry has at least as much information as the metadata.
    if (known.kind === "full" || !this.#entries.has(id)) this.#enter(id, known);
  }

  enterCommit(key: RecordKey, record: KvRecord, id: string = latin1Text(key)): void {
    this.#outdateTickets(key);
    this.#enter(id, { kind: "full", record });
  }

  /** Removes the key, and keeps the results of reads in progress from being cached. */
  drop(key: RecordKey, id: string = latin1Text(key)): void {
    this.#outdateTickets(key);
    const before = this.#entries.get(id);
    if (before === undefined) return;
    this.#bytes -= sizeOf(id, before.known);
    this.#entries.delete(id);
  }

  /** Does the same for all keys. */
  clear(): void {
    for (const counts of [this.#commits, this.#partitionCommits]) {
      for (const [at, count] of counts.entries()) counts[at] = count + 1;
    }
    for (const observer of this.#observers) observer.clear();
    this.#entries.clear();
    this.#hand = undefined;
    this.#bytes = 0;
  }

  #outdateTickets(key: RecordKey): void {
    const slot = slotOf(key);
    this.#commits[slot] = (this.#commits[slot] ?? 0) + 1;
    const partition = partitionOfRecordKey(key);
    this.#partitionCommits[partition] = (this.#partitionCommits[partition] ?? 0) + 1;
  }

  #enter(id: string, known: KnownRecord): void {
    const before = this.#entries.get(id);
    if (before === undefined) this.#entries.set(id, { known, used: false, isUnpooled: false });
    else {
      // Reusing the entry saves a look-up, and an object that the garbage collector would have to promote.
      this.#bytes -= sizeOf(id, before.known);
      before.known = known;
      before.used = false;
      before.isUnpooled = false;
    }
    this.#bytes += sizeOf(id, known);
    if (this.#bytes > this.#bytesMax) this.#evict();
  }

  /** Terminates because each iteration either frees an entry or uses up its second chance. */
  #evict(): void {
    while (this.#bytes > this.#bytesMax) {
      this.#hand ??= this.#entries.entries();
      const { value } = this.#hand.next();
      assert(value !== undefined, "a cache over its limit has an entry to evict");
      const [id, entry] = value;
      this.#entries.delete(id);
      if (entry.used) {
        const known = entry.isUnpooled ? entry.known : unpooled(id, entry.known);
        this.#entries.set(id, { known, used: false, isUnpooled: true });
      } else {
        this.#bytes -= sizeOf(id, entry.known);
      }
    }
  }
}

/**
 * Copies a record out of its pooled buffer. Its neighbours are being evicted, and it must not keep their memory alive.
 */
function unpooled(id: string, known: KnownRecord): KnownRecord {
  // Metadata comes from the storage, which allocates it a buffer of its own.
  const bytes = known.kind === "full" ? known.record?.bytes : undefined;
  if (bytes === undefined || bytes.length > POOLED_BYTES_MAX) return known;
  return { kind: "full", record: recordOf(latin1(id) as RecordKey, copyUnpooled(bytes)) };
}

function sizeOf(id: string, known: KnownRecord): number {
  const record = known.kind === "full" ? known.record : known.metadata.record;
  return ENTRY_OVERHEAD_BYTES + id.length + (record?.bytes.length ?? 0);
}

/** Any hash will do: a collision may prevent a record from being cached, but never makes an entry wrong. */
function slotOf(key: RecordKey): number {
  const n = key.length;
  const tail = (key[n - 1] ?? 0) + 31 * (key[n - 2] ?? 0) + 961 * (key[n - 3] ?? 0);
  return (tail ^ ((key[2] ?? 0) << 4)) % SLOT_COUNT;
}
