import type { Finding } from "../../../src/test-bench/checker/history.ts";

/**
 * A scripted scenario in virtual time, for cases that random search is unlikely to find: specific
 * messages are late, or a crash comes at a specific moment. It must pass every checker on the
 * unmodified build, and catch each mutant that it names.
 */
export interface Schedule {
  readonly name: string;
  /** Mutants of `test/support/mutants/table.ts`. */
  readonly catches: readonly string[];
  readonly run: () => Promise<readonly Finding[]>;
}
