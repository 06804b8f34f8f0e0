import { setTimeout as sleep } from "node:timers/promises";

const POLL_MS = 2;
/** Limits polls rather than time, so a stalled machine does not cause a failure. */
const POLLS_MAX = 6_000;

/** Retries an assertion until it passes. The limit only ends a hang, with the assertion's own message. */
export async function eventually<T>(assertion: () => T | Promise<T>): Promise<T> {
  for (let polls = 1; ; polls += 1) {
    try {
      return await assertion();
    } catch (error) {
      if (polls === POLLS_MAX) throw error;
    }
    await sleep(POLL_MS);
  }
}
