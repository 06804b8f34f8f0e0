import { EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import { isRecordKey } from "../../core/record-key.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { valueKey } from "../../core/value-key.ts";
import { isMetadataEntry, decodeMetadataRecord } from "../../core/version/metadata-record.ts";
import type { MetadataRecord } from "../../core/version/metadata-record.ts";
import { storageErrorKind } from "../../ports/storage.ts";
import type { Storage } from "../../ports/storage.ts";

type Found = readonly (Uint8Array | undefined)[];

/** What stands in the place of a record that is lost or another's: no reader takes it for one. */
const DAMAGED = EMPTY_BYTES;

/**
 * So many reads after one that found a record apart, the next one may. Then its value is asked for along with its
 * outline: to read it afterwards costs twenty times as much as to ask in vain.
 */
const READS_EXPECTING = 20;

type Wanted = (key: Uint8Array) => boolean;

const ALL: Wanted = () => true;

/** The outline of a record that stands apart, and where among the keys it was found. */
interface Outline {
  readonly at: number;
  readonly key: RecordKey;
  readonly outlined: MetadataRecord;
}

/** Puts whole records in the place of their outlines. */
export class ValueReader {
  readonly #storage: Pick<Storage, "getMany">;
  /** Reads that still expect a record apart. */
  #expecting = 0;

  constructor(storage: Pick<Storage, "getMany">) {
    this.#storage = storage;
  }

  /** @param isWanted tells of which keys the whole record is wanted; the others may come as outlines */
  async read(keys: readonly Uint8Array[], isWanted = ALL): Promise<Found> {
    if (this.#expecting > 0) {
      try {
        return await this.#readTogether(keys, isWanted);
      } catch (error) {
        // The block that cannot be read may be one in which a value was looked for in vain.
        if (storageErrorKind(error) !== "corruption") throw error;
      }
    }
    return this.join(keys, await this.#storage.getMany(keys), isWanted);
  }

  /**
   * @param found what was read under these keys just before
   * @param isWanted outlines of other keys stay as they are
   * @returns the same with whole records; undefined for those that have been removed since
   */
  async join(keys: readonly Uint8Array[], found: Found, isWanted = ALL): Promise<Found> {
    const outlines = metadataAmong(keys, found).filter(({ key }) => isWanted(key));
    if (outlines.length === 0) return found;
    this.#expecting = READS_EXPECTING;
    const values = await this.#storage.getMany(outlines.map(({ key }) => valueKey(key)));
    const joined = [...found];
    const others: Outline[] = [];
    for (const [i, outline] of outlines.entries()) {
      const value = values[i];
      if (value !== undefined && outline.outlined.isOf(value)) joined[outline.at] = value;
      else others.push(outline);
    }
    if (others.length === 0) return joined;
    // A batch may have replaced them between the two reads.
    const again = await this.#readTogether(others.map(({ key }) => key));
    for (const [i, { at }] of others.entries()) joined[at] = again[i];
    return joined;
  }

  /** The same, but a block that cannot be read damages only the records in it. */
  async joinSound(keys: readonly Uint8Array[], found: Found): Promise<Found> {
    try {
      return await this.join(keys, found);
    } catch (error) {
      if (storageErrorKind(error) !== "corruption") throw error;
      if (keys.length === 1) return [DAMAGED];
      const half = keys.length >> 1;
      const first = await this.joinSound(keys.slice(0, half), found.slice(0, half));
      return [...first, ...(await this.joinSound(keys.slice(half), found.slice(half)))];
    }
  }

  /** Reads outlines and values in one call, which sees no batch in between. */
  async #readTogether(keys: readonly Uint8Array[], isWanted = ALL): Promise<Found> {
    const wanted = keys.filter(isRecordKey).filter(isWanted);
    const found = await this.#storage.getMany([...keys, ...wanted.map(valueKey)]);
    const joined = found.slice(0, keys.length);
    const values = new Map(wanted.map((key, i) => [key, found[keys.length + i]]));
    const outlines = metadataAmong(keys, joined).filter(({ key }) => isWanted(key));
    for (const { at, key, outlined } of outlines) {
      const value = values.get(key);
      joined[at] = value !== undefined && outlined.isOf(value) ? value : DAMAGED;
    }
    if (outlines.length > 0) this.#expecting = READS_EXPECTING;
    else if (wanted.length > 0) this.#expecting -= 1;
    return joined;
  }
}

/** Size of the record that stands under a key, or that is outlined there. */
export function recordBytesAt(key: Uint8Array, value: Uint8Array): number {
  if (!isMetadataEntry(value)) return value.length;
  return metadataAmong([key], [value])[0]?.outlined.recordBytes ?? value.length;
}

/** A damaged outline is left where it is: it is a damaged record, too. */
function metadataAmong(keys: readonly Uint8Array[], found: Found): readonly Outline[] {
  const outlines: Outline[] = [];
  for (const [at, value] of found.entries()) {
    const key = keys[at];
    if (value === undefined || !isMetadataEntry(value) || key === undefined) continue;
    const outlined = isRecordKey(key) ? decodeMetadataRecord(key, value) : undefined;
    if (isRecordKey(key) && outlined?.kind === "outlined") outlines.push({ at, key, outlined });
  }
  return outlines;
}
