import type { RecordKey } from "../../core/record-key.ts";
import { metadataOf, MetadataRecord, valueBytesOf } from "../../core/version/metadata-record.ts";
import type { CachedMetadata, MetadataCache } from "./metadata-cache.ts";
import type { RecordCache } from "../store/record-cache.ts";
import type { Stored, StoredRecords } from "../store/stored-records.ts";

/** The byte limit of one read, estimated from the records read just before. */
const READ_BYTES = 4 * 1024 * 1024;
/** Record sizes are known only after reading, so even small records are read a few at a time. */
const READ_RECORDS_MAX = 32;
/** The number of records in the first read, when nothing is known about their size. */
const READ_RECORDS_FIRST = 4;

/** `nothing`: the record was garbage-collected after its key was found. */
export type MetadataResult =
  | CachedMetadata
  | "nothing"
  | Exclude<Stored, { readonly kind: "full" }>;

interface MetadataReaderModules {
  readonly cache: Pick<RecordCache, "ticket">;
  readonly memory: MetadataCache;
  readonly stored: Pick<StoredRecords, "getMetadata">;
}

/** Reads record metadata for listings. Values are discarded immediately, so few are in memory at a time. */
export class MetadataReader {
  readonly #modules: MetadataReaderModules;

  constructor(modules: MetadataReaderModules) {
    this.#modules = modules;
  }

  /** Yields one result per key, in the order of `keys`, in batches. Reading stops when the caller stops iterating. */
  async *read(
    keys: readonly RecordKey[],
    withRecent: boolean,
  ): AsyncIterable<readonly MetadataResult[]> {
    let count = READ_RECORDS_FIRST;
    // Terminates because each iteration consumes at least one key.
    for (let at = 0; at < keys.length;) {
      const decoded = await this.#readTogether(keys.slice(at, at + count), withRecent);
      at += decoded.length;
      const heaviest = Math.max(1, ...decoded.map(weightOf));
      count = Math.max(1, Math.min(READ_RECORDS_MAX, Math.floor(READ_BYTES / heaviest)));
      yield decoded;
    }
  }

  async #readTogether(
    keys: readonly RecordKey[],
    withRecent: boolean,
  ): Promise<readonly MetadataResult[]> {
    const { cache, memory, stored } = this.#modules;
    const known = keys.map((key) => memory.lookUp(key, withRecent));
    const missing = keys.filter((_, i) => known[i] === undefined);
    const tickets = missing.map((key) => cache.ticket(key));
    const found = missing.length === 0 ? [] : await stored.getMetadata(missing);
    const read = found.map((each, i): MetadataResult => {
      if (each.kind !== "full" && each.kind !== "metadata") return each;
      const [key, record] = [missing[i], each.kind === "full" ? each.record : each.metadata.record];
      if (key === undefined || record === undefined) return "nothing";
      const metadata = {
        key,
        record: metadataOf(key, record, withRecent),
        withRecent,
        recordBytes: record.bytes.length,
        valueBytes: valueBytesOf(each.kind === "full" ? new MetadataRecord(record) : each.metadata),
      };
      memory.enter(metadata, tickets[i] ?? 0);
      return metadata;
    });
    const rest = read.values();
    return known.map((metadata) => metadata ?? rest.next().value ?? "nothing");
  }
}

function weightOf(decoded: MetadataResult): number {
  return typeof decoded === "object" && "recordBytes" in decoded ? decoded.recordBytes : 0;
}
