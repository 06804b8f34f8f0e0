/**
 * One operation on a set or a counter, as its client saw it. It may stand for requests to many keys, or for
 * many read-modify-write rounds. Times and outcomes mean the same as in `Operation`.
 */
interface Common {
  readonly client: number;
  /** Name of the set or counter. */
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
}

/** `value` is undefined if the read got no response. */
export interface CollectionRead extends Common {
  readonly kind: "read";
  readonly value: readonly string[] | number | undefined;
}

export type CollectionOperation = Addition | CollectionRead;
