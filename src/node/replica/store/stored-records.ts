import { assert } from "../../../core/assert.ts";
import type { Failure } from "../../../core/response.ts";
import { LogRateLimiter } from "../../../core/limits/log-rate-limiter.ts";
import { bucketOfRecordKey, keyHash, type RecordKey } from "../../../core/record-key.ts";
import type { KvRecord } from "../../../core/version/record.ts";
import { decodeMetadataRecord } from "../../../core/version/metadata-record.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import { storageErrorKind, type MetadataStorage } from "../../../ports/storage.ts";
import type { Quarantine } from "./quarantine.ts";
import type { KnownRecord, FullRecord } from "./record-cache.ts";

/** The record cannot be trusted. `record` is what has been written since the corruption was found. */
interface QuarantinedRecord {
  readonly kind: "quarantined";
  readonly record: KvRecord | undefined;
  /** `record` is undefined only because its value was not read. A write must read it in full before merging. */
  readonly isUnread?: true;
}

/** The state of a key in a replica's storage. An absent key is a `FullRecord` whose `record` is undefined. */
export type Stored =
  | FullRecord
  | QuarantinedRecord
  /** A record that only a newer release can read. It must not be changed. */
  | { readonly kind: "newer" }
  | { readonly kind: "failed"; readonly error: unknown };

/** Like `Stored`, but a large record, whose value is stored under another key, may have the kind `metadata`. */
export type StoredMetadata = Stored | KnownRecord;

/**
 * The limit on attempts to read the same keys. A read that started before a repair finished may return the old corrupt
 * bytes, which would quarantine the repaired key again.
 */
const READS_MAX = 3;

/** The response to any request for a key whose record a newer release wrote. */
export const NEWER: Failure = { kind: "refused", reason: "newer-record" };

/** Callers pass at most this many keys to one `getMany`, because all values of a call are in memory together. */
export const KEYS_AT_A_TIME = 128;

type Found =
  | { readonly kind: "bytes"; readonly bytes: Uint8Array | undefined }
  | { readonly kind: "failed"; readonly error: unknown };

type Read = (keys: readonly RecordKey[]) => Promise<readonly (Uint8Array | undefined)[]>;

interface StoredRecordsModules extends BaseModules {
  readonly storage: MetadataStorage;
  readonly quarantine: Quarantine;
}

/**
 * Reads and decodes records from the storage, for the replica's reads and for the commit queue. A corrupt record is put
 * in the `Quarantine`, and does not fail the other keys of the same read.
 */
export class StoredRecords {
  readonly #modules: StoredRecordsModules;
  readonly #newerLogLimiter = new LogRateLimiter({ perSecond: 0.1, burst: 1 });

  constructor(modules: StoredRecordsModules) {
    this.#modules = modules;
  }

  /** One result per key, in the order of `keys`. Never rejects. */
  async getMany(keys: readonly RecordKey[]): Promise<readonly Stored[]> {
    const { storage } = this.#modules;
    const found = await this.#read(keys, (some) => storage.getMany(some));
    return found.map((each) => {
      assert(each.kind !== "metadata", "records are read with their values");
      return each;
    });
  }

  /** Like `getMany`, but large records are returned as metadata only, unless their keys are in `keysWithValues`. */
  getMetadata(
    keys: readonly RecordKey[],
    keysWithValues?: ReadonlySet<RecordKey>,
  ): Promise<readonly StoredMetadata[]> {
    return this.#read(keys, (some) => this.#modules.storage.getMetadata(some, keysWithValues));
  }

  async #read(keys: readonly RecordKey[], read: Read): Promise<readonly StoredMetadata[]> {
    const { clock, quarantine, telemetry } = this.#modules;
    const startedAt = clock.now();
    let found: readonly Found[] = [];
    for (let attempt = 1; attempt <= READS_MAX; attempt++) {
      const repairsBefore = quarantine.releasedCount;
      found = await this.#find(keys, read);
      // Otherwise a key was repaired during the read, which may have returned its old, corrupt bytes.
      if (quarantine.releasedCount === repairsBefore) break;
    }
    telemetry.metrics.readDuration.with().observe((clock.now() - startedAt) / 1_000);
    const classified = keys.map((key, i) =>
      this.#classify(key, found[i] ?? { kind: "bytes", bytes: undefined }),
    );
    const failed = classified.filter((each) => each.kind === "failed");
    if (failed[0] !== undefined) {
      telemetry.log.error({ err: failed[0].error, keys: failed.length }, "storage read failed");
    }
    return classified;
  }

  /**
   * One bad block fails a whole call. Bisection finds the affected keys in at most 2n − 1 calls, and in about 2 log n
   * if there is only one.
   */
  async #find(keys: readonly RecordKey[], read: Read): Promise<readonly Found[]> {
    try {
      const values = await read(keys);
      return values.map((bytes) => ({ kind: "bytes", bytes }));
    } catch (error) {
      if (keys.length <= 1) return keys.map(() => ({ kind: "failed", error }));
      const half = keys.length >> 1;
      const first = await this.#find(keys.slice(0, half), read);
      return [...first, ...(await this.#find(keys.slice(half), read))];
    }
  }

  /** Decodes what was read, and adds the key to the quarantine if that is corrupt. */
  #classify(key: RecordKey, found: Found): StoredMetadata {
    const { quarantine } = this.#modules;
    if (found.kind === "failed") {
      if (storageErrorKind(found.error) !== "corruption") return found;
      // The whole LevelDB block that holds the key is unreadable.
      quarantine.add(key, "block");
      return { kind: "quarantined", record: undefined };
    }
    const { bytes } = found;
    const stored = bytes === undefined ? undefined : decodeMetadataRecord(key, bytes);
    if (stored?.kind === "newer") {
      this.#reportNewer(key);
      return stored;
    }
    if (stored?.kind === "damaged") {
      quarantine.add(key, stored.reason);
      return { kind: "quarantined", record: undefined };
    }
    // Written over a corrupt record, which may have been newer. It is untrusted until it has been merged with the
    // records of a quorum of peers.
    if (stored?.kind === "unconfirmed") {
      quarantine.add(key, "unconfirmed");
      return { kind: "quarantined", record: stored.record };
    }
    // A quarantined key stays so even if its bytes are now valid or gone, because a newer version may have been lost.
    const isQuarantined = quarantine.has(key);
    if (stored?.hasValues === false) {
      if (!isQuarantined) return { kind: "metadata", metadata: stored };
      return { kind: "quarantined", record: undefined, isUnread: true };
    }
    return { kind: isQuarantined ? "quarantined" : "full", record: stored?.record };
  }

  #reportNewer(key: RecordKey): void {
    const { clock, telemetry } = this.#modules;
    // The number of lines that were dropped since the last one; undefined if this one is dropped too.
    const suppressed = this.#newerLogLimiter.take(clock.now());
    if (suppressed === undefined) return;
    telemetry.log.error(
      { bucket: bucketOfRecordKey(key), keyHash: keyHash(key), suppressed },
      "a newer version wrote a stored record; the record is kept, but requests for it are rejected until this node is upgraded again",
    );
  }
}
