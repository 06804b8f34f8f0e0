import type { ReadVersion, Write } from "../checker/transaction.ts";

export type Seen = ReadVersion | "absent";

export interface PlannedStep {
  readonly key: string;
  /** What the key must still hold. Only a put or a mere check may expect absence. */
  readonly expect?: Seen | undefined;
  readonly write?: Write | undefined;
}

export interface Committed {
  readonly timestamp: number | undefined;
  /** Of a single-key increment. */
  readonly result?: number;
}

/** The requests of the transaction workloads. A rejection throws `OperationError` with `failedIndex`. */
export interface Transactional {
  get(key: string): Promise<Seen>;
  getAtomically(keys: readonly string[]): Promise<readonly Seen[]>;
  /** An ordinary write of one key. An increment has no bounds. */
  write(step: PlannedStep & { readonly write: Write }, writeId: string): Promise<Committed>;
  commit(
    steps: readonly PlannedStep[],
    attempt: { readonly writeId: string; readonly isRetry: boolean },
  ): Promise<Committed>;
}
