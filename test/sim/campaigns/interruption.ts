import { constants } from "node:os";
import process from "node:process";

/**
 * Runs `work` with a signal that SIGINT and SIGTERM abort. If one did, the process exits with the
 * shell's code for it as soon as `work` has reported what it had.
 */
export async function interruptibly<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const interruption = new AbortController();
  let exitCode: number | undefined;
  for (const name of ["SIGINT", "SIGTERM"] as const) {
    // Not `once`: npm and a campaign's parent repeat a signal that the terminal has already sent.
    process.on(name, () => {
      exitCode ??= 128 + constants.signals[name];
      interruption.abort();
    });
  }
  const result = await work(interruption.signal);
  if (exitCode !== undefined) process.exit(exitCode);
  return result;
}

/** @returns undefined as soon as the signal aborts. `work` is then abandoned, not stopped. */
export function unlessAborted<T>(
  signal: AbortSignal,
  work: () => Promise<T>,
): Promise<T | undefined> {
  if (signal.aborted) return Promise.resolve(undefined);
  return new Promise((resolve, reject) => {
    const abandon = (): void => resolve(undefined);
    signal.addEventListener("abort", abandon);
    work()
      .finally(() => signal.removeEventListener("abort", abandon))
      .then(resolve, reject);
  });
}
