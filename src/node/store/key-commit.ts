import type { ReplicaResponse, OnResponse } from "../../core/response.ts";
import type { Durability } from "../../core/buckets/bucket.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { isCollectable } from "../../core/version/gc-eligibility.ts";
import { merge } from "../../core/version/merge.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { unconfirmedBytes } from "../../core/version/unconfirmed.ts";
import type { Instant } from "../../ports/clock.ts";
import type { StorageWrite } from "../../ports/storage.ts";
import type { StoredMetadata } from "./stored-records.ts";

/** A record on its way to the disk. */
export interface QueuedWrite {
  readonly key: RecordKey;
  /** undefined: enough peers hold nothing, or `next` alone decides. */
  readonly record: KvRecord | undefined;
  /** Replaces merging, for registers and for forgetting: what the stored record becomes by this write. */
  readonly next?: ((stored: KvRecord | undefined) => KvRecord | undefined) | undefined;
  /** The record is written again even if it stays as it is. */
  readonly rewrites?: boolean;
  readonly durability: Durability;
  /** A client's write, not a copy of what other replicas hold. */
  readonly isClients?: boolean;
  /** As in `ReplicaWrite`. */
  readonly above?: HlcTimestamp | undefined;
  /** As in `ReplicaWrite`. */
  readonly isCopy?: boolean | undefined;
  /**
   * `record` covers whatever this replica may have acknowledged, because enough peers gave it: it ends a
   * quarantine.
   */
  readonly proven: boolean;
  readonly queuedAt: Instant;
  readonly deadline: Instant;
  readonly onResponse: OnResponse<"applied">;
}

const APPLIED: ReplicaResponse<"applied"> = { kind: "ok", value: "applied" };
const DAMAGED: ReplicaResponse<"applied"> = { kind: "refused", reason: "damaged-record" };
const TOO_LATE: ReplicaResponse<"applied"> = { kind: "refused", reason: "expired" };

/** What was stored, as far as a write can be merged with it. */
type Judged = Exclude<StoredMetadata, { kind: "failed" | "newer" }>;

/** All writes of one batch to one key, and their result. */
export class KeyCommit {
  readonly key: RecordKey;
  /** The key as text, for use in Maps. */
  readonly id: string;
  readonly writers: QueuedWrite[] = [];
  /** Writes that are refused because what superseded them may be forgotten; hardly ever any. */
  #late: Set<QueuedWrite> | undefined;
  merged: KvRecord | undefined;
  /** Readers may find something else than before. A new promise of a register alone makes no difference to them. */
  isNews = false;
  changes = false;
  #before: "whole" | "quarantined" = "whole";
  /** Size of the stored record; undefined if it is damaged. */
  #replacedBytes: number | undefined;
  /**
   * The result may have values of the stored record, of which only the outline was merged: it must be merged again, with
   * the whole one.
   */
  needsValues = false;

  private constructor(key: RecordKey, id: string) {
    this.key = key;
    this.id = id;
  }

  static group(writers: readonly QueuedWrite[]): readonly KeyCommit[] {
    const byKey = new Map<string, KeyCommit>();
    for (const writer of writers) {
      const id = latin1Text(writer.key);
      let commit = byKey.get(id);
      if (commit === undefined) byKey.set(id, (commit = new KeyCommit(writer.key, id)));
      commit.writers.push(writer);
    }
    return [...byKey.values()];
  }

  /**
   * The record of a quarantined key is merged like any other, but stays in doubt. What was stored is not kept: a batch
   * of small writes may replace many large values.
   */
  merge(stored: Judged, fence: HlcTimestamp): void {
    const before = stored.kind === "outlined" ? stored.outline.record : stored.record;
    this.#before = stored.kind === "quarantined" ? "quarantined" : "whole";
    this.#replacedBytes = sizeOf(stored);
    this.merged = before;
    this.#late = undefined;
    for (const writer of this.writers) {
      const { record, next } = writer;
      if (next !== undefined) {
        if (stored.kind !== "quarantined") this.merged = next(this.merged);
        continue;
      }
      if (record === undefined) continue;
      if (this.#isLate(writer, record, fence)) {
        this.#late ??= new Set();
        this.#late.add(writer);
        continue;
      }
      this.merged = merge(this.key, this.merged, record);
    }
    // What is damaged stays on the disk until it is proven: once removed, it would pass for absence after a restart.
    const isRewritten =
      stored.kind !== "quarantined" && this.writers.some(({ rewrites }) => rewrites === true);
    if (isRewritten) this.#replacedBytes = undefined;
    this.changes = this.merged !== before || this.lifts || isRewritten;
    this.isNews = this.changes && !isSameToReaders(before, this.merged);
    this.needsValues =
      stored.kind === "outlined"
        ? !replaces(this.merged, stored.outline.record)
        : stored.kind === "quarantined" && stored.isUnread === true;
  }

  /** Whether the write would supersede what is stored, although what superseded it may be forgotten here. */
  #isLate({ above, isClients }: QueuedWrite, record: KvRecord, fence: HlcTimestamp): boolean {
    const last = isClients === true ? fence : above;
    if (last === undefined || record.stamp > last || record.mode !== "lww") return false;
    if (record.stamp <= (this.merged?.stamp ?? NO_TIMESTAMP)) return false;
    // Others may still hold what this replica has forgotten, and a reader brings it back.
    return isClients === true || !isCollectable(record, last);
  }

  /** Nobody has written the key but who copies its partition. */
  get isCopy(): boolean {
    return this.writers.every((writer) => writer.isCopy === true);
  }

  get lifts(): boolean {
    return this.#before === "quarantined" && this.writers.some(({ proven }) => proven);
  }

  /** After this commit the replica can vouch for the record. */
  get isConfirmed(): boolean {
    return this.#before === "whole" || this.lifts;
  }

  /** A register whose bytes are damaged cannot move, because nobody knows what it may have promised. */
  responseTo(writer: QueuedWrite): ReplicaResponse<"applied"> {
    if (this.#late?.has(writer) === true) return TOO_LATE;
    return writer.next === undefined || this.#before === "whole" ? APPLIED : DAMAGED;
  }

  /** The write that brings `merged` to the disk. A proof that nothing is there removes the damaged bytes. */
  get write(): StorageWrite | undefined {
    const { key, merged } = this;
    const replacedBytes = this.#replacedBytes;
    if (merged === undefined)
      return this.changes ? { key, value: undefined, replacedBytes } : undefined;
    return {
      key,
      value: this.isConfirmed ? merged.bytes : unconfirmedBytes(merged),
      replacedBytes,
    };
  }
}

/** @returns undefined if it is not known. */
function sizeOf(stored: Judged): number | undefined {
  if (stored.kind === "outlined") return stored.outline.recordBytes;
  return stored.kind === "whole" ? (stored.record?.bytes.length ?? 0) : undefined;
}

/** Whether nothing but the recent writes of `before` is left. */
function replaces(merged: KvRecord | undefined, before: KvRecord): boolean {
  return merged === undefined || (merged.mode === "lww" && merged.stamp > before.stamp);
}

function isSameToReaders(before: KvRecord | undefined, after: KvRecord | undefined): boolean {
  if (before?.mode !== "strong" || after?.mode !== "strong") return false;
  return before.held?.digest === after.held?.digest;
}
