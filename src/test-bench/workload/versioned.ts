import type { SeenSibling } from "../checker/history.ts";
import type { BlindWrites, Mode } from "../../core/buckets/bucket.ts";

/** The settings of a Quorate bucket, which decide the guarantees that a history is held to. */
export interface BucketSettings {
  readonly mode: Mode;
  readonly n: number;
  readonly r: number;
  readonly w: number;
  /** Only for a bucket that keeps siblings. */
  readonly siblings?: { readonly blindWrites: BlindWrites; readonly siblingsMax: number };
}

/** What a response reported about a key. */
export interface Observed {
  /** The identity of the write, which may be a delete. */
  readonly version?: string | undefined;
  readonly timestamp?: number | undefined;
  /** Whether the key has exactly one value. */
  readonly hasValue?: boolean;
  readonly revision?: string | undefined;
  readonly context?: string | undefined;
  readonly siblings?: readonly SeenSibling[];
  /** For a write: how many attempts the client made. Default 1. */
  readonly attempts?: number;
}

export interface Request {
  readonly r: number;
  readonly timeoutMs: number;
}

export interface Write extends Request {
  /** Unique within the run. A put's value is derived from it. */
  readonly writeId: string;
  /** What the write follows: it supersedes nothing else, or takes place only if the key still holds that. */
  readonly after: Observed | undefined;
}

/** The requests of the register workloads. A write throws `OperationError` if its failure reveals something. */
export interface Registers {
  get(key: string, request: Request): Promise<Observed>;
  put(key: string, write: Write): Promise<Observed>;
}

/** What Quorate offers beyond a plain `Connection`: timestamps, deletes, causal contexts, siblings and a choice of R. */
export interface Versioned extends Registers {
  delete(key: string, write: Write): Promise<Observed>;
  /** The texts of all siblings. */
  texts(key: string, request: Request): Promise<readonly string[]>;
  /** Reads the siblings, and writes their merge with the context of that read. */
  update(key: string, merge: (texts: readonly string[]) => string, request: Request): Promise<void>;
  /** Sends the current state of a strong key to every replica. @returns whether that succeeded */
  converge(key: string, request: Request): Promise<boolean>;
}

export interface Failure {
  readonly code: string;
  readonly outcome: "not-applied" | "unknown";
  /** The timestamp that the write was assigned. */
  readonly timestamp?: number | undefined;
  /** The most attempts that the client can have made. Default 1. */
  readonly attempts?: number | undefined;
  /** What the key held instead of the version that the write required. */
  readonly found?: Observed | undefined;
  /** The step of a transaction whose check or bound failed. */
  readonly failedIndex?: number | undefined;
}

export class OperationError extends Error {
  readonly failure: Failure;

  constructor(message: string, failure: Failure) {
    super(message);
    this.failure = failure;
  }
}
