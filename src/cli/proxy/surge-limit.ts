/**
 * The rule with which both proxies hold a surge. They limit the requests in flight, so that the nodes serve those in
 * time. A burst ends by itself, and callers that wait for their responses slow down, so neither should be refused:
 *
 * - nginx lets the requests beyond the limit through at a fixed rate, and queues them until then. It cannot wait for a
 *   free slot, because it checks each kind of limit only once per request.
 * - HAProxy has a limit on connections, so a burst already waits to be accepted. A budget lets it pass beyond the limit.
 *
 * A surge fills the queue or uses up the budget within seconds, and its excess is then refused at once.
 */
import type { ProxySettings } from "./settings.ts";

/** Enough for commits that take half a second, and few enough that nodes which serve 300 a second respond in time. */
export const REQUESTS_PER_NODE = 350;
/** Fewer nodes need as many requests in flight while their disks are slow. */
export const NODES_MIN = 3;
export const RETRY_AFTER_SECONDS = 1;
/** nginx's queue, and HAProxy's budget for a minute, as multiples of the limit. A burst uses the budget for all of its requests. */
const QUEUE_FACTOR = 3;
const BUDGET_FACTOR = 8;
/** How long nginx takes to empty a full queue. Any faster, and the start of a surge would overload the nodes. */
const QUEUE_SECONDS = 9;

/** A regular expression for the raw target of a request that waits on purpose, or renews a lease. */
export const UNCOUNTED_TARGET =
  "^/v1/(changes|mirrors)/|^[^?]*[?](.*&)?(wait|lease)(=[Tt]rue|=)?(&|$)";
/** The same for its Content-Type. */
export const LEASE_TYPE = "; lease=";
/** With a precondition, these renew or release a lock. */
export const LOCK_METHODS: readonly string[] = ["PATCH", "DELETE"];
/** For the generated files. A browser takes a refused preflight for a network error, and so would never see a 429. */
export const UNCOUNTED_COMMENT =
  "# These do not count: requests that wait on purpose, those that may renew or release a lock, and CORS preflights.";

export interface SurgeLimit {
  readonly requestsMax: number;
  readonly queueMax: number;
  readonly dequeuedPerSecond: number;
  readonly budgetPerMinute: number;
}

export function surgeLimitOf({ nodes, requestsMax: chosen }: ProxySettings): SurgeLimit {
  const requestsMax = chosen ?? REQUESTS_PER_NODE * Math.max(NODES_MIN, nodes.length);
  const queueMax = QUEUE_FACTOR * requestsMax;
  const dequeuedPerSecond = Math.ceil(queueMax / QUEUE_SECONDS);
  return { requestsMax, queueMax, dequeuedPerSecond, budgetPerMinute: BUDGET_FACTOR * requestsMax };
}

export function refusalDetail(proxy: string): string {
  return `${proxy} has reached its limit of requests in flight (kv proxy-config --requests-max); retry later`;
}
