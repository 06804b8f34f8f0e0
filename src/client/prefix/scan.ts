import { isUserRateLimit } from "../responses/retry-after.ts";
import type { ErrorCode, KvError } from "../../core/errors.ts";
import type { ListOptions } from "../calls/call-options.ts";
import type { ListPage, MetadataPage, ValuesPage } from "../calls/list-page.ts";
import { OPTIONS } from "../calls/option-names.ts";
import { checkOptions, copyOfOptions } from "../arguments.ts";
import type { ClientModules } from "../options.ts";

/** The pause after a call has run out of time at the rate limit, if the node has named none. */
const RATE_LIMIT_PAUSE_MS = 1_000;

export type Page = ListPage & Partial<Pick<MetadataPage, "metadata"> & Pick<ValuesPage, "entries">>;

export interface ScanModules extends Pick<ClientModules, "sleep"> {
  readonly client: { listPage(options: ListOptions): Promise<Page> };
}

/** The options of `countKeys`. `timeoutMs` applies to each page. */
export type CountOptions = Pick<
  ListOptions,
  "bucket" | "prefix" | "start" | "end" | "limit" | "r" | "session" | "timeoutMs" | "signal"
>;

/** Counts the keys that a listing would return. */
export async function countKeys(input: CountOptions, modules: ScanModules): Promise<number> {
  checkOptions(input, OPTIONS.countKeys);
  const { limit = Infinity, ...options } = copyOfOptions(input);
  let count = 0;
  let cursor: string | undefined = (input as ListOptions).cursor;
  do {
    const request = { ...options, cursor, limit: limit === Infinity ? undefined : limit - count };
    const page = await paced(() => modules.client.listPage(request), options.signal, modules);
    count += page.keys.length;
    ({ cursor } = page);
  } while (cursor !== undefined && count < limit);
  return count;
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
