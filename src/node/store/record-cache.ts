import { assert } from "../../core/assert.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import { partitionOfRecordKey } from "../../core/record-key.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { latin1, latin1Text, copyUnpooled } from "../../core/encoding/bytes.ts";
import { recordOf } from "../../core/version/record.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { MetadataRecord } from "../../core/version/metadata-record.ts";
import type { Telemetry } from "../../ports/telemetry.ts";

/** What an entry costs beside its key and its record's bytes, above all the bookkeeping of a Map. */
const ENTRY_OVERHEAD_BYTES = 400;
const SLOT_COUNT = 4096;
/** Longer bytes never share their memory. */
const POOLED_BYTES_MAX = 4096;

/** The record that is stored, or proof that none is. */
export interface FullRecord {
  readonly kind: "whole";
  readonly record: KvRecord | undefined;
}

/** What is known of a stored record: itself, or what can be said of it without its values. */
export type KnownRecord =
  | FullRecord
  | { readonly kind: "outlined"; readonly outline: MetadataRecord };

interface Kept {
  readonly known: KnownRecord;
  /** Looked up since it was last considered for eviction. */
  used: boolean;
  /** Its bytes share their memory with no other record. */
  readonly isApart: boolean;
}

/** Tells whether a commit came between the start of a storage read and its result. */
export type ReadTicket = number;

/**
 * Records used lately, as committed, bounded in bytes; eviction gives a second chance to what was
 * used since it was last considered (the CLOCK algorithm). A commit enters its result here after the
 * batch succeeded; a storage read enters its own only if no commit to the same slot of keys came
 * between, so an entry is never older than the storage.
 */
export class RecordCache {
  readonly #bytesMax: number;
  /** In the order in which eviction looks at them. */
  readonly #entries = new Map<string, Kept>();
  /**
   * The hand of the clock, which stands before the first entry. It is kept, because a new iterator has to pass over
   * all that was removed there since the Map last grew: tens of thousands of entries.
   */
  #hand: MapIterator<[string, Kept]> | undefined;
  readonly #commits = new Uint32Array(SLOT_COUNT);
  readonly #partitionCommits = new Uint32Array(PARTITION_COUNT);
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

  /** An estimate of the memory that all entries take. */
  get bytes(): number {
    return this.#bytes;
  }

  /** @param id the key's text, for callers that have it already. The same holds for the methods below. */
  lookUp(key: RecordKey, id: string = latin1Text(key)): FullRecord | undefined {
    const entry = this.#entries.get(id);
    if (entry?.known.kind !== "whole") {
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

  /** Taken before a storage read of `key` begins, handed back with what it found. */
  ticket(key: RecordKey): ReadTicket {
    return this.#commits[slotOf(key)] ?? 0;
  }

  /** The same for all keys of a partition. */
  partitionTicket(partition: number): ReadTicket {
    return this.#partitionCommits[partition] ?? 0;
  }

  enterRead(key: RecordKey, known: KnownRecord, ticket: ReadTicket): void {
    if (this.ticket(key) !== ticket) return;
    const id = latin1Text(key);
    // What is there says as much as the outline, or more.
    if (known.kind === "whole" || !this.#entries.has(id)) this.#enter(id, known);
  }

  enterCommit(key: RecordKey, record: KvRecord, id: string = latin1Text(key)): void {
    this.#outdateTickets(key);
    this.#enter(id, { kind: "whole", record });
  }

  /** Removes the key, and keeps out what a storage read that is under way finds for it. */
  drop(key: RecordKey): void {
    this.#outdateTickets(key);
    const id = latin1Text(key);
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
    if (before !== undefined) this.#bytes -= sizeOf(id, before.known);
    this.#entries.set(id, { known, used: false, isApart: false });
    this.#bytes += sizeOf(id, known);
    if (this.#bytes > this.#bytesMax) this.#evict();
  }

  /** The loop ends, because each turn either frees an entry or takes its second chance away. */
  #evict(): void {
    while (this.#bytes > this.#bytesMax) {
      this.#hand ??= this.#entries.entries();
      const { value } = this.#hand.next();
      assert(value !== undefined, "a cache over its limit has an entry to evict");
      const [id, entry] = value;
      this.#entries.delete(id);
      if (entry.used) {
        const known = entry.isApart ? entry.known : apart(id, entry.known);
        this.#entries.set(id, { known, used: false, isApart: true });
      } else {
        this.#bytes -= sizeOf(id, entry.known);
      }
    }
  }
}

/** The neighbours of its bytes leave the cache about now, and it must not keep their memory. */
function apart(id: string, known: KnownRecord): KnownRecord {
  // An outline comes from the storage, which gives it memory of its own.
  const bytes = known.kind === "whole" ? known.record?.bytes : undefined;
  if (bytes === undefined || bytes.length > POOLED_BYTES_MAX) return known;
  return { kind: "whole", record: recordOf(latin1(id) as RecordKey, copyUnpooled(bytes)) };
}

function sizeOf(id: string, known: KnownRecord): number {
  const record = known.kind === "whole" ? known.record : known.outline.record;
  return ENTRY_OVERHEAD_BYTES + id.length + (record?.bytes.length ?? 0);
}

/** Any spread will do: two keys that share a slot may cost a cache entry, but never make one wrong. */
function slotOf(key: RecordKey): number {
  const n = key.length;
  const tail = (key[n - 1] ?? 0) + 31 * (key[n - 2] ?? 0) + 961 * (key[n - 3] ?? 0);
  return (tail ^ ((key[2] ?? 0) << 4)) % SLOT_COUNT;
}
