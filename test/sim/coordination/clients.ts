import type { Finding, History } from "../../../src/test-bench/checker/history.ts";
import type { RequestedChange } from "../../../src/test-bench/checker/config-history.ts";
import type { Attempt, Caller } from "./requests.ts";

/** What the clients of a counter, lock or transaction workload do. */
export interface Clients {
  readonly keys: readonly string[];
  readonly attempts: readonly Attempt[];
  readonly history: Pick<History, "counters" | "locks">;
  readonly requestedChanges?: readonly RequestedChange[];
  /** Runs before the first burst. */
  begin?(): Promise<void>;
  step(caller: Caller): Promise<void>;
  /** Deletes values that would otherwise stay until the next burst, so that there is something to collect. */
  endBurst?(caller: Caller): Promise<void>;
  /** After recovery, and before any key is finished. */
  end?(caller: Caller): Promise<void>;
  /** After recovery: checks the key one last time, and leaves it without a value. @returns whether that succeeded. */
  finish(caller: Caller, key: string): Promise<boolean>;
  /** Runs the checkers, and counts the states of interest. */
  findings(): readonly Finding<unknown>[];
}
