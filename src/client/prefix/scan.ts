import { isUserRateLimit } from "../responses/retry-after.ts";
import type { ErrorCode, KvError } from "../../core/errors.ts";
import type { ListOptions } from "../calls/call-options.ts";
import type { ListPage, MetadataPage, ValuesPage } from "../calls/list-page.ts";
import type { ClientModules } from "../options.ts";

/** The pause after a call has run out of time at the rate limit, if the node has named none. */
const RATE_LIMIT_PAUSE_MS = 1_000;

export type Page = ListPage & Partial<Pick<MetadataPage, "metadata"> & Pick<ValuesPage, "entries">>;

export interface ScanModules extends Pick<ClientModules, "sleep"> {
  readonly client: { listPage(options: ListOptions): Promise<Page> };
}

/**
 * Repeats a call for as long as it fails at the user's rate limit, so that a scan slows down instead of failing. Only
 * the signal and the closing of the client end the wait.
 * @param call receives the previous call's error
 */
export async function paced<T>(
  call: (previous: KvError | undefined) => Promise<T>,
  signal: AbortSignal | undefined,
  { sleep }: Pick<ClientModules, "sleep">,
): Promise<T> {
  let previous: KvError | undefined;
  for (;;) {
    try {
      return await call(previous);
    } catch (error) {
      if (!isKvError(error) || !isUserRateLimit(error)) throw error;
      previous = error;
      await sleep(error.data.retryAfterMs ?? RATE_LIMIT_PAUSE_MS, signal);
    }
  }
}

/** Not `instanceof`: an adapter's client may come from the other of the two packages. */
export function isKvError(error: unknown): error is KvError {
  return error instanceof Error && error.name === "KvError";
}

export function failedWith(error: unknown, ...codes: readonly ErrorCode[]): boolean {
  return isKvError(error) && codes.includes(error.code);
}
