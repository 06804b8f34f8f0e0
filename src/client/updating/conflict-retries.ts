import { hasCode, KvError } from "../../core/errors.ts";
import type { ClientModules } from "../options.ts";
import type { SharedStart } from "../sending/call.ts";
import type { ContentionBackoff } from "./contention-backoff.ts";

/** High, so that the timeout normally ends the rounds first. */
export const ROUNDS_MAX = 100;
/**
 * No round begins in this last share of the timeout, and after two conflicts no write is sent in it. The deadline could
 * cut it short, and turn a loser's `not-applied` into `unknown`. One conflict is no crowd, and the function may be slow.
 */
export const WRITE_SHARE = 0.2;

/** The deadline that all calls of all rounds share. It starts with the first request. */
export interface Deadline {
  readonly sharedStart: SharedStart;
  /** The time that is left to read and to compute the write. */
  readonly leftMs: () => number;
}

interface Rounds {
  readonly what: "update" | "transaction";
  readonly timeoutMs: number;
  readonly roundsMax?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** What a round that was lost before this call has used of the limits. */
  readonly spent?: { readonly rounds: number; readonly ms: number; readonly lostMs: number };
}

export function newDeadline(timeoutMs: number, now: () => number, spentMs?: number): Deadline {
  const sharedStart = { begunAt: spentMs === undefined ? undefined : now() - spentMs };
  return { sharedStart, leftMs: () => (sharedStart.begunAt ?? now()) + timeoutMs - now() };
}

/**
 * Runs rounds of reading and writing until one succeeds. It starts another only if the write was rejected because of a
 * concurrent write: only then can another round not apply the change twice.
 */
export async function retryConflicts<T>(
  runRound: (deadline: Deadline) => Promise<T>,
  { what, timeoutMs, roundsMax = ROUNDS_MAX, signal, spent }: Rounds,
  { now, sleep, backoff }: ClientModules & { readonly backoff: ContentionBackoff },
): Promise<T> {
  const deadline = newDeadline(timeoutMs, now, spent?.ms);
  const { sharedStart } = deadline;
  let lostAt = spent === undefined ? -Infinity : now();
  let lostMs = spent?.lostMs ?? 0;
  const leftMs = () => deadline.leftMs() - (lostAt === -Infinity ? 0 : timeoutMs * WRITE_SHARE);
  for (let round = 1 + (spent?.rounds ?? 0); ; round++) {
    const begunAt = now();
    try {
      const result = await runRound(round <= 2 ? deadline : { sharedStart, leftMs });
      backoff.win(now());
      return result;
    } catch (error) {
      const isLost = isOvertaken(error);
      if (isLost && error.code === "condition-unmet") lostAt = now();
      // Timers may end a millisecond early.
      const isOutOfTime = leftMs() <= 1;
      if (isLost && !isOutOfTime && round < roundsMax) {
        const tookMs = now() - begunAt;
        lostMs = lostMs / 2 + tookMs;
        await sleep(backoff.lose({ tookMs, lostMs, leftMs: leftMs() }), signal);
        continue;
      }
      const wasBusy = isOutOfTime && isUnwritten(error) && now() - lostAt < timeoutMs / 2;
      if (hasCode(error, "condition-unmet") ? isLost : wasBusy) {
        throw contention(error as KvError, {
          what,
          rounds: round,
          ms: timeoutMs - deadline.leftMs(),
        });
      }
      throw error;
    }
  }
}

/** Reports `contention` instead of `condition-unmet`, because the caller did not set a condition. */
export function contention(
  cause: KvError,
  { what, rounds, ms }: Pick<Rounds, "what"> & { readonly rounds: number; readonly ms: number },
): KvError {
  const detail = `the ${what} conflicted with other writers for ${rounds} rounds in ${Math.round(ms)} ms; retry, or raise timeoutMs or roundsMax`;
  return new KvError("contention", detail, cause.data, { cause });
}

/** Another write came after the read, or the read's context was signed with a secret that has since been rotated. */
export function isOvertaken(error: unknown): error is KvError {
  return (
    isUnwritten(error) && hasCode(error, "condition-unmet", "too-many-siblings", "context-invalid")
  );
}

function isUnwritten(error: unknown): error is KvError {
  return error instanceof KvError && error.outcome === "not-applied";
}
