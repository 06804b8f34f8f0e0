import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../core/errors.ts";
import { SOURCE_IS_TAKEN } from "../../core/mirror/obstacles.ts";
import type { MirrorStatus } from "../../core/mirror/status.ts";
import { CliError, EXIT, isTransient } from "../exit-code.ts";
import { withConsequence } from "../interrupted-change.ts";
import { namesByText, type MirrorContext } from "./context.ts";

const POLL_INTERVAL_MS = 250;
const PROGRESS_EVERY_MS = 5_000;
const WAIT_MS_MAX = 60_000;
const COPY_MS_MAX = 24 * 3_600_000;
/** A source notices within this time that a new cluster has taken the address of its lost peer. */
const ACCEPT_MS_MAX = 15_000;
const COPY_CONTINUES = "The copy continues in the background; `kv mirror ls` shows its state.";

interface Goal {
  /** Completes "waiting for". */
  readonly what: string;
  /** @param requestedAt on the clock of `performance.now()` */
  readonly isReached: (status: MirrorStatus, requestedAt: number) => boolean;
  readonly advice?: string;
}

/** Polls the statuses until every bucket has reached the goal, also across transient failures, and prints the progress. */
export async function waitFor(
  { buckets, client, output, shell, waitMs = WAIT_MS_MAX }: MirrorContext,
  { what, isReached, advice }: Goal,
): Promise<readonly MirrorStatus[]> {
  const deadline = performance.now() + waitMs;
  let noted = { progress: "", at: -Infinity };
  for (;;) {
    const at = performance.now();
    let progress: string;
    try {
      const statuses = await client.statuses(buckets);
      const pending = statuses.filter((status) => !isReached(status, at));
      const shown = pending.find(({ problem }) => problem !== null) ?? pending[0];
      if (shown === undefined) return statuses;
      progress = shown.problem ?? `${shown.state}, records received: ${shown.receivedRecords}`;
      if (buckets.length > 1)
        progress = `${pending.length} of ${buckets.length} buckets are left; ${shown.bucket}: ${progress}`;
    } catch (error) {
      if (!isTransient(error)) throw error;
      progress = messageOf(error);
    }
    if (performance.now() + POLL_INTERVAL_MS > deadline)
      throw new CliError(EXIT.unknown, `timed out waiting for ${what}: ${progress}`, advice);
    if (progress !== noted.progress && at >= noted.at + PROGRESS_EVERY_MS) {
      await output.note(`waiting for ${what}: ${progress}`);
      noted = { progress, at };
    }
    await sleep(POLL_INTERVAL_MS, undefined, { signal: shell.signal });
  }
}

export function isCopying({ state }: MirrorStatus): boolean {
  return state === "joining" || state === "clearing" || state === "copying";
}

/** Whether the status is not from a node that has yet to learn of the change that returned `changed`. */
export function isAfter(status: MirrorStatus, changed: readonly MirrorStatus[]): boolean {
  return changed.every(
    ({ bucket, revision }) => bucket !== status.bucket || revision <= status.revision,
  );
}

export async function waitForCopy(
  context: MirrorContext,
  started: readonly MirrorStatus[],
): Promise<readonly MirrorStatus[]> {
  const acceptedBy = performance.now() + ACCEPT_MS_MAX;
  const isReached = (status: MirrorStatus, at: number): boolean => {
    const isIgnored = at > acceptedBy && status.problem?.startsWith(SOURCE_IS_TAKEN) === true;
    return isAfter(status, started) && (!isCopying(status) || isIgnored);
  };
  const statuses = await waitFor(
    { ...context, waitMs: context.waitMs ?? COPY_MS_MAX },
    { what: "the copy", isReached, advice: COPY_CONTINUES },
  ).catch((error: unknown) => {
    throw withConsequence(error, COPY_CONTINUES);
  });
  const stopped = statuses.filter(({ state }) => state !== "active");
  if (stopped.length > 1) {
    const causes = namesByText(stopped.map((each) => [each.bucket, each.problem ?? each.state]));
    throw new CliError(EXIT.conflict, `the copy cannot continue. ${causes.join(". ")}`);
  }
  for (const status of stopped) checkActive(status, "the copy cannot continue");
  return statuses;
}

export function checkActive({ bucket, state, problem }: MirrorStatus, consequence: string): void {
  if (state === "active") return;
  const cause = problem === null ? "" : `: ${problem}`;
  throw new CliError(
    EXIT.conflict,
    `${consequence}, because the mirror of '${bucket}' is ${state}${cause}`,
  );
}
