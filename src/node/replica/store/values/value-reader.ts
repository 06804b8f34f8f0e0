import { EMPTY_BYTES } from "../../../../core/encoding/bytes.ts";
import { isRecordKey, type RecordKey } from "../../../../core/record-key.ts";
import { valueKey } from "../../../../core/value-key.ts";
import {
  isMetadataEntry,
  decodeMetadataRecord,
  type MetadataRecord,
} from "../../../../core/version/metadata-record.ts";
import { storageErrorKind, type Storage } from "../../../../ports/storage.ts";

type Found = readonly (Uint8Array | undefined)[];

/** The placeholder for a value that is missing or does not match its metadata. It decodes as a corrupt record. */
const DAMAGED = EMPTY_BYTES;

/**
 * After a read has found a separately stored value, this many further reads fetch value and metadata together. That
 * breaks even, because a second read costs twenty times as much as looking up a value that does not exist.
 */
const SPECULATIVE_READS = 20;

type Wanted = (key: Uint8Array) => boolean;

const ALL: Wanted = () => true;

/** The metadata of a record with a separately stored value, and its index among the requested keys. */
interface MetadataEntry {
  readonly at: number;
  readonly key: RecordKey;
  readonly metadataRecord: MetadataRecord;
}

/**
 * The read side of `ValueSeparatingStorage`. A large record is stored as two entries: its metadata under the record
 * key, and the full record under a value key. This class replaces the first with the second. "Value" here
 * means that full record.
 *
 * A write may replace both between the two reads. The metadata has the full record's size and checksum, which reveals
 * that, and both are then read again in one call. If they still do not match, the record is corrupt.
 */
export class ValueReader {
  readonly #storage: Pick<Storage, "getMany">;
  /** How many more reads will fetch value and metadata together. */
  #speculativeReadsLeft = 0;

  constructor(storage: Pick<Storage, "getMany">) {
    this.#storage = storage;
  }

  /** @param isWanted selects the keys whose full record is needed; the others may be returned as metadata */
  async read(keys: readonly Uint8Array[], isWanted = ALL): Promise<Found> {
    if (this.#speculativeReadsLeft > 0) {
      try {
        return await this.#readTogether(keys, isWanted);
      } catch (error) {
        // The unreadable block may have been touched only by the speculative lookup of a value, so fall back to reading
        // just what is needed.
        if (storageErrorKind(error) !== "corruption") throw error;
      }
    }
    return this.join(keys, await this.#storage.getMany(keys), isWanted);
  }

  /**
   * @param found the entries that were just read for these keys
   * @param isWanted the metadata of other keys is left as it is
   * @returns the entries with full records; undefined for those that have been removed since
   */
  async join(keys: readonly Uint8Array[], found: Found, isWanted = ALL): Promise<Found> {
    const metadata = metadataAmong(keys, found).filter(({ key }) => isWanted(key));
    if (metadata.length === 0) return found;
    this.#speculativeReadsLeft = SPECULATIVE_READS;
    const values = await this.#storage.getMany(metadata.map(({ key }) => valueKey(key)));
    const joined = [...found];
    const mismatched: MetadataEntry[] = [];
    for (const [i, entry] of metadata.entries()) {
      const value = values[i];
      if (value !== undefined && entry.metadataRecord.describes(value)) joined[entry.at] = value;
      else mismatched.push(entry);
    }
    if (mismatched.length === 0) return joined;
    // A write may have replaced them between the two reads.
    const reread = await this.#readTogether(mismatched.map(({ key }) => key));
    for (const [i, { at }] of mismatched.entries()) joined[at] = reread[i];
    return joined;
  }

  /** Like `join`, but returns `DAMAGED` for the records in an unreadable LevelDB block, found by bisection. */
  async joinIntact(keys: readonly Uint8Array[], found: Found): Promise<Found> {
    try {
      return await this.join(keys, found);
    } catch (error) {
      if (storageErrorKind(error) !== "corruption") throw error;
      if (keys.length === 1) return [DAMAGED];
      const half = keys.length >> 1;
      const first = await this.joinIntact(keys.slice(0, half), found.slice(0, half));
      return [...first, ...(await this.joinIntact(keys.slice(half), found.slice(half)))];
    }
  }

  /** Reads metadata and values in one call, so that no write can come between them. */
  async #readTogether(keys: readonly Uint8Array[], isWanted = ALL): Promise<Found> {
    const wanted = keys.filter(isRecordKey).filter(isWanted);
    const found = await this.#storage.getMany([...keys, ...wanted.map(valueKey)]);
    const joined = found.slice(0, keys.length);
    // Keyed by object identity. That works because `metadataAmong` returns the same arrays as are in `keys`.
    const values = new Map(wanted.map((key, i) => [key, found[keys.length + i]]));
    const metadata = metadataAmong(keys, joined).filter(({ key }) => isWanted(key));
    for (const { at, key, metadataRecord } of metadata) {
      const value = values.get(key);
      joined[at] = value !== undefined && metadataRecord.describes(value) ? value : DAMAGED;
    }
    if (metadata.length > 0) this.#speculativeReadsLeft = SPECULATIVE_READS;
    else if (wanted.length > 0) this.#speculativeReadsLeft -= 1;
    return joined;
  }
}

/** The size of the full record, given either that record or its metadata. */
export function recordBytesAt(key: Uint8Array, value: Uint8Array): number {
  if (!isMetadataEntry(value)) return value.length;
  return metadataAmong([key], [value])[0]?.metadataRecord.recordBytes ?? value.length;
}

/** Skips corrupt metadata, which the caller then sees as a corrupt record. */
function metadataAmong(keys: readonly Uint8Array[], found: Found): readonly MetadataEntry[] {
  const metadata: MetadataEntry[] = [];
  for (const [at, value] of found.entries()) {
    const key = keys[at];
    if (value === undefined || !isMetadataEntry(value) || key === undefined) continue;
    const metadataRecord = isRecordKey(key) ? decodeMetadataRecord(key, value) : undefined;
    if (isRecordKey(key) && metadataRecord?.kind === "metadata")
      metadata.push({ at, key, metadataRecord });
  }
  return metadata;
}
