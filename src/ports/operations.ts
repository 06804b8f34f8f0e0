import type { BucketProperties, Durability } from "../core/buckets/bucket.ts";
import type { Explanation } from "../core/explain/explanation.ts";
import type { KvError, Outcome } from "../core/errors.ts";
import type { HlcTimestamp } from "../core/hlc.ts";
import type { BucketName, Key, WriteId } from "../core/ids.ts";
import type { Epoch, Member } from "../core/layout/layout.ts";
import type { Condition } from "../core/version/strong/condition.ts";
import type { Content, Version, VersionIdentity } from "../core/version/version.ts";

/** A quorum as a request asks for it. */
export type QuorumChoice = number | "one" | "quorum" | "all";

/** What the log says of the request that asked for an operation. */
export interface Traced {
  readonly requestId?: string | undefined;
  /** W3C trace context of the request. */
  readonly traceparent?: string | undefined;
}

export interface ReadRequest extends Traced {
  readonly bucket: BucketName;
  readonly key: Key;
  /** R; the bucket's unless given. */
  readonly r: QuorumChoice | undefined;
  readonly timeoutMs: number | undefined;
  /** The session token from the client's last answer, or `new`. The answer shows no less than the session has seen. */
  readonly session?: string | undefined;
}

export interface WriteRequest extends Traced {
  readonly bucket: BucketName;
  readonly key: Key;
  /** undefined deletes: a tombstone is written. */
  readonly content: Content | undefined;
  /** W; the bucket's unless given. */
  readonly w: QuorumChoice | undefined;
  readonly timeoutMs: number | undefined;
  readonly durability: Durability | undefined;
  /** Seconds until the version counts as absent; the bucket's unless given. Not for deletes. */
  readonly ttlSeconds: number | undefined;
  /** Minted unless the client named one. */
  readonly writeId: WriteId | undefined;
  /** Siblings buckets only: the causal context token, which tells what the client has seen of the key. */
  readonly context?: string | undefined;
  /** Strong buckets only. */
  readonly condition?: Condition | undefined;
  /** 2 or more: an earlier attempt of this write may have reached a node. */
  readonly attempt: number;
  /** As in {@link ReadRequest}. The write supersedes what the session has seen of the key. */
  readonly session?: string | undefined;
}

/** What bounds a value that its client has yet to send. */
export interface ValueLimits {
  readonly bytesMax: number;
  /** As the client asked for it; a large value may have to wait before it is read. */
  readonly timeoutMs: number | undefined;
  /** The outcome that is reported when the value is refused. */
  readonly refused: Outcome;
}

/** A value that has arrived, and what the wait for it has left of the client's timeout. */
export type Received = Pick<WriteRequest, "content" | "timeoutMs">;

/** How an operation came to its answer. */
export interface QuorumFacts {
  readonly needed: number;
  readonly acked: number;
  /** Number of the epoch under which the answers count. */
  readonly epoch: number;
}

export interface ReadResult {
  /**
   * The key's version; a tombstone is a version without content. In a siblings bucket it is the only value
   * or, when there is none, the newest version. undefined: R replicas hold nothing, or there are several values.
   */
  readonly version: Version | undefined;
  /** The version has expired: the key counts as absent. */
  readonly expired: boolean;
  /** Siblings buckets only: all concurrent values, newest first. Several attempts of one write are shown as one. */
  readonly siblings: readonly Version[];
  /** Siblings buckets only: the causal context token that covers everything in this answer. */
  readonly context: string | undefined;
  /** The session's new token, if the request belongs to a session. */
  readonly session?: string | undefined;
  readonly quorum: QuorumFacts;
}

export interface WriteResult {
  /** Identifies the version that was written, by this attempt or by an earlier one that is already known. */
  readonly version: VersionIdentity;
  /**
   * Siblings buckets only: the token of what the client has seen by now. It includes this write if a causal
   * context can express that.
   */
  readonly context: string | undefined;
  readonly session?: string | undefined;
  readonly quorum: QuorumFacts;
}

export interface ListRequest extends Traced {
  readonly bucket: BucketName;
  /** What the keys begin with; empty: all keys of the bucket. */
  readonly prefix: Uint8Array;
  /** The first page begins with this key, or the next one after it. It begins with the prefix itself. */
  readonly from?: Key | undefined;
  /** From an earlier page of the same bucket and prefix; undefined: the first page. */
  readonly cursor: string | undefined;
  /** The most keys in one page, up to {@link LIST_LIMIT_MAX}. */
  readonly limit: number;
  /** R; the bucket's unless given. */
  readonly r: QuorumChoice | undefined;
  readonly timeoutMs: number | undefined;
  /**
   * As in {@link ReadRequest}: the list includes what the client has written. The session does not remember
   * what a list shows.
   */
  readonly session?: string | undefined;
  /** Whether each key comes with what it holds, read as {@link Operations.read} would. */
  readonly withValues?: boolean | undefined;
}

export const LIST_LIMIT_MAX = 1_000;

export interface ListResult {
  /** In byte order. Fewer keys than `limit` do not mean that the listing has ended: only a missing cursor does. */
  readonly keys: readonly Key[];
  /** What each key holds, in the order of the keys, if that was asked for. Keys without a value are left out. */
  readonly values?: readonly ReadResult[] | undefined;
  /** Asks for the next page; undefined: this was the last one. */
  readonly cursor: string | undefined;
  readonly session?: string | undefined;
  readonly quorum: QuorumFacts;
}

export interface ChangesRequest extends Traced {
  readonly bucket: BucketName;
  /** What the keys begin with; empty: all keys of the bucket. */
  readonly prefix: Uint8Array;
  /**
   * The cursor of an earlier answer for the same bucket and prefix, from any node. `now`: begins with what changes from now
   * on. undefined: begins with all that is there.
   */
  readonly since: string | undefined;
  /** The most changes in one answer, up to {@link LIST_LIMIT_MAX}. */
  readonly limit: number;
  /** How long to wait for a change while there is none; 0: not at all. */
  readonly waitMs: number;
  readonly timeoutMs: number | undefined;
  /** Whether the changes bring their values along. */
  readonly withValues: boolean;
}

/**
 * What a key holds after a change. `version` and `siblings` are as in {@link ReadResult}, but for the values, which are
 * empty unless they were asked for.
 */
export interface Change extends Pick<ReadResult, "version" | "expired" | "siblings"> {
  readonly key: Key;
}

export interface ChangesResult {
  /** Each key once. There may be fewer than `limit`, or none, and more behind them. */
  readonly changes: readonly Change[];
  /** Asks for what has changed since. */
  readonly cursor: string;
  /**
   * Only for a request without `since`: the cursor before these changes. A subscriber that has applied some of them
   * resumes from it, because a second request without `since` would leave out the keys deleted in between.
   */
  readonly startCursor?: string | undefined;
  /** Nothing else had changed when the request began. */
  readonly isCurrent: boolean;
}

/** One operation of a batch. Only the batch as a whole has a timeout. */
export type BatchItem =
  | ({ readonly kind: "read" } & Omit<ReadRequest, "timeoutMs">)
  | ({ readonly kind: "write" } & Omit<WriteRequest, "timeoutMs">);

export interface BatchRequest {
  readonly items: readonly BatchItem[];
  /** For all items together. */
  readonly timeoutMs: number | undefined;
}

export type BatchResult =
  | { readonly kind: "read"; readonly result: ReadResult }
  | { readonly kind: "write"; readonly result: WriteResult }
  | { readonly kind: "failed"; readonly error: KvError };

/** Where a key lives, which a node knows without asking any other. */
export interface Placement {
  readonly partition: number;
  readonly epoch: Epoch;
  readonly properties: BucketProperties;
  /** Its N replicas, in order. */
  readonly preferenceList: readonly Member[];
}

export interface ExplainRequest extends Traced {
  readonly bucket: BucketName;
  readonly key: Key;
  readonly timeoutMs: number | undefined;
}

export interface ExplainResult extends Explanation {
  /** The coordinator's clock when all replicas had answered. */
  readonly clock: HlcTimestamp;
}

/**
 * What the edges, such as the HTTP API, ask of a node. Absence is a value; every refusal is a KvError whose
 * outcome is true. A node at its limit rejects an operation before any work begins (`overloaded`).
 */
export interface Operations {
  read(request: ReadRequest): Promise<ReadResult>;
  /**
   * Reads until `isNews` accepts what was found, or until the request's time is up. @returns the last result,
   * news or not.
   */
  watch(request: ReadRequest, isNews: (found: ReadResult) => boolean): Promise<ReadResult>;
  write(request: WriteRequest): Promise<WriteResult>;
  /**
   * Writes a value that is still with its client. `receive` is called when nothing is left to refuse but the value, so
   * that none is sent in vain.
   */
  put(
    request: Omit<WriteRequest, "content">,
    receive: (bounds: ValueLimits) => Promise<Received>,
  ): Promise<WriteResult>;
  /**
   * One page of a bucket's live keys. R replicas vouch for it, and for there being no key between it and the
   * next page.
   */
  list(request: ListRequest): Promise<ListResult>;
  /**
   * What has changed in a bucket since a cursor. Each key that changed appears at least once after its last change, with
   * its newest version or a newer one, and never an older version after a newer one.
   *
   * @throws KvError `changes-off`, `cursor-invalid`, `cursor-too-old`, `read-unavailable`, `read-timeout`
   */
  changes(request: ChangesRequest): Promise<ChangesResult>;
  /**
   * Runs each item as if it had been requested alone, in no particular order. The results are in the order of
   * the items.
   */
  batch(request: BatchRequest): Promise<readonly BatchResult[]>;
  /**
   * Waits until this node has the newest buckets that it has heard of. Reads and writes do so by themselves.
   * @returns undefined when there is nothing to wait for.
   * @throws KvError `starting-or-draining` with this outcome if they do not arrive within the time of a request
   */
  caughtUp(outcome: Outcome, timeoutMs?: number): Promise<void> | undefined;
  locate(bucket: BucketName, key: Key): Placement;
  /** What each replica holds at the moment. This needs no quorum and therefore promises nothing. */
  explain(request: ExplainRequest): Promise<ExplainResult>;
}
