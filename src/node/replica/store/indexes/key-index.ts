import { allocateBytes } from "../../../../core/encoding/bytes.ts";
import { parseRecordKey, type RecordKey } from "../../../../core/record-key.ts";
import { versionWithTtl, type KvRecord } from "../../../../core/version/record.ts";
import { kindOfLease } from "../../../../core/version/strong/lease.ts";
import { PLACEHOLDER_VALUE, type Storage, type StorageWrite } from "../../../../ports/storage.ts";

const PAGE_KEYS = 128;

/**
 * Lists the keys whose records need background work, so that a restarted node finds them without reading all records.
 * An entry is `kind | record key`, with an ignored value. It may be stale: deleting a range of records leaves it behind.
 */
class KeyIndex {
  readonly includes: (record: KvRecord | undefined) => boolean;
  readonly #kind: number;

  constructor(kind: string, includes: KeyIndex["includes"]) {
    this.#kind = kind.charCodeAt(0);
    this.includes = includes;
  }

  /** The write that makes the key's entry match its record. */
  writeOf(key: RecordKey, record: KvRecord | undefined): StorageWrite {
    const value = this.includes(record) ? PLACEHOLDER_VALUE : undefined;
    const entry = allocateBytes(1 + key.length);
    entry[0] = this.#kind;
    entry.set(key, 1);
    return { key: entry, value };
  }

  /** @throws StorageError */
  async *pages(storage: Pick<Storage, "scanKeys">): AsyncGenerator<readonly RecordKey[]> {
    const before = Uint8Array.of(this.#kind + 1);
    let after: Uint8Array | undefined = Uint8Array.of(this.#kind);
    while (after !== undefined) {
      const { keys, ended } = await storage.scanKeys({ after, before }, PAGE_KEYS);
      if (keys.length > 0) yield keys.flatMap((key) => parseRecordKey(key.subarray(1)) ?? []);
      after = ended ? undefined : keys.at(-1);
    }
  }
}

/** The keys that a client has locked with a TTL (a `requested` lease). A restarted node restores their timers. */
export const LEASE_INDEX = new KeyIndex(
  "l",
  (record) => kindOfLease(versionWithTtl(record)?.lease) === "requested",
);

/** The keys that have an intent, which is a transaction's lock. */
export const INTENT_INDEX = new KeyIndex(
  "t",
  (record) => record?.mode === "strong" && record.intents.length > 0,
);

const INDEXES = [LEASE_INDEX, INTENT_INDEX];

/**
 * The changes to all indexes when a record is replaced.
 *
 * @param before the old record. `unknown` rewrites the key's entry in every index, which removes any stale one.
 */
export function indexWritesOf(
  key: RecordKey,
  before: KvRecord | undefined | "unknown",
  after: KvRecord | undefined,
): readonly StorageWrite[] | undefined {
  let writes: StorageWrite[] | undefined;
  for (const index of INDEXES) {
    if (before === "unknown" || index.includes(before) || index.includes(after))
      (writes ??= []).push(index.writeOf(key, after));
  }
  return writes;
}
