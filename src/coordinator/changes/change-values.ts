import type { Change, ChangesRequest } from "../../ports/operations.ts";
import { readValues } from "../batching/read-values.ts";
import type { ReadValuesModules } from "../batching/read-values.ts";
import type { Deadline } from "../rounds/deadline.ts";

/** Bytes of the values in one page, which has at least one value. */
const VALUES_BYTES_MAX = 2 * 1024 * 1024;

/**
 * Adds each key's current value, which may be newer than its change.
 *
 * @returns the first changes, as many as fit into a page and could be read in time
 * @throws KvError when the first value cannot be read
 */
export async function withValues(
  changes: readonly Change[],
  { request, deadline }: { readonly request: ChangesRequest; readonly deadline: Deadline },
  modules: ReadValuesModules,
): Promise<readonly Change[]> {
  const { bucket, requestId, traceparent } = request;
  const { endsAt } = deadline;
  const live = changes.filter(isLive);
  const results = await readValues(
    live.map(({ key }) => ({ kind: "read", bucket, key, r: undefined, requestId, traceparent })),
    { bytesMax: VALUES_BYTES_MAX, lastBatchAt: (modules.clock.now() + endsAt) / 2, endsAt },
    modules,
  );
  const page: Change[] = [];
  const unused = results.values();
  for (const change of changes) {
    const state = isLive(change) ? unused.next().value : change;
    if (state === undefined) break;
    const { version, expired, siblings } = state;
    page.push({ key: change.key, version, expired, siblings });
  }
  return page;
}

function isLive({ version, expired, siblings }: Change): boolean {
  return siblings.length > 0 || (version?.content !== undefined && !expired);
}
