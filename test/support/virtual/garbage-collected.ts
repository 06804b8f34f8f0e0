import { expiryOf } from "../../../src/coordinator/sequencer/strong/prepared.ts";
import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import { latin1Text, utf8 } from "../../../src/core/encoding/bytes.ts";
import { parseKey } from "../../../src/core/ids.ts";
import { parseRecordKey, recordKey, type RecordKey } from "../../../src/core/record-key.ts";
import type { ReplicaRecord } from "../../../src/test-bench/checker/history.ts";
import { VALUE_RANGE } from "../../../src/core/value-key.ts";
import { decodeMetadataRecord } from "../../../src/core/version/metadata-record.ts";
import { decodeRecord } from "../../../src/core/version/record.ts";
import { SiblingsRecord } from "../../../src/core/version/siblings/siblings-record.ts";
import type { StrongRecord } from "../../../src/core/version/strong/strong-record.ts";
import type { Version } from "../../../src/core/version/version.ts";
import type { ReadResult } from "../../../src/ports/operations.ts";
import { identityOf } from "../../../src/test-bench/workload/identity.ts";

/**
 * The last tombstone or expired value of each key that replicas have garbage-collected. The history
 * records a read that finds nothing as a read of that version.
 */
export class CollectedVersions {
  readonly #last = new Map<string, Version>();
  /** By `siblings` key, the last write of the newest record that was collected. */
  readonly #siblings = new Map<string, number>();

  /**
   * Records what a disk has dropped. A value without an expiry was not garbage-collected, and is
   * ignored.
   */
  note(key: Uint8Array, bytes: Uint8Array): void {
    const own = parseRecordKey(key);
    const stored = own && decodeMetadataRecord(own, bytes);
    if (own !== undefined && stored?.kind === "metadata" && stored.record.mode === "strong")
      return this.#keep(own, tombstoneOf(own, stored.record));
    if (own !== undefined && stored?.kind === "metadata" && stored.record.mode === "siblings") {
      const last = Math.max(stored.record.lastWriteAt, this.#siblings.get(latin1Text(own)) ?? 0);
      if (hasNoLastingValue(stored.record)) this.#siblings.set(latin1Text(own), last);
      return;
    }
    // A separately stored value is dropped together with its metadata record, which has less
    // information.
    const address = parseRecordKey(key[0] === VALUE_RANGE.after[0] ? key.subarray(1) : key);
    const record = address && decodeRecord(address, bytes);
    if (address === undefined || record?.kind !== "record" || record.mode !== "lww") return;
    const { version } = record;
    if (version.content === undefined || version.expiresAt !== undefined)
      this.#keep(address, version);
  }

  #keep(address: RecordKey, version: Version | undefined): void {
    if (version === undefined) return;
    const before = this.of(address);
    if (before === undefined || version.timestamp >= before.timestamp) {
      this.#last.set(latin1Text(address), version);
    }
  }

  clear(): void {
    this.#last.clear();
    this.#siblings.clear();
  }

  of(address: RecordKey): Version | undefined {
    return this.#last.get(latin1Text(address));
  }

  /** The version that a read returned or, if it found nothing, the last garbage-collected one. */
  observedVersion(
    key: string,
    { version, expired }: Pick<ReadResult, "version" | "expired">,
  ): Pick<ReadResult, "version" | "expired"> {
    const last = this.of(recordKey(DEFAULT_BUCKET, parseKey(utf8(key))));
    if (version !== undefined || last === undefined) return { version, expired };
    return { version: last, expired: last.content !== undefined };
  }

  /**
   * The state of a replica that stores the last garbage-collected version or nothing. Undefined if
   * it stores anything else.
   */
  state(address: RecordKey, bytes: Uint8Array | undefined): ReplicaRecord | undefined {
    const collectedUpTo = this.#siblings.get(latin1Text(address));
    if (collectedUpTo !== undefined) {
      const record = bytes && decodeRecord(address, bytes);
      const isGone =
        record === undefined ||
        (record instanceof SiblingsRecord &&
          record.lastWriteAt <= collectedUpTo &&
          hasNoLastingValue(record));
      return isGone ? COLLECTED_SIBLINGS : undefined;
    }
    const last = this.of(address);
    if (last === undefined || !isSame(address, last, bytes && decodeRecord(address, bytes)))
      return undefined;
    const { timestamp, content } = last;
    const version = identityOf(last) ?? "";
    return { version, timestamp, tombstone: content === undefined, digest: "forgotten" };
  }
}

const COLLECTED_SIBLINGS: ReplicaRecord = {
  version: "",
  timestamp: 0,
  tombstone: false,
  digest: "forgotten",
  siblings: [],
};

function hasNoLastingValue({ versions }: SiblingsRecord): boolean {
  return versions.every(
    ({ content, expiresAt }) => content === undefined || expiresAt !== undefined,
  );
}

/** The register's tombstone, or the one that a proposal would write once its value has expired. */
function tombstoneOf(address: RecordKey, { registerValue }: StrongRecord): Version | undefined {
  if (registerValue?.version.content === undefined) return registerValue?.version;
  return registerValue.version.expiresAt === undefined
    ? undefined
    : expiryOf(address, registerValue).version;
}

function isSame(
  address: RecordKey,
  last: Version,
  record: ReturnType<typeof decodeRecord> | undefined,
): boolean {
  if (record === undefined) return true;
  if (record.kind === "record" && record.mode === "strong")
    return (
      record.registerValue === undefined ||
      tombstoneOf(address, record)?.timestamp === last.timestamp
    );
  if (record.kind !== "record" || record.mode !== "lww") return false;
  return record.timestamp === last.timestamp && identityOf(record.version) === identityOf(last);
}
