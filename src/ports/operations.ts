import type { BucketProperties, Durability } from "../core/buckets/bucket.ts";
import type { Explanation } from "../core/explain/explanation.ts";
import type { KvError, Outcome } from "../core/errors.ts";
import type { HlcTimestamp } from "../core/hlc.ts";
import type { BucketName, Key, WriteId } from "../core/ids.ts";
import type { Epoch } from "../core/layout/layout.ts";
import type { Member } from "../core/layout/member.ts";
import type { KeySelection } from "../core/listing/key-range.ts";
import type { Condition } from "../core/version/strong/condition.ts";
import type { Increment, WriteEffects } from "../core/version/update.ts";
import type { WriteFields } from "../core/version/client-write.ts";
import type { KvRecord } from "../core/version/record.ts";
import type { Content, Version, VersionIdentity } from "../core/version/version.ts";
import type { Span } from "./tracing.ts";
import type { ListedMetadata } from "../core/listing/listed-metadata.ts";
import type { Instant } from "./clock.ts";
import type { ListShard } from "../core/partition.ts";

// The interface between a front end, such as the HTTP API, and the coordinator: `Operations`, at the end of this file, and
// before it the request and the result of each operation.

/** A quorum size as a request specifies it. */
export type QuorumChoice = number | "one" | "quorum" | "all";

/** Where an operation comes from: its user, and the request identifiers that are logged with it. */
export interface Traced {
  /** The name by which admission queues are shared fairly; undefined if authentication is off. */
  readonly user?: string | undefined;
  readonly requestId?: string | undefined;
  /** W3C trace context of the request. */
  readonly traceparent?: string | undefined;
  /** The span of the request, if it is sampled. */
  readonly span?: Span | undefined;
}

/** A request that may have to pass admission queues. */
export interface Queued {
  /** What is left of the client's timeout; undefined if it set none. */
  readonly timeoutMs: number | undefined;
  /** How long it has waited in earlier queues of this node. */
  readonly queuedMs?: number | undefined;
}

export interface ReadRequest extends Traced, KeyAddress {
  /** R. Defaults to the bucket's. */
  readonly r: QuorumChoice | undefined;
  /** Overrides a bucket's background read repair. Only the change feed sets it. */
  readonly readRepair?: "blocking" | undefined;
  readonly timeoutMs: number | undefined;
  /**
   * The session token from the client's last response, or `new`. The result is no older than what the session has seen.
   */
  readonly session?: string | undefined;
}

export interface WriteRequest extends Traced, KeyAddress, Queued, Partial<WriteFields> {
  readonly content: WriteFields["content"];
  readonly ttlSeconds: WriteFields["ttlSeconds"];
  /** W. Defaults to the bucket's. */
  readonly w: QuorumChoice | undefined;
  readonly durability: Durability | undefined;
  /** The idempotency key. Generated unless the client supplies one. */
  readonly writeId: WriteId | undefined;
  /** Siblings buckets only: the causal context token, which lists the versions that the client has read. */
  readonly context?: string | undefined;
  /** `lww` buckets only: the write belongs to a restore that began at this HLC timestamp, and loses to later ones. */
  readonly restoreStart?: number | undefined;
  /** Strong buckets only. */
  readonly condition?: Condition | undefined;
  /**
   * Only for a put with `If-None-Match: *` in a strong bucket: while the key has a value, wait in its queue until the
   * timeout. A client that has left by its turn is skipped.
   */
  readonly wait?:
    | {
        readonly hasLeft: () => boolean;
        /** Called after each wait. @throws KvError if the client may no longer write the key */
        readonly checkAccess?: () => void;
      }
    | undefined;
  /** Only with a condition: the TTL is an exclusive lease (docs/design/012-leases.md). `wait` implies it. */
  readonly lease?: boolean | undefined;
  /** 2 or more: an earlier attempt of this write may have reached a node. */
  readonly attempt: number;
  /** The client had not sent this attempt yet at this instant of the node's clock. undefined: it sends it just now. */
  readonly sentAfter?: Instant | undefined;
  readonly arrival?: RequestArrival | undefined;
  /** As in {@link ReadRequest}. The write supersedes what the session has seen of the key. */
  readonly session?: string | undefined;
}

/** How a request reached this node. */
export interface RequestArrival {
  readonly receivedAt: Instant;
  /** Its client has closed the connection, or it may have waited in a socket while this process was paused. */
  readonly showsDelay: boolean;
  /** It was held up in this node, and its client has closed the connection. A write must not start any more. */
  readonly isAbandoned?: boolean;
  /** Waits until `isAbandoned` is up to date. @returns undefined unless the request was held up */
  awaitClose?(): Promise<void> | undefined;
  /** Why its client may no longer make it, because the users changed while it waited. */
  denial?(): KvError | undefined;
}

export type SentRequest = Pick<WriteRequest, "arrival" | "bucket" | "sentAfter">;

/** The limits on a value that the client has yet to send. */
export interface ValueLimits {
  readonly bytesMax: number;
  /** What is left of the client's timeout. A large value may have to wait before it is read. */
  readonly timeoutMs: number | undefined;
  /** The outcome to report if the value is rejected. */
  readonly refused: Outcome;
}

export interface QuorumFacts {
  readonly needed: number;
  readonly acked: number;
  /** The layout epoch in which the responses were counted. */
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
  /** Siblings buckets only: the causal context token that covers everything in this result. */
  readonly context: string | undefined;
  /** The session's new token, if the request belongs to a session. */
  readonly session?: string | undefined;
  readonly quorum: QuorumFacts;
  /** What the result was taken from, which also lists the key's latest writes. A listing omits it. */
  readonly record?: KvRecord | undefined;
}

/** Of the {@link WriteEffects}, `isReplay` is reported in every mode, `expiresAt` also in `lww`, and the others in `strong`. */
export interface WriteResult extends WriteEffects {
  /** Identifies the version that was written, by this attempt or by an earlier one that is already known. */
  readonly version: VersionIdentity;
  /**
   * Siblings buckets only: the causal context of what the client has now seen. It includes this write if a causal
   * context can express that.
   */
  readonly context: string | undefined;
  /** Strong buckets only: the version's timestamp, which is higher for each later version of the key. */
  readonly fencingToken?: number | undefined;
  /**
   * For a write that may wait: its TTL began no earlier than this long after the request's arrival. Absent if an earlier
   * attempt was applied.
   */
  readonly waitedMs?: number | undefined;
  readonly session?: string | undefined;
  readonly quorum: QuorumFacts;
}

export interface ListRequest extends Traced, KeySelection {
  readonly bucket: BucketName;
  /** From an earlier page of the same bucket, prefix, delimiter and direction; undefined: the first page. */
  readonly cursor: string | undefined;
  /** Keys that contain it after the prefix are listed as folders. Not together with `segment`. */
  readonly delimiter?: Uint8Array | undefined;
  readonly segment?: ListShard | undefined;
  /** The maximum number of keys and folders in one page, up to {@link LIST_LIMIT_MAX}. */
  readonly limit: number;
  /** R. Defaults to the bucket's. */
  readonly r: QuorumChoice | undefined;
  readonly timeoutMs: number | undefined;
  /**
   * As in {@link ReadRequest}: the list includes what the client has written. The session does not remember
   * what a list shows.
   */
  readonly session?: string | undefined;
  /** Whether to return each key's value, read as {@link Operations.read} would. */
  readonly withValues?: boolean | undefined;
  /** Whether to return the size, type and expiry of each value. Not together with `withValues`. */
  readonly withMetadata?: boolean | undefined;
  /** For the first page of a whole bucket: end it at the lowest possible key, with a cursor to the rest. */
  readonly onlyCursor?: boolean | undefined;
  /**
   * Returns `count` instead of keys, for up to about 100 times `limit` of them. Not together with `delimiter`,
   * `withValues` or `withMetadata`.
   */
  readonly countsOnly?: boolean | undefined;
  /** Whether the client has closed its connection, so that a count should end early. */
  readonly hasLeft?: (() => boolean) | undefined;
}

export const LIST_LIMIT_MAX = 1_000;

export interface ListResult {
  /** In the requested order. Fewer keys than `limit` do not mean that the listing has ended: only a missing cursor does. */
  readonly keys: readonly Key[];
  /** With `countsOnly`: the number of keys that this page covers. */
  readonly count?: number | undefined;
  /** With a delimiter: the folders that have a selected key, in the requested order. Each ends with the delimiter. */
  readonly folders?: readonly Uint8Array[] | undefined;
  /** The values in key order, if requested. Keys without a value are omitted. */
  readonly values?: readonly ReadResult[] | undefined;
  /** In key order, if requested. */
  readonly metadata?: readonly ListedMetadata[] | undefined;
  /** The cursor for the next page; undefined if this is the last one. */
  readonly cursor: string | undefined;
  readonly session?: string | undefined;
  readonly quorum: QuorumFacts;
  /** What the page has cost, in records scanned by one replica of each partition. */
  readonly work?: number | undefined;
}

export interface ChangesRequest extends Traced {
  readonly bucket: BucketName;
  /** The key prefix; empty for all keys of the bucket. */
  readonly prefix: Uint8Array;
  /**
   * The cursor of an earlier response for the same bucket and prefix, from any node. `now` starts with the next change.
   * undefined starts with an initial snapshot of all keys.
   */
  readonly since: string | undefined;
  /** The maximum number of changes in one response, up to {@link LIST_LIMIT_MAX}. */
  readonly limit: number;
  /** How long to wait if there is no change yet; 0 returns immediately. */
  readonly waitMs: number;
  readonly timeoutMs: number | undefined;
  readonly withValues: boolean;
  /** While some partitions have no quorum, the changes of the others are better than an error. */
  readonly acceptsPartial?: boolean;
  /** Whether the client has closed its connection, so that it should wait neither for a change nor in a queue. */
  readonly hasLeft?: () => boolean;
}

/**
 * The state of a key after a change. `version` and `siblings` are as in {@link ReadResult}, except that the values are
 * empty unless they were requested.
 */
export interface Change extends Pick<ReadResult, "version" | "expired" | "siblings"> {
  readonly key: Key;
}

export interface ChangesResult {
  /** Each key appears once. More changes may follow even if there are fewer than `limit`, or none. */
  readonly changes: readonly Change[];
  readonly cursor: string;
  /**
   * Only for a request without `since`: the cursor before these changes. A subscriber that has applied some of them
   * resumes from it, because a second request without `since` would leave out the keys deleted in between.
   */
  readonly startCursor?: string | undefined;
  /** Nothing else had changed when the request began. */
  readonly isCurrent: boolean;
  /**
   * Set if the page lacks the changes of partitions whose replicas are unavailable. It is then not current, and later
   * pages have them. `isAtEnd`: no other change is left.
   */
  readonly partial?: { readonly isAtEnd: boolean } | undefined;
}

/** One operation of a batch. Only the batch as a whole has a timeout. */
export type BatchItem =
  | ({ readonly kind: "read" } & Omit<ReadRequest, "timeoutMs">)
  | ({ readonly kind: "write" } & Omit<WriteRequest, keyof Queued>);

/** Its timeout is for all items together. */
export interface BatchRequest extends Queued {
  readonly items: readonly BatchItem[];
  /** With false, the items of one key run concurrently too. */
  readonly ordered?: boolean | undefined;
}

export type BatchResult =
  | { readonly kind: "read"; readonly result: ReadResult }
  | { readonly kind: "write"; readonly result: WriteResult }
  | { readonly kind: "failed"; readonly error: KvError };

export interface KeyAddress {
  readonly bucket: BucketName;
  readonly key: Key;
}

/** What a transaction does to one key of a `strong` bucket: a check, a write, or both. */
export interface TransactionOperation extends KeyAddress {
  readonly condition?: Condition | undefined;
  readonly write?: TransactionWrite | undefined;
}

/** As in {@link WriteRequest}. A TTL is never an exclusive lease, and that of an increment applies to a new counter. */
export type TransactionWrite =
  | {
      readonly kind: "put";
      readonly content: Content;
      readonly ttlSeconds?: number | undefined;
      readonly keepTtl?: boolean | undefined;
      readonly isPermanent?: boolean | undefined;
    }
  | { readonly kind: "delete" }
  | (Pick<Increment, "delta" | "kind" | "max" | "min"> & {
      readonly ttlSeconds?: number | undefined;
    });

export interface TransactionRequest
  extends
    Traced,
    Pick<WriteRequest, "arrival" | "attempt" | "sentAfter" | "timeoutMs" | "writeId"> {
  /** One for each key. */
  readonly operations: readonly TransactionOperation[];
}

export interface TransactionResult {
  readonly writeId: WriteId;
  /** Every written key gets this version, and so the same ETag. undefined if the transaction has only checks. */
  readonly version: VersionIdentity | undefined;
  /** An earlier request with this write id has committed it. */
  readonly isRepeated: boolean;
}

export interface AtomicReadRequest extends Traced {
  /** Distinct keys of `strong` buckets. */
  readonly keys: readonly KeyAddress[];
  readonly timeoutMs: number | undefined;
}

/** Where a key is stored. A node computes this without contacting any other. */
export interface Placement {
  readonly partition: number;
  readonly epoch: Epoch;
  readonly properties: BucketProperties;
  /** Its N replicas, in order. */
  readonly preferenceList: readonly Member[];
}

export interface ExplainRequest extends Traced, KeyAddress {
  readonly timeoutMs: number | undefined;
}

export interface ExplainResult extends Explanation {
  /** The coordinator's clock when all replicas had responded. */
  readonly clock: HlcTimestamp;
}

/**
 * The operations that front ends such as the HTTP API call on a node. An absent key is a result, not an error. Every
 * failure is a KvError with an accurate outcome. A node at its limit rejects an operation before any work begins
 * (`overloaded`).
 */
export interface Operations {
  /**
   * Call this just before an operator's change of a bucket or its mirror.
   * @throws KvError `bucket-exists` if the request may have been meant for an earlier bucket of that name
   */
  checkNotDelayed(request: SentRequest): Promise<void>;
  read(request: ReadRequest): Promise<ReadResult>;
  /**
   * Reads until `isChanged` accepts the result, or the request times out.
   * @returns the last result, accepted or not.
   */
  watch(request: ReadRequest, isChanged: (found: ReadResult) => boolean): Promise<ReadResult>;
  write(request: WriteRequest): Promise<WriteResult>;
  /**
   * Checks a put before its value is read, so that the client does not upload a value that would be rejected anyway.
   * It reserves nothing, and `write` repeats the checks.
   *
   * @returns a promise only if the node must first wait for a newer cluster configuration
   */
  checkPut(request: Omit<WriteRequest, "content">): ValueLimits | Promise<ValueLimits>;
  /**
   * One page of a bucket's live keys. R replicas confirm the page, and that no key lies between it and the next page.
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
   * Applies all writes if all checks hold, and otherwise none, at one moment and at most once per write id.
   *
   * @throws KvError `condition-unmet`, `counter-limit`, `counter-overflow` or `not-a-counter` with the `index` of the
   * operation, and then no attempt with this write id has committed; otherwise as a write does
   */
  transact(request: TransactionRequest): Promise<TransactionResult>;
  /** What the keys held at one moment during the call, in their order. @throws KvError `batch-too-large`, or as a read */
  readAtomically(request: AtomicReadRequest): Promise<readonly ReadResult[]>;
  /**
   * Waits until this node has the newest cluster configuration that it knows of. Reads and writes do this
   * automatically.
   * @returns undefined when there is nothing to wait for.
   * @throws KvError `starting-or-draining` with this outcome if it does not arrive within the request's timeout
   */
  caughtUp(outcome: Outcome, timeoutMs?: number): Promise<void> | undefined;
  locate(bucket: BucketName, key: Key): Placement;
  /** What each replica currently stores. This uses no quorum, and therefore gives no consistency guarantee. */
  explain(request: ExplainRequest): Promise<ExplainResult>;
}
