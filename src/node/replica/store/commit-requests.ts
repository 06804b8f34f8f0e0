import type { Durability } from "../../../core/buckets/bucket.ts";
import type { OnResponse, OnResponseAt, ReplicaResponse } from "../../../core/response.ts";
import type { RecordKey } from "../../../core/record-key.ts";
import type { KvRecord } from "../../../core/version/record.ts";
import { NO_BALLOT } from "../../../core/version/strong/ballot.ts";
import type { HlcTimestamp } from "../../../core/hlc.ts";
import { corrected, type Correction } from "../../../core/version/stale-siblings.ts";
import { encodeStrong, type StrongRecord } from "../../../core/version/strong/strong-record.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { ReplicaWrite } from "../../../ports/peer-handler.ts";
import type { StorageWrite } from "../../../ports/storage.ts";
import type { Span } from "../../../ports/tracing.ts";
import { NO_INTENTS } from "../../../core/version/strong/intent-list.ts";

// What callers can submit to the `CommitQueue`. Every request for a record becomes a `QueuedWrite`, whose result is
// `next(stored)` if it has `next`, and otherwise the merge of `record` with the stored one.
//
// A "copy" is the transfer of a partition to this node from other replicas ("sources"), in a resync or a rebalance.
// An in-sync source has had every version up to its GC watermark. So a local version up to that watermark that the
// sources lack is stale, for example because this disk was restored from a backup. Merging cannot remove it, since its
// tombstone has been collected. The maintenance tasks `purge`, `discard`, `revert` and `correct` remove it instead.

export interface QueuedWrite {
  readonly key: RecordKey;
  /** The record to merge. undefined if `next` alone determines the result, or if a restore found no record. */
  readonly record: KvRecord | undefined;
  /** Computes the new record from the stored one instead of merging. Used for registers and for garbage collection. */
  next?(stored: KvRecord | undefined): KvRecord | undefined;
  /** Writes the record even if it is unchanged. */
  readonly rewrites?: boolean;
  /** The expiry time of a row of the expiry index, which is deleted unless the resulting record needs it. */
  readonly staleExpiry?: number;
  readonly durability: Durability;
  /** A client write, as opposed to a repair or a copy from other replicas. */
  readonly isClientWrite?: boolean;
  /**
   * A repair is refused unless `record` is newer than this: its key may have been deleted, and the tombstone collected.
   */
  readonly above?: HlcTimestamp | undefined;
  /**
   * Does for an ordinary write during a copy what the `correct` task does: before the merge, the stored `siblings`
   * record loses the versions up to this watermark that `record` lacks.
   */
  readonly correctsUpTo?: HlcTimestamp | undefined;
  /** Part of a copy. The change log skips its old `lww` versions, which other replicas have logged. */
  readonly isCopy?: boolean | undefined;
  /** A write from the other site of a mirror. */
  readonly isMirrored?: boolean | undefined;
  /** One of several keys in a message. Its `lww` tombstone is not cached: a bulk delete would evict live records. */
  readonly isGrouped?: boolean | undefined;
  /** Made from a `MaintenanceTask`. */
  readonly isMaintenance?: true;
  /**
   * `record` was merged from enough peers to cover all that this replica acknowledged. So it ends the quarantine of a
   * key whose stored record was damaged.
   */
  readonly isRestore: boolean;
  readonly queuedAt: Instant;
  readonly deadline: Instant;
  /** The key's index in its request, whose writes can thus share one `onResponse`. */
  readonly at: number;
  /** Call it through {@link respondTo}. */
  onResponse(response: ReplicaResponse<"applied">, at: number): void;
  readonly span?: Span | undefined;
}

/** What the keys of one request share. */
export interface Submission<T> {
  readonly queuedAt: Instant;
  readonly deadline: Instant;
  readonly onResponse: OnResponseAt<T>;
  /** The queue combines the keys into one commit, so only the first is traced. */
  readonly span: Span | undefined;
}

export type WriteOptions = Omit<ReplicaWrite, "key" | "record">;

/**
 * Background work on the record of one key. It is always written with fsync. A task that removes data tests its
 * condition at commit time, on the stored record: a client may have written the key since the caller read it.
 */
export type MaintenanceTask = { readonly key: RecordKey } & (
  | {
      /** Removes the stored record without leaving a tombstone, if `canPurge` still holds at commit time. */
      readonly kind: "purge";
      readonly canPurge: (stored: KvRecord) => boolean;
    }
  | {
      /** Removes what a register has accepted but keeps its promise, if `canDiscard` still holds at commit time. */
      readonly kind: "discard";
      readonly canDiscard: (stored: StrongRecord) => boolean;
    }
  | {
      /**
       * Replaces a stale `lww` version, which no source ever had, with their older one. Only in a mirrored bucket: a
       * stale tombstone could be collected before the other site has it.
       */
      readonly kind: "revert";
      readonly record: KvRecord;
      readonly watermark: HlcTimestamp;
    }
  | {
      /** Removes stale `siblings` values, and brings back the sources' values that those had superseded. */
      readonly kind: "correct";
      readonly correction: Correction;
      readonly watermark: HlcTimestamp;
    }
  | {
      /** Writes the record unchanged, which deletes what it no longer needs: an index entry or a separate value. */
      readonly kind: "rewrite";
    }
  | {
      /** Deletes the key's row of this time from the expiry index, unless the record needs it at commit time. */
      readonly kind: "unindex";
      readonly expiresAt: number;
    }
  | {
      /** Ends the quarantine of a damaged record. `record` is what enough peers hold; undefined if they have none. */
      readonly kind: "restore";
      readonly record: KvRecord | undefined;
      readonly deadline: Instant;
    }
);

/** Metadata of this node. It is written atomically and with fsync. */
export type MetadataWrite = { readonly writes: readonly StorageWrite[] } & (
  | {
      /** Only this node depends on it. */
      readonly kind: "local";
    }
  | {
      /** Other members depend on it, so it advances the commit position, by which they detect lost writes. */
      readonly kind: "tracked";
    }
  | {
      /** Local metadata that is written in the same batch as the change feed's events for the `expired` keys. */
      readonly kind: "expiry";
      readonly expired: readonly RecordKey[];
    }
);

/** The records that another replica holds after the key `after`, in key order. */
export interface CopiedRange {
  readonly after: Uint8Array;
  readonly entries: readonly { readonly key: RecordKey; readonly record: KvRecord }[];
}

export function respondTo(write: QueuedWrite, response: ReplicaResponse<"applied">): void {
  write.onResponse(response, write.at);
}

export function queuedWriteOf(
  { key, record }: Pick<ReplicaWrite, "key" | "record">,
  at: number,
  { above, durability, purpose, isCopy, isGrouped, isMirrored, correctsUpTo }: WriteOptions,
  { queuedAt, deadline, onResponse, span }: Submission<"applied">,
): QueuedWrite {
  return {
    key,
    record,
    durability,
    isGrouped,
    isClientWrite: purpose === "client" && isMirrored !== true,
    isMirrored,
    above,
    correctsUpTo,
    isCopy,
    isRestore: false,
    queuedAt,
    deadline,
    at,
    onResponse,
    span: at === 0 ? span : undefined,
  };
}

export function queuedMaintenanceOf(
  task: MaintenanceTask,
  queuedAt: Instant,
  onResponse: OnResponse<"applied">,
): QueuedWrite {
  const common: QueuedWrite = {
    key: task.key,
    record: undefined,
    isMaintenance: true,
    durability: "sync",
    isRestore: false,
    queuedAt,
    deadline: Number.POSITIVE_INFINITY,
    at: 0,
    onResponse,
  };
  switch (task.kind) {
    case "purge":
      return { ...common, next: (stored) => afterPurge(stored, task) };
    case "discard":
      return { ...common, next: (stored) => afterDiscard(stored, task) };
    case "revert":
      return { ...common, next: (stored) => afterRevert(stored, task) };
    case "correct":
      return { ...common, next: (stored) => afterCorrection(stored, task) };
    case "rewrite":
      return { ...common, next: (stored) => stored, rewrites: true };
    case "unindex":
      return { ...common, next: (stored) => stored, staleExpiry: task.expiresAt };
    case "restore":
      return { ...common, record: task.record, isRestore: true, deadline: task.deadline };
  }
}

type Task<Kind> = Extract<MaintenanceTask, { readonly kind: Kind }>;

function afterPurge(stored: KvRecord | undefined, task: Task<"purge">): KvRecord | undefined {
  return stored !== undefined && task.canPurge(stored) ? undefined : stored;
}

function afterDiscard(stored: KvRecord | undefined, task: Task<"discard">): KvRecord | undefined {
  if (stored?.mode !== "strong" || !task.canDiscard(stored)) return stored;
  return encodeStrong(task.key, {
    promised: stored.promised,
    accepted: NO_BALLOT,
    registerValue: undefined,
    intents: NO_INTENTS,
  });
}

function afterRevert(stored: KvRecord | undefined, task: Task<"revert">): KvRecord | undefined {
  if (stored?.mode !== "lww") return stored;
  const isStale = stored.timestamp > task.record.timestamp && stored.timestamp <= task.watermark;
  return isStale ? task.record : stored;
}

function afterCorrection(
  stored: KvRecord | undefined,
  task: Task<"correct">,
): KvRecord | undefined {
  if (stored?.mode !== "siblings") return stored;
  const left = corrected(task.key, stored, task.correction, task.watermark);
  // `entries` is the version vector. If it is empty, nothing is left to store.
  return left.entries.length === 0 ? undefined : left;
}
