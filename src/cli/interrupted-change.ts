import { hasErrno } from "../node/io/files/has-errno.ts";
import { Interrupted } from "./exit-code.ts";

/** For an interruption after the cluster has accepted a plan. */
export const PLAN_CONTINUES =
  "The change continues in the cluster. `kv plan show` shows its progress, and `kv plan cancel` cancels it.";

/**
 * Awaits the response to a change of buckets or members. Ctrl-C ends only the wait, so the error says that.
 *
 * @param check the command that shows whether the change was made
 */
export async function sentChange<T>(response: Promise<T>, check: string): Promise<T> {
  try {
    return await response;
  } catch (error) {
    throw withConsequence(
      error,
      `If the cluster has received the change, it continues. \`${check}\` shows whether it was made.`,
    );
  }
}

/** Adds the consequence to an interruption. Any other error is returned unchanged. */
export function withConsequence(error: unknown, consequence: string): unknown {
  // An aborted timer wraps the signal's reason.
  const reason = error instanceof Error && hasErrno(error, "ABORT_ERR") ? error.cause : error;
  return reason instanceof Interrupted ? new Interrupted(reason.message, { consequence }) : error;
}
