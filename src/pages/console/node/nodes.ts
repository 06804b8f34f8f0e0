import { batch, signal } from "@preact/signals";
import type { ClusterUsage } from "../../../core/usage/cluster-usage.ts";
import { hasQuotas } from "../../../health/limits/restrictions.ts";
import { requestJson } from "../../parts/request.ts";
import { withCommonBuckets, type Nodes } from "./nodes-response.ts";

export type * from "./nodes-response.ts";

const POLL_MS = 2_000;
/**
 * A paused node accepts requests but never responds. A node that is waiting for its peers responds sooner than this.
 */
const RESPONSE_TIMEOUT_MS = 6_000;

/** The use of a quota is always current, so the request need not wait for a new count of the keys. */
const QUOTA_USAGE = "v1/usage?timeout=500";

/** The last response; undefined before the first one. */
export const nodes = signal<Nodes | undefined>(undefined);
/** The error of the last request, if it failed. */
export const nodesError = signal<unknown>(undefined);

/** The bucket sizes that belong to {@link nodes}; undefined if no bucket has a quota, because counting keys is expensive. */
export const quotaUsage = signal<ClusterUsage | undefined>(undefined);

let lastSent = 0;
let lastApplied = 0;

/** Refreshes the nodes immediately, for example after a change, without waiting for the next poll. */
export async function refreshNodes(): Promise<void> {
  lastSent += 1;
  const sequence = lastSent;
  /** Responses can arrive out of order. An older one must not replace a newer one. */
  const isLatest = (): boolean => {
    const isLater = sequence > lastApplied;
    if (isLater) lastApplied = sequence;
    return isLater;
  };
  try {
    const signal = AbortSignal.timeout(RESPONSE_TIMEOUT_MS);
    const response = await requestJson<Nodes>("v1/nodes", { signal });
    const own = response.nodes.find(({ node }) => node === response.node)?.status;
    const usage =
      own && hasQuotas(own)
        ? await requestJson<ClusterUsage>(QUOTA_USAGE, { signal }).catch(() => undefined)
        : undefined;
    if (!isLatest()) return;
    batch(() => {
      quotaUsage.value = usage;
      nodes.value = withCommonBuckets(response);
      nodesError.value = undefined;
    });
  } catch (error) {
    if (isLatest()) nodesError.value = error;
  }
}

/** Keeps {@link nodes} up to date while the tab is visible. Call it once. */
export function pollNodes(): void {
  const next = async (): Promise<void> => {
    if (document.visibilityState === "visible") await refreshNodes();
    setTimeout(() => void next(), POLL_MS);
  };
  void next();
  document.addEventListener("visibilitychange", () => {
    if (document.visibilityState === "visible") void refreshNodes();
  });
}
