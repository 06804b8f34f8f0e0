import { isStillHeld } from "../../core/version/strong/condition.ts";
import type { WriteCall } from "../calls/write-call.ts";
import type { WriteResult } from "../responses/results.ts";
import type { CallRunner, ReadBody } from "../sending/call-runner.ts";

/** How long one request waits. It also limits how long a node that hangs delays its waiters. */
const WAIT_MS_MAX = 10_000;
/** A node ends its wait early enough for a last attempt to write, so a request asks for this much more. */
const LAST_WRITE_MS = 250;
/** How long the last response may take after the wait has ended. */
const RESPONSE_MS = 1_000;

/**
 * Repeats a put with `wait` until it succeeds or its timeout ends. All requests have the same write id, which keeps the
 * caller's place in the key's wait queue.
 */
export async function waitingPut(
  call: WriteCall,
  readBody: ReadBody | undefined,
  { now, runner }: { readonly now: () => number; readonly runner: CallRunner },
): Promise<WriteResult> {
  const body = readBody ? await runner.bodyOf(call, readBody) : call.body;
  const calledAt = now();
  const leftMs = (): number => calledAt + call.timeoutMs - now();
  let { isRetry } = call;
  let retries = 0;
  for (;;) {
    const timeoutMs = leftMs() + RESPONSE_MS;
    const waitMs = Math.min(leftMs(), WAIT_MS_MAX) + LAST_WRITE_MS;
    // The first request is sent even if the client has begun to close. Later ones are new calls, which closing rejects.
    const sharedStart = retries === 0 ? { begunAt: undefined } : call.sharedStart;
    try {
      const poll = { body, isRetry, timeoutMs, waitMs, sharedStart };
      const sent = await runner.perform({ ...call, ...poll, isLongPoll: true });
      const { waitedMs, ...written } = sent.value;
      return {
        ...written,
        ...(waitedMs !== undefined && { waitedMs: Math.floor(sent.sentAt - calledAt) + waitedMs }),
        writeId: call.writeId,
        attempts: retries + sent.attempts,
      };
    } catch (error) {
      if (!isStillHeld(error) || leftMs() < 1) throw error;
      isRetry = error.outcome === "unknown";
      retries += 1;
    }
  }
}
