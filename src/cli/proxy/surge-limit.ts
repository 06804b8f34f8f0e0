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
import type { ProxyName, ProxySettings } from "./settings.ts";

/**
 * The requests in flight must finish within the read timeout, also on nodes that serve only 500 a second in all.
 * Otherwise the nodes refuse some, and each refusal frees a place for the next request: the whole surge then reaches
 * them, and refusing it takes all their time. nginx's queue adds the throughput that a slow disk needs beyond its limit.
 * HAProxy has no such queue, so its limit must be enough for commits that take half a second.
 */
export const REQUESTS_PER_NODE = { nginx: 100, haproxy: 350 } as const;
/** Fewer nodes need as many requests in flight while their disks are slow. */
export const NODES_MIN = 3;
export const RETRY_AFTER_SECONDS = 1;
/** HAProxy's budget for a minute, as a multiple of the limit. A burst uses it for all of its requests. */
const BUDGET_FACTOR = 8;
/** nginx's queue, as a multiple of the default limit. */
const QUEUE_FACTOR = 15;
/** A raised limit is close to what the cluster serves in a second, so the queue must pass much less than that. */
const RAISED_QUEUE_FACTOR = 5;
/** How long nginx takes to empty a full queue. Any faster, and the start of a surge would overload the nodes. */
const QUEUE_SECONDS = 16;

/** The longest wait in nginx's queue for the values of `?timeout=` that match a regular expression. The first match counts. */
export const SHORT_QUEUES = [
  { name: "queue_100ms", waitMs: 100, timeouts: "[0-9]{1,3}" },
  { name: "queue_500ms", waitMs: 500, timeouts: "1[0-9]{3}" },
  { name: "queue_1500ms", waitMs: 1_500, timeouts: "[2-4][0-9]{3}" },
  { name: "queue_4s", waitMs: 4_000, timeouts: "[5-9][0-9]{3}" },
  { name: "queue_9s", waitMs: 9_000, timeouts: "1[0-5][0-9]{3}" },
] as const;

/** A regular expression for the raw target of a long poll, a wait for a lock, or a change feed. */
export const WAITING_TARGET = "^/v1/changes/|^[^?]*[?](.*&)?wait(=[Tt]rue|=)?(&|$)";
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

export function surgeLimitOf(
  { nodes, requestsMax: chosen }: ProxySettings,
  proxy: ProxyName,
): SurgeLimit {
  const usual = REQUESTS_PER_NODE[proxy] * Math.max(NODES_MIN, nodes.length);
  const requestsMax = chosen ?? usual;
  const queueMax = Math.max(
    QUEUE_FACTOR * Math.min(requestsMax, usual),
    RAISED_QUEUE_FACTOR * requestsMax,
  );
  const dequeuedPerSecond = Math.ceil(queueMax / QUEUE_SECONDS);
  return { requestsMax, queueMax, dequeuedPerSecond, budgetPerMinute: BUDGET_FACTOR * requestsMax };
}

export function refusalDetail(proxy: string): string {
  return `${proxy} has reached its limit of requests in flight (kv proxy-config --requests-max); retry later`;
}
