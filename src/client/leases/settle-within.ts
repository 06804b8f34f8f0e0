import type { ClientModules } from "../options.ts";
import { TIMER_MS_MAX } from "../timer.ts";
import { withEitherSignal } from "../shared-signal.ts";

/**
 * Waits until the promise settles, `ms` have passed or the signal aborts. It leaves no timer behind.
 * @returns whether the promise has settled
 */
export async function settleWithin(
  promise: Promise<unknown>,
  { ms, signal }: { readonly ms: number; readonly signal?: AbortSignal | undefined },
  { sleep }: Pick<ClientModules, "sleep">,
): Promise<boolean> {
  const settled = new AbortController();
  const wake = (): void => settled.abort();
  promise.then(wake, wake);
  if (ms > 0 && signal?.aborted !== true) {
    const wait = (either: AbortSignal) => sleep(Math.min(ms, TIMER_MS_MAX), either);
    await withEitherSignal(signal, settled.signal, wait);
  }
  return settled.signal.aborted;
}
