import { checkOptions, copyOfOptions } from "../arguments.ts";
import type { ListOptions } from "../calls/call-options.ts";
import type { CountPage } from "../calls/list-page.ts";
import { OPTIONS } from "../calls/option-names.ts";
import { failedWith, paced, type ScanModules } from "./scan.ts";

/** Listing this many keys costs as much as one page of a count, which would go far beyond such a limit. */
const LISTED_KEYS_MAX = 30_000;
/** How often a count starts again after a failover to another site, which rejects the cursor. */
const RESTARTS_MAX = 2;

/** The options of `countKeys`. `timeoutMs` applies to each page. */
export type CountOptions = Pick<
  ListOptions,
  "bucket" | "prefix" | "start" | "end" | "limit" | "r" | "session" | "timeoutMs" | "signal"
>;

interface CountModules extends ScanModules {
  readonly countPage: (options: ListOptions) => Promise<CountPage>;
}

/** Counts the keys that a listing would return. */
export async function countKeys(input: CountOptions, modules: CountModules): Promise<number> {
  checkOptions(input, OPTIONS.countKeys);
  const { limit = Infinity, ...options }: ListOptions = copyOfOptions(input);
  const nextPage = pageCounter(modules);
  let [count, cursor, restarts] = [0, options.cursor, 0];
  for (;;) {
    const request = { ...options, cursor, limit: limit === Infinity ? undefined : limit - count };
    try {
      const page = await paced(() => nextPage(request), options.signal, modules);
      [count, cursor] = [count + page.count, page.cursor];
      if (cursor === undefined || count >= limit) return Math.min(count, limit);
    } catch (error) {
      const isFailover = cursor !== options.cursor && failedWith(error, "cursor-invalid");
      if (!isFailover || restarts++ === RESTARTS_MAX) throw error;
      [count, cursor] = [0, options.cursor];
    }
  }
}

/** Counts and listings share their cursors, so each page can be either. */
function pageCounter(modules: CountModules): (request: ListOptions) => Promise<CountPage> {
  let canNodesCount = true;
  return async (request) => {
    if (canNodesCount && (request.limit ?? Infinity) > LISTED_KEYS_MAX) {
      try {
        return await modules.countPage({ ...request, limit: undefined, pageLimit: undefined });
      } catch (error) {
        // A node of release 0.12.0 does not know the parameter, and only a listing can resume its cursor at another
        // site. For any other cause, the listing fails too.
        if (!failedWith(error, "parameter-invalid", "cursor-invalid")) throw error;
        canNodesCount = !failedWith(error, "parameter-invalid");
      }
    }
    const { keys, cursor } = await modules.client.listPage(request);
    return { count: keys.length, cursor };
  };
}
