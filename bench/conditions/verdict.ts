export interface Result {
  readonly successes: number;
  /** By HTTP status or error code. */
  readonly failures: ReadonlyMap<string, number>;
  /** Successful calls. */
  readonly perSecond: number;
  readonly p99Ms: number;
}

/** Two runs of one build differ by this much: a share of the calls, plus a share of the failures that a stall forces. */
export const NOISE = { ofCalls: 0.002, ofFailures: 0.25 };

/** Whether a build fails a larger share of its calls than the best of all, beyond the noise. */
export function isWorse(result: Result, all: readonly Result[]): boolean {
  const best = Math.min(...all.map(failedShare));
  return failedShare(result) > best * (1 + NOISE.ofFailures) + NOISE.ofCalls;
}

export function failedCalls({ failures }: Result): number {
  return [...failures.values()].reduce((sum, count) => sum + count, 0);
}

function failedShare(result: Result): number {
  const failed = failedCalls(result);
  return result.successes === 0 ? 1 : failed / (failed + result.successes);
}
