import type { KvError } from "../../core/errors.ts";
import {
  ACCEPTS_PARTIAL,
  IDEMPOTENT,
  type ChangesOptions,
  type ChangesPageOptions,
  type RequestOptions,
} from "../calls/call-options.ts";
import { changesCall, type Change, type ChangesPage } from "../calls/changes-page.ts";
import type { StatusReporter } from "./feed-status.ts";

/** Below the longest wait that nodes and the supplied proxies allow. */
export const WAIT_MS_MAX = 25_000;
const CATCH_UP_MS_MIN = 2_500;

/** What a subscriber needs next. */
export interface PageRequest {
  /** Without `waitMs`, the node responds as soon as it has built a page. */
  readonly query: ChangesPageOptions;
  /** The time for the first attempt of a query without `waitMs`, which may have to wait for its turn. */
  readonly catchUpMs: number;
  readonly onRetry: (error: KvError) => void;
}

export type FetchPage<Item extends Change> = (request: PageRequest) => Promise<ChangesPage<Item>>;

interface Client {
  [IDEMPOTENT](call: ReturnType<typeof changesCall>, options: RequestOptions): Promise<ChangesPage>;
}

/**
 * Yields the pages of a change feed without end, and reports the status after each has been consumed.
 *
 * Only a subscriber that has nothing to catch up on sends long polls. A node holds those while there is no change, so any
 * other subscriber would learn that it is current only at the end of the wait.
 */
export async function* feedPages<Item extends Change>(
  { since, ...options }: Omit<ChangesOptions, "onStatus">,
  { waitMs, reporter }: { readonly waitMs: number; readonly reporter: StatusReporter },
  fetchPage: FetchPage<Item>,
): AsyncGenerator<ChangesPage<Item>, never, undefined> {
  const catchUpMs = Math.min(WAIT_MS_MAX, Math.max(CATCH_UP_MS_MIN, 2 * waitMs));
  const onRetry = (error: KvError): void => reporter.report({ state: "retrying", error });
  let cursor = since;
  let state: "current" | "behind" | "partial" = "behind";
  for (;;) {
    const query: ChangesPageOptions = {
      ...options,
      since: cursor,
      [ACCEPTS_PARTIAL]: true,
      ...(state !== "behind" && { waitMs }),
    };
    const page: ChangesPage<Item> = await fetchPage({ query, catchUpMs, onRetry });
    yield page;
    ({ cursor } = page);
    state = page.isCurrent ? "current" : page.isPartial ? "partial" : "behind";
    reporter.report({ state });
  }
}

/** Requests one page, and retries temporary failures indefinitely. */
export function fetchPersistently(
  client: Client,
  bucket: string,
  { query, catchUpMs, onRetry }: PageRequest,
  signal: AbortSignal,
): Promise<ChangesPage> {
  const withoutWait = (attemptTimeoutMs: number) => ({
    ...changesCall(bucket, { ...query, waitMs: 0 }),
    attemptTimeoutMs,
  });
  const call = query.waitMs === undefined ? withoutWait(catchUpMs) : changesCall(bucket, query);
  const retriedAs = withoutWait(WAIT_MS_MAX);
  return client[IDEMPOTENT]({ ...call, retriedAs, onRetry }, { timeoutMs: Infinity, signal });
}
