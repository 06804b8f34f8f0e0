/**
 * One operation on a set, a counter or a lock, as its client saw it. It may stand for requests to many keys, or for
 * many read-modify-write rounds. Times and outcomes mean the same as in `Operation`.
 */
interface Common {
  readonly client: number;
  /** Name of the set, counter or lock. */
  readonly key: string;
  readonly call: number;
  readonly end: number | undefined;
  readonly outcome: "ok" | "not-applied" | "unknown";
  /** N, R and W, if all requests of the operation used the same. */
  readonly sizes?: CollectionSizes | undefined;
  readonly node?: string | undefined;
  readonly error?: string | undefined;
}

export interface CollectionSizes {
  readonly n: number;
  readonly r: number;
  readonly w: number;
}

/** Adds a unique element to a set, or an amount, which may be negative, to a counter. */
export interface Addition extends Common {
  readonly kind: "add";
  readonly value: string | number;
  /** For an acknowledged atomic increment: the new value that it returned. */
  readonly result?: number | undefined;
}

/** `value` is undefined if the read got no response. */
export interface CollectionRead extends Common {
  readonly kind: "read";
  readonly value: readonly string[] | number | undefined;
}

/** The error of an acquire that found the lock held. */
export const LOCK_HELD = "lock-held";
/** The error of a release that found its lease gone. */
export const LEASE_LOST = "lease-lost";
/** The expected error of a repeated release. */
export const NOT_HOLDER = "not-holder";

/** An acquire that finds the lock held is `not-applied`. */
export interface LockOperation extends Common {
  readonly kind: "acquire" | "release";
  /** The owner, which is unique to one acquire. */
  readonly value: string;
  /** The fencing token that an acquire returned, or that a release sent. */
  readonly token?: number | undefined;
  /** For an acquire: the length of the lease, in the unit of `call`. */
  readonly ttl?: number | undefined;
}

export type CollectionOperation = Addition | CollectionRead | LockOperation;

export function isOfLock(operation: { readonly kind: string }): operation is LockOperation {
  return operation.kind === "acquire" || operation.kind === "release";
}
