import { batch, signal } from "@preact/signals";
import { requestJson } from "../../parts/request.ts";
import { withCommonBuckets } from "./common-buckets.ts";
import type { Nodes } from "./nodes-response.ts";

export type * from "./nodes-response.ts";

const POLL_MS = 2_000;
/**
 * A paused node accepts requests but never responds. A node that is waiting for its peers responds sooner than this.
 */
const ANSWER_MS_MAX = 6_000;

/** The last response; undefined before the first one. */
export const nodes = signal<Nodes | undefined>(undefined);
/** The error of the last request, if it failed. */
export const nodesError = signal<unknown>(undefined);

let asked = 0;
let told = 0;

/** Refreshes the nodes immediately, for example after a change, without waiting for the next poll. */
export async function refreshNodes(): Promise<void> {
  asked += 1;
  const turn = asked;
  /** Responses can arrive out of order. An older one must not replace a newer one. */
  const isNews = (): boolean => {
    const isLater = turn > told;
    if (isLater) told = turn;
    return isLater;
  };
  try {
    const signal = AbortSignal.timeout(ANSWER_MS_MAX);
    const answer = await requestJson<Nodes>("v1/nodes", { signal });
    if (!isNews()) return;
    batch(() => {
      nodes.value = withCommonBuckets(answer);
      nodesError.value = undefined;
    });
  } catch (error) {
    if (isNews()) nodesError.value = error;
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
