import type { BatchItem, BatchResult } from "../../ports/operations.ts";
import type { Deadline } from "../rounds/deadline.ts";
import type { Indexed } from "./plan.ts";

/** An admitted group, as its rounds see it. They call either `settle` or `drop` for each key, unless they throw. */
export interface GroupRun {
  readonly deadline: Deadline;
  settle(key: Indexed, result: BatchResult): void;
  /**
   * Starts the item as a single operation. A write must not have been sent with a timestamp.
   *
   * @param size for a read, whether a replica has shown that its value is small
   */
  drop(key: Indexed<BatchItem>, size?: "small" | "unknown"): void;
}
