import type { BlindWrites } from "../core/buckets/bucket.ts";
import type { CollectionOperation } from "./collection-operation.ts";
import type { ConfigHistory } from "./config-history.ts";

/** One of the siblings that a get was shown, or that a replica holds. */
export interface SeenSibling {
  readonly version: string;
  /** Names one minted version of the key: a write of several attempts may have several. */
  readonly dot: string;
  readonly stamp: number;
  readonly expiresAt: number | undefined;
  readonly expired: boolean;
}

/** The further facts about an operation in a bucket that keeps siblings. */
export interface Causality {
  readonly blindWrites: BlindWrites;
  readonly siblingsMax: number;
  /** Of a write: the context that it sent; undefined if it was blind. */
  readonly sent: string | undefined;
  /** The context in the answer. For one key, equal texts are equal contexts. */
  readonly context: string | undefined;
  /** Of a get: the siblings that it was shown, in place of a single `version`. */
  readonly siblings: readonly SeenSibling[];
}

/** What readers find at a key of a strong bucket, as an ETag names it. */
export interface Present {
  /** Identity of the write; undefined if the key was never written or is deleted, or if its version has expired. */
  readonly version: string | undefined;
  readonly stamp: number | undefined;
}

/** One client operation, as its client saw it. Times are instants of ONE clock, any unit. */
export interface Operation {
  readonly client: number;
  readonly key: string;
  readonly kind: "put" | "delete" | "get";
  readonly call: number;
  /** When the answer came; undefined: none came. */
  readonly end: number | undefined;
  /**
   * ok: acknowledged, or answered. not-applied: proven without effect. unknown: may take effect at
   * any time after the call, or never.
   */
  readonly outcome: "ok" | "not-applied" | "unknown";
  /**
   * Of a put or delete: the identity of the write (its write id and its content), which all its
   * attempts share. Of a get that was answered: the identity of the write that it read, even if that
   * is a tombstone; undefined if no write was known. A write of several attempts may become several
   * versions, so only identity and stamp together identify a version.
   */
  readonly version: string | undefined;
  /** The version's stamp if the API told it, even if in an error. */
  readonly stamp: number | undefined;
  /** When the version expires, on the clock of `call`, if that is known. */
  readonly expiresAt: number | undefined;
  /** Of a put: it came with a time to live, whether or not `expiresAt` is known. */
  readonly expires?: boolean | undefined;
  /** Of a get: the version was there and counted as absent, because it had expired. */
  readonly expired: boolean;
  /**
   * The sizes that held for this request: its own R if it is a get, its own W if it is a write, and
   * the bucket's for the other.
   */
  readonly n: number;
  readonly r: number;
  readonly w: number;
  readonly durability: "sync" | "async";
  /** The mode of its bucket; undefined: not told. One that keeps siblings is told by `causality`. */
  readonly mode?: "lww" | "strong" | undefined;
  /** It carried the session token of the answer before it. */
  readonly inSession?: boolean | undefined;
  /** Only in a bucket that keeps siblings. */
  readonly causality?: Causality | undefined;
  /** Of a conditional write, which only strong buckets take: it takes place if the key holds this. */
  readonly condition?: Present | undefined;
  /**
   * Of a conditional write that was told that its condition was not met: what the key held instead. If
   * the outcome is `unknown`, an earlier attempt may still take effect.
   */
  readonly found?: Present | undefined;
  /** The node that was asked; undefined: not known, as behind a proxy. */
  readonly node?: string | undefined;
  /** Code of the error that the client was told, or met. */
  readonly error?: string | undefined;
}

/** What one replica holds of one key. */
export interface ReplicaRecord {
  readonly version: string;
  readonly stamp: number;
  readonly tombstone: boolean;
  /** A digest over all bytes of the record. */
  readonly digest: string;
  /** In a bucket that keeps siblings these count, and `version` only names the record. */
  readonly siblings?: readonly SeenSibling[] | undefined;
}

/** All that one node holds in the end, by key. */
export interface ReplicaState {
  readonly node: string;
  readonly records: ReadonlyMap<string, ReplicaRecord>;
}

/** What a run leaves behind, and all that a checker may look at. */
export interface History {
  readonly operations: readonly Operation[];
  /** Dumped after the faults had stopped and every key had been read at R = N through every node. */
  readonly replicas: readonly ReplicaState[];
  /** N in the end, if it has changed; undefined: as the operations say. */
  readonly n?: number | undefined;
  /**
   * A get that found an expired version names it, so one that names no version found nothing. Over
   * HTTP gets do not name it.
   */
  readonly tellsExpired?: boolean | undefined;
  /** Operations on sets and counters, which clients keep in one or many keys. */
  readonly collections?: readonly CollectionOperation[] | undefined;
  /** undefined: nobody watched the cluster document. */
  readonly documents?: ConfigHistory | undefined;
}

/** What any client did. */
export type AnyOperation = Operation | CollectionOperation;

export function isOfCollection(operation: AnyOperation): operation is CollectionOperation {
  return operation.kind === "add" || operation.kind === "read";
}

/** `unknown` is not a pass: the checker could not decide. */
export type Verdict = "true" | "false" | "unknown";

/** One broken promise, with no more of the history than proves it. */
export interface Violation {
  readonly key: string;
  readonly sentence: string;
  readonly operations: readonly AnyOperation[];
}

export interface Finding {
  readonly checker: string;
  readonly verdict: Verdict;
  /** Empty unless the verdict is `false`; at most the first few. */
  readonly violations: readonly Violation[];
  /** How many cases were checked: with none, `true` says nothing. */
  readonly examined: number;
  /** What else a reader of the finding should know: counts, latencies. */
  readonly note?: string | undefined;
}

/** A checker is total: it returns for any history. It is pure: the same history gives the same finding. */
export type Checker = (history: History) => Finding;
