import type { Output } from "./output/output.ts";

/** Wraps a command's action for commander: passes it the output, and makes its result the exit code. */
export type ActionWrapper = <A extends unknown[]>(
  action: (output: Output, ...args: A) => Promise<number>,
) => (...args: A) => Promise<void>;
