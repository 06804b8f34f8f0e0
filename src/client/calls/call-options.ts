import type { Durability } from "../../core/buckets/bucket.ts";
import type { SharedStart } from "../sending/call.ts";
import type { Value } from "./content.ts";
import type { ReadResult, SiblingContent } from "../responses/reading.ts";
import type { FeedStatus } from "../updating/feed-status.ts";
import type { Session } from "../session.ts";

/** How many of the bucket's N replicas must respond. */
export type QuorumChoice = number | "one" | "quorum" | "all";

/**
 * A point in a bucket's history: a `Date`, an ISO 8601 time with its zone, an age such as `"10m ago"`, which is counted
 * by a node's clock, or the ETag of a version.
 */
export type Moment = Date | string;

/** Internal option through which the reads and writes of one `update` share a deadline. */
export const SHARED_START = Symbol("course");
/** Internal option through which `kv backup restore` sends `restoreStart`. */
export const RESTORE_START = Symbol("restore start");
/** Internal option through which `kv` sends `expiresBy`. */
export const EXPIRES_BY = Symbol("expires by");
/** Internal option through which a subscriber gets partial pages of a change feed without `waitMs` too. */
export const ACCEPTS_PARTIAL = Symbol("accepts partial");
/** Internal option of an `update` whose function returns JSON text. */
export const IS_JSON = Symbol("is JSON");
/** Internal option through which sets and counts take part in each round of an `update`. */
export const UPDATE_HOOKS = Symbol("update hooks");
/** Internal: the write fails with `condition-unmet` if its key is a held lease. Registered for the adapters' bundles. */
export const UNLESS_LEASE: unique symbol = Symbol.for("quorate.unlessLease");
/** Internal method through which `kv` requests the debug routes, which are not part of the client's interface. */
export const GET_ONCE = Symbol("get once");
/** Internal method through which `kv` sends calls that have no public method. */
export const IDEMPOTENT = Symbol("idempotent");

/** Options of every call. */
export interface RequestOptions {
  /** @internal */
  readonly [SHARED_START]?: SharedStart | undefined;
  readonly timeoutMs?: number | undefined;
  /** Aborts the call, which rejects with the signal's reason. A write that is in flight may still be applied. */
  readonly signal?: AbortSignal | undefined;
}

export interface CallOptions extends RequestOptions {
  /** Default `default`. */
  readonly bucket?: string | undefined;
}

/** Options of calls that read or write keys. */
interface InSession {
  /** Gives read-your-writes and monotonic reads. A write supersedes the versions that the session has seen. */
  readonly session?: Session | undefined;
}

export interface RepairOptions extends CallOptions {
  readonly r?: QuorumChoice | undefined;
}

export interface GetOptions extends RepairOptions, InSession {
  /** Reads one sibling, by its `version` in an earlier response. */
  readonly version?: string | undefined;
  /** Reads the key as it was at this moment. Requires the bucket's history, and takes no `r`, `version` or `session`. */
  readonly at?: Moment | undefined;
}

export interface WatchOptions extends RepairOptions {
  /**
   * How long one long poll may wait for a change, including retries. Default 30,000, minimum 2,000. The watch then
   * continues with the next request. To end the watch, abort `signal` or leave the loop.
   */
  readonly timeoutMs?: number | undefined;
  /** Called when the watch becomes `current`, or starts `retrying`. */
  readonly onStatus?: ((status: FeedStatus) => void) | undefined;
}

export interface ListOptions extends CallOptions, InSession {
  readonly r?: QuorumChoice | undefined;
  /** Only keys that start with this string or these bytes. */
  readonly prefix?: string | Uint8Array | undefined;
  /**
   * Keys that contain this string or these bytes after the prefix are not listed. Instead, the page's `folders` has
   * their common start, up to and including the delimiter. A folder counts as one key towards the limits.
   */
  readonly delimiter?: string | Uint8Array | undefined;
  /** Only keys from this one up, inclusive. Like `end`, it is an entire key and begins with the prefix. */
  readonly start?: string | Uint8Array | undefined;
  /** Only keys below this one. */
  readonly end?: string | Uint8Array | undefined;
  /** Lists the same keys in descending order. */
  readonly reverse?: boolean | undefined;
  /** Lists only one of `count` (1 to 256) disjoint parts of the keys, numbered from 0, for a parallel scan. */
  readonly segment?: { readonly index: number; readonly count: number } | undefined;
  /** Maximum keys in all pages together. Default: no limit. */
  readonly limit?: number | undefined;
  /** Maximum keys per page, 1 to 1,000. Default 1,000. */
  readonly pageLimit?: number | undefined;
  /** The `cursor` of an earlier page of the same bucket, prefix, delimiter and direction, to continue after it. */
  readonly cursor?: string | undefined;
  /** Also returns each key's value or siblings, in the page's `entries`. Pages may then be shorter. */
  readonly values?: boolean | undefined;
  /** Also returns each value's size, type and expiry, in the page's `metadata`. Not together with `values`. */
  readonly metadata?: boolean | undefined;
  /** Lists the keys as they were at this moment. Requires the bucket's history, and selects only by `prefix`. */
  readonly at?: Moment | undefined;
}

/** The options of `listKeys` and `listEntries`. */
export type ListEntriesOptions = Omit<ListOptions, "values" | "metadata" | "delimiter">;

export interface ChangesOptions extends RequestOptions {
  /** Only keys that start with this string or these bytes. */
  readonly prefix?: string | Uint8Array | undefined;
  /**
   * Where to resume: the `cursor` from an earlier response for the same bucket and prefix, or `now` for future changes
   * only. If omitted, the feed starts with an initial snapshot of all keys.
   */
  readonly since?: string | undefined;
  /** Maximum changes per page, 1 to 1,000. Default 1,000. */
  readonly pageLimit?: number | undefined;
  /** Also returns each changed key's current value or siblings. Pages may then be shorter. */
  readonly values?: boolean | undefined;
  /** Called when the subscriber has caught up, has fallen behind, lacks some partitions, or starts retrying. */
  readonly onStatus?: ((status: FeedStatus) => void) | undefined;
}

export interface ChangesPageOptions extends Omit<ChangesOptions, "onStatus"> {
  /** @internal */
  readonly [ACCEPTS_PARTIAL]?: boolean | undefined;
  /** How long a node may wait for a change if there is none yet, up to 29,000. Default 0. */
  readonly waitMs?: number | undefined;
}

export interface DeleteOptions extends CallOptions, InSession {
  /** @internal */
  readonly [RESTORE_START]?: number | undefined;
  /** @internal */
  readonly [UNLESS_LEASE]?: boolean | undefined;
  readonly w?: QuorumChoice | undefined;
  readonly durability?: Durability | undefined;
  /** The idempotency key: calls with the same id and content count as one write. Generated if omitted. */
  readonly writeId?: string | undefined;
  /**
   * Set this if an earlier call with this `writeId` may have reached a node. A failure then has the outcome `unknown`
   * instead of `not-applied`, because the earlier call may have been applied.
   */
  readonly isRetry?: boolean | undefined;
  /** The causal context from an earlier response for this key. The write supersedes exactly the versions seen there. */
  readonly context?: string | undefined;
  /**
   * Compare-and-set: write only if the key's current version has this ETag (`*`: any version). The check and the write
   * are atomic. On a mismatch the error is `condition-unmet`, with the current ETag in `data.etag`. Mode `strong` only.
   * Like `context`, `ifAbsent`, `min` and `max`, it must not be given as undefined: omit it for no condition.
   */
  readonly ifMatch?: string | undefined;
}

export interface PutOptions extends DeleteOptions {
  /** @internal */
  readonly [EXPIRES_BY]?: number | undefined;
  /** Write only if the key has no value, so that one of several concurrent callers succeeds. Mode `strong` only. */
  readonly ifAbsent?: boolean | undefined;
  /** With `ifAbsent`: while the key has a value, wait for up to `timeoutMs`. Waiters are served in order of arrival. */
  readonly wait?: boolean | undefined;
  /** With a condition and `ttlSeconds`: no wall clock ends the TTL early, as a lock needs. `wait` implies it. */
  readonly lease?: boolean | undefined;
  /** Defaults to `application/json` for an object or array, `text/plain` for a string, and none for bytes. */
  readonly contentType?: string | undefined;
  readonly contentEncoding?: string | undefined;
  /** Time to live in seconds, to the millisecond. Defaults to the bucket's; with `null`, the value never expires. */
  readonly ttlSeconds?: number | null | undefined;
  /** Keep the key's expiry, so that `ttlSeconds` applies only to a new key. Mode `strong` only. */
  readonly keepTtl?: boolean | undefined;
}

type StrongWriteOptions = Omit<DeleteOptions, "w" | "durability" | "context">;

export interface TouchOptions extends StrongWriteOptions {
  /** The new time to live in seconds, counted from now. `null` removes the TTL. */
  readonly ttlSeconds: number | null;
}

export interface IncrementOptions extends StrongWriteOptions {
  /** The integer to add, which may be negative. Default 1. To subtract from a counter that expires, use `refund`. */
  readonly by?: number | undefined;
  /** The lowest result to allow. */
  readonly min?: number | undefined;
  /** The highest result to allow. */
  readonly max?: number | undefined;
  /** Time to live in seconds, if this increment creates the counter. Defaults to the bucket's. */
  readonly ttlSeconds?: number | undefined;
  /**
   * Whether an earlier call with this `writeId` may have reached a node. With your own `writeId` the default is true,
   * which never counts twice within 10 minutes. With false, a new id also counts while the replicas cannot check their
   * write history, as just after a rebalance.
   */
  readonly isRetry?: boolean | undefined;
}

export interface RefundOptions extends Omit<IncrementOptions, "min" | "max" | "ttlSeconds"> {
  /** The positive integer to subtract. Default 1. */
  readonly by?: number | undefined;
}

/**
 * The result of a merge: the new value, `null` to delete the key, or `undefined` to leave it unchanged. `Merged<Value>`
 * also accepts values that are stored as JSON.
 */
export type Merged<V extends Value = string | Uint8Array> = V | null | undefined;

/**
 * Computes a key's new value from its current ones. It receives zero, one or several concurrent values, in no
 * particular order. It may be called more than once per update.
 */
export type Merge<V extends Value = string | Uint8Array> = (
  siblings: readonly SiblingContent[],
) => Merged<V> | Promise<Merged<V>>;

type SetByUpdate = "writeId" | "isRetry" | "context" | "ifMatch" | "ifAbsent" | "wait" | "lease";

export interface UpdateOptions extends Omit<PutOptions, SetByUpdate> {
  readonly r?: QuorumChoice | undefined;
  /** Maximum number of read-merge-write rounds. Default 100. */
  readonly roundsMax?: number | undefined;
  /** @internal */
  readonly [IS_JSON]?: boolean | undefined;
  /** @internal */
  readonly [UPDATE_HOOKS]?: {
    /** Runs before the merge, and may throw. */
    readonly onRead: (reading: ReadResult) => void;
    /** @returns options to add to those of the put */
    readonly onPut: (options: PutOptions) => PutOptions;
  };
  /** Default: that of the old value, unless the new one is an object and that type is not JSON. */
  readonly contentType?: string | undefined;
  /**
   * The new value expires when the old one would have, and `ttlSeconds` applies to a new key only. Default: true
   * without `ttlSeconds`.
   */
  readonly keepTtl?: boolean | undefined;
}
