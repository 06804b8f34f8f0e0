/** The JSON report that a campaign's worker process writes for its parent. */
export interface ChunkReport {
  readonly from: number;
  /** The number of seeds that ran to their end. */
  readonly done: number;
  readonly operations: number;
  readonly counts: Readonly<Record<string, number>>;
  readonly failures: readonly ReportedFailure[];
}

export interface ReportedFailure {
  readonly seed: string;
  /** A human-readable description of the failure. */
  readonly explanation: string;
  /** The smallest scenario found that fails in the same way; undefined: it was not shrunk. */
  readonly shrunk: unknown;
}
