// The JSON types of `kv compact`, which makes each member collect its tombstones and free their disk space now.

/** `compact` also starts a compaction. */
export type CompactionAction = "show" | "compact";

/** The body of `/v1/compaction`. */
export interface CompactionStatus {
  readonly members: readonly MemberCompaction[];
}

/** Peers exchange it as JSON. */
export interface MemberCompaction {
  readonly node: string;
  /** Why the member has not reported; null if it has. */
  readonly problem: string | null;
  /** The latest compaction that an operator requested; null if there was none since the member started. */
  readonly compaction: CompactionProgress | null;
}

export interface CompactionProgress {
  /** `scrubbing` raises the GC watermark, `collecting` deletes what lies below it, and `compacting` frees its space. */
  readonly phase: "scrubbing" | "collecting" | "compacting" | "done";
  /** Tombstones, expired values and records of removed buckets that were deleted. */
  readonly collectedRecords: number;
  /** The size of the database when the compaction began, and when it ended. */
  readonly bytesBefore: number | null;
  readonly bytesAfter: number | null;
  readonly kept: readonly KeptRecords[];
  /** What kept the member from freeing more, and needs an operator's attention. */
  readonly blockers: readonly string[];
}

/** Tombstones and expired values that cannot be collected yet. */
export interface KeptRecords {
  /**
   * - `age`: they are younger than the tombstone grace period, `forgetAfterMs`.
   * - `watermark`: they are old enough, but the GC watermark has not passed them.
   * - `changes`: the bucket's change feed keeps them.
   * - `history`: the bucket's history keeps them. They include its replaced versions.
   * - `mirror`: the other cluster of the bucket's mirror may still need them.
   */
  readonly cause: "age" | "watermark" | "changes" | "history" | "mirror";
  /** Set for `changes`, `history` and `mirror`. */
  readonly bucket: string | null;
  readonly records: number;
  readonly bytes: number;
  /** When all of them will be old enough, in Unix milliseconds; null if time alone does not release them. */
  readonly collectableAtMs: number | null;
}
