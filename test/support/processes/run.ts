import { spawnSync } from "node:child_process";

/** Runs a program to completion. @returns its output. @throws with its error output if it fails. */
export function run(program: string, ...args: readonly string[]): string {
  const { status, stdout, stderr, error } = spawnSync(program, args, { encoding: "utf8" });
  if (status === 0) return stdout;
  throw new Error(`${program} ${args.join(" ")}: ${error?.message ?? stderr.trim()}`);
}

/**
 * Runs a cleanup step, which may fail if there is nothing to clean. @returns whether it succeeded.
 */
export function attempt(step: () => unknown): boolean {
  try {
    step();
    return true;
  } catch {
    return false;
  }
}
