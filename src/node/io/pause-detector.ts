import { sleep, type Clock, type Instant } from "../../ports/clock.ts";
import { Worker } from "../background/worker.ts";

/** After a request has waited this long, its sender may have given up and repeated it elsewhere. */
export const STALL_MS_MIN = 300;
/** How long a connection's close may take to follow its last request. */
export const CLOSE_WAIT_MS = 20;
const TICK_MS = 100;

/** Notices when this process has not run for `STALL_MS_MIN`, as after SIGSTOP, swapping or a long garbage collection. */
export class PauseDetector extends Worker {
  #tickedAt: Instant;
  #pauseEndedAt: Instant = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    super(
      { clock },
      { name: undefined, run: async () => this.#tick(clock.now()), everyMs: TICK_MS },
    );
    this.#tickedAt = clock.now();
  }

  /** When the latest pause ended; -Infinity if there was none. */
  pauseEndedAt(now: Instant): Instant {
    // After a pause, sockets may be read before the timer fires.
    if (!this.isStopped) this.#tick(now);
    return this.#pauseEndedAt;
  }

  #tick(now: Instant): void {
    if (now - this.#tickedAt >= STALL_MS_MIN) this.#pauseEndedAt = now;
    this.#tickedAt = now;
  }
}

/** Resolves once the event loop has read what reaches its sockets within this time. */
export async function awaitSocketReads(clock: Clock, waitMs: number): Promise<void> {
  if (waitMs > 0) await sleep(clock, waitMs);
  // On a busy process, the timer fires before the sockets are polled. A poll always lies between two of these calls.
  await new Promise<void>((resolve) => clock.soon(() => clock.soon(resolve)));
}
