/**
 * The rule with which both proxies hold a surge. They limit the requests in flight, so that the nodes serve those in
 * time. A burst ends by itself, so a budget of requests may pass beyond the limit. A surge uses that up within
 * seconds, and its excess is then refused at once.
 *
 * The rest of a surge does not wait in a queue: callers would give up just after their turn came, and the nodes would
 * spend their time on new connections and abandoned requests.
 */
import type { ProxySettings } from "./settings.ts";

/** Enough for commits that take half a second, and few enough that nodes which serve 300 a second respond in time. */
export const REQUESTS_PER_NODE = 350;
/** Fewer nodes need as many requests in flight while their disks are slow. */
export const NODES_MIN = 3;
export const RETRY_AFTER_SECONDS = 1;
/** The budget for a minute, as a multiple of the limit. */
const BURST_FACTOR = 2;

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
  /** How many requests a minute may pass beyond the limit. */
  readonly burstMax: number;
}

export function surgeLimitOf({ nodes, requestsMax: chosen }: ProxySettings): SurgeLimit {
  const requestsMax = chosen ?? REQUESTS_PER_NODE * Math.max(NODES_MIN, nodes.length);
  return { requestsMax, burstMax: BURST_FACTOR * requestsMax };
}

export function refusalDetail(proxy: string): string {
  return `${proxy} has reached its limit of requests in flight (kv proxy-config --requests-max); retry later`;
}
