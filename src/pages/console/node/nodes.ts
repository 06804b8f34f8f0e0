import { QueryObserver } from "@tanstack/preact-query";
import { computed, signal } from "@preact/signals";
import type { ClusterUsage } from "../../../core/usage/cluster-usage.ts";
import { hasQuotas } from "../../../health/limits/restrictions.ts";
import { jsonOf, requestJson, sendRequest } from "../../parts/request.ts";
import { noteNodeClock } from "./clock.ts";
import { withCommonBuckets, type Nodes } from "./nodes-response.ts";
import { CONFIG, queryClient, refresh } from "./queries.ts";
import { newestOf } from "../../../health/progress.ts";

export type * from "./nodes-response.ts";

const POLL_MS = 2_000;
/**
 * A paused node accepts requests but never responds. A node that is waiting for its peers responds sooner than this.
 */
const RESPONSE_TIMEOUT_MS = 6_000;

/** The use of a quota is always current, so the request need not wait for a new count of the keys. */
const QUOTA_USAGE = "v1/usage?timeout=500";

const observer = new QueryObserver(queryClient, {
  queryKey: ["nodes"],
  queryFn: async ({ signal }) => {
    const options = { signal, timeoutMs: RESPONSE_TIMEOUT_MS };
    const head = await sendRequest("v1/nodes", options);
    noteNodeClock(head);
    const response = await jsonOf<Nodes>(head);
    const own = response.nodes.find(({ node }) => node === response.node)?.status;
    const usage =
      own && hasQuotas(own)
        ? await requestJson<ClusterUsage>(QUOTA_USAGE, options).catch(() => undefined)
        : undefined;
    return { nodes: withCommonBuckets(response), usage };
  },
  refetchInterval: POLL_MS,
});

/** The query's state as a signal, because most of the page is computed from it. */
const result = signal(observer.getCurrentResult());

/** The last response; undefined before the first one. */
export const nodes = computed<Nodes | undefined>(() => result.value.data?.nodes);
/** The error of the last request, if it failed. */
export const nodesError = computed<unknown>(() => result.value.error ?? undefined);

/** The bucket sizes that belong to {@link nodes}; undefined if no bucket has a quota, because counting keys is expensive. */
export const quotaUsage = computed<ClusterUsage | undefined>(() => result.value.data?.usage);

/** Changes whenever the buckets or the rebalance may have changed. */
const configVersion = computed(() => {
  const newest = newestOf(nodes.value?.nodes.flatMap(({ status }) => status ?? []) ?? []);
  return `${newest?.documentVersion} ${newest?.transfer?.stage}`;
});

/** Resolves when {@link nodes} is up to date. */
export async function refreshNodes(): Promise<void> {
  result.value = await observer.refetch();
}

/** Keeps {@link nodes} and the queries of the configuration up to date while the tab is visible. Call it once. */
export function pollNodes(): void {
  observer.subscribe((next) => (result.value = next));
  configVersion.subscribe(() => void refresh([CONFIG]));
}
