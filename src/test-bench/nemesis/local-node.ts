/** A node whose process and data directory belong to the test. */
export interface LocalNode {
  readonly id: string;
  readonly url: string;
  /** The data directory. */
  readonly data: string;
  readonly running: boolean;
  /** Whether the process may exit at any time, because its database is corrupt. */
  mayExit: boolean;
  /** Marks the exit of the current process as expected. */
  expectExit?(): void;
  /** Only after its process has exited. The variables apply to this start alone. */
  start(options?: { readonly env: Readonly<Record<string, string>> }): Promise<void> | void;
  /** Shuts the process down, if it runs. */
  stop(): Promise<unknown>;
  kill(): Promise<void>;
  pause(): void;
  resume(): void;
  /** Stops it, starts it, and waits until it is ready. */
  restart(): Promise<void>;
  /** Resolves when the most recently started process has exited. */
  ended(): Promise<{ readonly code: number | null }>;
  /** @throws if the process exits first, or the time is up */
  waitReady(timeoutMs?: number): Promise<void>;
  log(): string;
}
