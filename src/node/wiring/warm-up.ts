import { sleep, type Clock } from "../../ports/clock.ts";

const WARM_UP_MS_MAX = 1_500;
const SAMPLE_MS = 250;
/** Fewer requests in a sample neither keep the node busy nor get its code compiled. */
const BUSY_REQUESTS_MIN = 10;

/**
 * The wait before a member that restarts in a busy cluster opens its client port. Its peers send it their full load at
 * once, before its code is compiled. Turns of the event loop are then long, so clients would queue here although other
 * nodes could serve them. In an idle cluster it takes one sample.
 */
export async function warmUp(
  clock: Clock,
  replicaRequests: () => number,
  stopping?: AbortSignal,
): Promise<void> {
  const until = clock.now() + WARM_UP_MS_MAX;
  while (clock.now() < until && stopping?.aborted !== true) {
    const before = replicaRequests();
    await sleep(clock, Math.min(SAMPLE_MS, until - clock.now()));
    if (replicaRequests() - before < BUSY_REQUESTS_MIN) return;
  }
}
