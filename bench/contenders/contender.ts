/** The running servers of a system under test. */
export interface Contender {
  /** Their descendants are counted too. */
  readonly pids: readonly number[];
  stop(): Promise<void>;
}
