import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../core/errors.ts";
import type { MirrorStatus } from "../../core/mirror/status.ts";
import { CliError, EXIT, isTransient } from "../exit-code.ts";
import { withConsequence } from "../interrupted-change.ts";
import type { Output } from "../output/output.ts";
import type { Shell } from "../shell.ts";
import type { MirrorClient } from "./mirror-client.ts";

const POLL_INTERVAL_MS = 250;
const PROGRESS_EVERY_MS = 5_000;
const WAIT_MS_MAX = 60_000;
const COPY_MS_MAX = 24 * 3_600_000;
const COPY_CONTINUES = "The copy continues in the background; `kv mirror ls` shows its state.";

/** What a command needs to work on one mirror. */
export interface MirrorContext {
  readonly bucket: string;
  readonly client: MirrorClient;
  readonly output: Output;
  readonly shell: Shell;
  /** `--timeout`, if it is on the command line. */
  readonly waitMs: number | undefined;
}

interface Goal {
  /** Completes "waiting for". */
  readonly what: string;
  /** @param requestedAt on the clock of `performance.now()` */
  readonly isReached: (status: MirrorStatus, requestedAt: number) => boolean;
  readonly advice?: string;
}

/** Polls the status, also across transient failures, and prints the progress. */
export async function waitFor(
  { bucket, client, output, shell, waitMs = WAIT_MS_MAX }: MirrorContext,
  { what, isReached, advice }: Goal,
): Promise<MirrorStatus> {
  const deadline = performance.now() + waitMs;
  let noted = { progress: "", at: -Infinity };
  for (;;) {
    const at = performance.now();
    let progress: string;
    try {
      const status = await client.status(bucket);
      if (isReached(status, at)) return status;
      progress = status.problem ?? `${status.state}, records received: ${status.receivedRecords}`;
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

export async function waitForCopy(
  context: MirrorContext,
  started: MirrorStatus,
): Promise<MirrorStatus> {
  const isReached = (status: MirrorStatus): boolean =>
    status.revision >= started.revision && !isCopying(status);
  const status = await waitFor(
    { ...context, waitMs: context.waitMs ?? COPY_MS_MAX },
    { what: "the copy", isReached, advice: COPY_CONTINUES },
  ).catch((error: unknown) => {
    throw withConsequence(error, COPY_CONTINUES);
  });
  checkActive(status, "the copy cannot continue");
  return status;
}

export function checkActive({ state, problem }: MirrorStatus, consequence: string): void {
  if (state === "active") return;
  const cause = problem === null ? "" : `: ${problem}`;
  throw new CliError(EXIT.conflict, `${consequence}, because the mirror is ${state}${cause}`);
}
