import type { Durability } from "../../core/buckets/bucket.ts";
import type { Course } from "../sending/attempts.ts";
import type { Value } from "./content.ts";
import type { SiblingContent } from "../responses/reading.ts";
import type { Session } from "../session.ts";

/** A quorum of the bucket's N replicas. */
export type QuorumChoice = number | "one" | "quorum" | "all";

/** By which an update makes its reads and writes one course. */
export const COURSE = Symbol("course");

/** Options of every call. */
export interface RequestOptions {
  /** @internal */
  readonly [COURSE]?: Course | undefined;
  readonly timeoutMs?: number | undefined;
  /** Rejects with the signal's reason. A write that was on its way may still be applied. */
  readonly signal?: AbortSignal | undefined;
}

export interface CallOptions extends RequestOptions {
  /** Default `default`. */
  readonly bucket?: string | undefined;
}

/** Options of calls that read or write keys. */
interface InSession {
  /** A read shows at least what earlier calls of the session saw; a write supersedes what they saw of the key. */
  readonly session?: Session | undefined;
}

export interface RepairOptions extends CallOptions {
  readonly r?: QuorumChoice | undefined;
}

export interface GetOptions extends RepairOptions, InSession {
  /** Reads one of several siblings, by the `version` that an earlier answer gave for it. */
  readonly version?: string | undefined;
}

export interface WatchOptions extends RepairOptions {
  /**
   * How long one request may wait for a change, retries included. Default 30,000, at least 2,000. The watch then goes
   * on with the next request. To end it, abort `signal` or leave the loop.
   */
  readonly timeoutMs?: number | undefined;
}

export interface ListOptions extends CallOptions, InSession {
  readonly r?: QuorumChoice | undefined;
  /** What the keys begin with, text or bytes. */
  readonly prefix?: string | Uint8Array | undefined;
  /** Keys of one page, 1 to 1,000, which is the default. */
  readonly pageLimit?: number | undefined;
  /** The `cursor` of an earlier page of the same bucket and prefix, to continue after that page. */
  readonly cursor?: string | undefined;
  /** Each key comes with what it holds, as `entries` of the page. Pages may then be shorter. */
  readonly values?: boolean | undefined;
}

export interface ChangesOptions extends RequestOptions {
  /** What the keys begin with, text or bytes. */
  readonly prefix?: string | Uint8Array | undefined;
  /**
   * Where to go on: the `cursor` of an earlier answer for the same bucket and prefix. `now` begins with what changes from
   * now on. Without it the changes begin with all keys that are there.
   */
  readonly since?: string | undefined;
  /** Changes of one page, 1 to 1,000, which is the default. */
  readonly pageLimit?: number | undefined;
  /** Each change comes with what the key holds now. Pages may then be shorter. */
  readonly values?: boolean | undefined;
}

export interface ChangesPageOptions extends ChangesOptions {
  /** How long a node may wait for a change if there is none yet, up to 29,000. Default 0. */
  readonly waitMs?: number | undefined;
}

export interface DeleteOptions extends CallOptions, InSession {
  readonly w?: QuorumChoice | undefined;
  readonly durability?: Durability | undefined;
  /** Identifies the write: calls with the same id and the same content are one write. Minted when absent. */
  readonly writeId?: string | undefined;
  /**
   * An earlier call under `writeId` may have reached a node. No failure of this call then says
   * `not-applied`, because that would be true of this call alone.
   */
  readonly repeats?: boolean | undefined;
  /** The `context` of an earlier answer about this key: the write supersedes what that answer showed, and no more. */
  readonly context?: string | undefined;
  /**
   * Write only if the key still has the version with this ETag (`*`: any version). The check and the write are one
   * atomic step. Otherwise the error is `condition-unmet`, and its `data.etag` is that of the present version. For
   * buckets of mode `strong`.
   */
  readonly ifMatch?: string | undefined;
}

export interface PutOptions extends DeleteOptions {
  /** Write only if the key has no value, likewise: of all callers that try at the same time, one succeeds. */
  readonly ifAbsent?: boolean | undefined;
  /** Default: that of text or JSON, and none for bytes. */
  readonly contentType?: string | undefined;
  readonly contentEncoding?: string | undefined;
  /** Whole seconds until the value counts as absent; the bucket's unless given. */
  readonly ttlSeconds?: number | undefined;
}

/**
 * What becomes of a key: its new value; `null` deletes it; `undefined` leaves it as it is. `Merged<Value>` may also be
 * what is written as JSON.
 */
export type Merged<V extends Value = string | Uint8Array> = V | null | undefined;

/**
 * Merges what the key holds into one value. It is given no value, one, or several concurrent ones in no
 * particular order. It may be called several times.
 */
export type Merge<V extends Value = string | Uint8Array> = (
  siblings: readonly SiblingContent[],
) => Merged<V> | Promise<Merged<V>>;

type Untold = "writeId" | "repeats" | "context" | "ifMatch" | "ifAbsent";

export interface UpdateOptions extends Omit<PutOptions, Untold> {
  readonly r?: QuorumChoice | undefined;
  /** How often the key is read and merged, at most. Default 100. */
  readonly roundsMax?: number | undefined;
}
