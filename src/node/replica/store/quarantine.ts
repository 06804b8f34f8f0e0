import { latin1Text } from "../../../core/encoding/bytes.ts";

import {
  bucketOfRecordKey,
  keyHash,
  partitionOfRecordKey,
  type RecordKey,
} from "../../../core/record-key.ts";
import type { DamagedRecord } from "../../../core/version/record.ts";
import type { UnconfirmedRecord } from "../../../core/version/unconfirmed.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import type { RecordCache } from "./record-cache.ts";

/** The limit on quarantined keys. Further corrupt records stay on disk, and are detected when they are read again. */
const QUARANTINE_MAX = 65_536;

/** A bad checksum or format, an unreadable LevelDB block, or a record written after such corruption. */
type QuarantineReason = DamagedRecord["reason"] | "block" | UnconfirmedRecord["kind"];

/**
 * The keys whose stored record cannot be trusted. This replica serves no reads for them and creates no versions from
 * them. Writes to them are stored with the mark `unconfirmed`, which quarantines the key again after a restart. A key
 * leaves the quarantine only when its record has been merged from enough peers to cover everything that this replica
 * may have acknowledged.
 */
export class Quarantine {
  readonly #cache: RecordCache;
  readonly #telemetry: Telemetry;
  readonly #keys = new Map<string, RecordKey>();
  #onAdded: (key: RecordKey) => void = () => {};
  #released = 0;

  constructor(cache: RecordCache, telemetry: Telemetry) {
    this.#cache = cache;
    this.#telemetry = telemetry;
    this.#updateGauge();
  }

  has(key: RecordKey): boolean {
    return this.#keys.size > 0 && this.#keys.has(latin1Text(key));
  }

  get size(): number {
    return this.#keys.size;
  }

  get isEmpty(): boolean {
    return this.#keys.size === 0;
  }

  filter(isOneOf: (key: RecordKey) => boolean): readonly RecordKey[] {
    return this.#keys.size === 0 ? [] : [...this.#keys.values()].filter(isOneOf);
  }

  /** Calls `onAdded` with each key that is quarantined now or later. */
  watch(onAdded: (key: RecordKey) => void): void {
    this.#onAdded = onAdded;
    for (const key of this.#keys.values()) onAdded(key);
  }

  add(key: RecordKey, reason: QuarantineReason): void {
    if (this.has(key)) return;
    const telemetry = this.#telemetry;
    telemetry.metrics.damagedRecords.with(reason).add();
    this.#cache.drop(key);
    if (this.#keys.size >= QUARANTINE_MAX) {
      telemetry.metrics.refused.with("quarantineMax").add();
      return;
    }
    telemetry.log.error(
      {
        reason,
        bucket: bucketOfRecordKey(key),
        partition: partitionOfRecordKey(key),
        keyHash: keyHash(key),
      },
      "a stored record is damaged; it will be repaired from the other replicas",
    );
    this.#keys.set(latin1Text(key), key);
    this.#updateGauge();
    this.#onAdded(key);
  }

  /**
   * The number of keys repaired so far. If it changes during a storage read, the reader must read again: it may have
   * got the corrupt bytes from before the repair, and would quarantine the key a second time.
   */
  get releasedCount(): number {
    return this.#released;
  }

  release(key: RecordKey): void {
    this.#released += 1;
    this.#keys.delete(latin1Text(key));
    this.#updateGauge();
  }

  #updateGauge(): void {
    this.#telemetry.metrics.quarantinedRecords.with().set(this.#keys.size);
  }
}
