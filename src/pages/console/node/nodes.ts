import { batch, signal } from "@preact/signals";
import { requestJson } from "../../parts/request.ts";
import { withCommonBuckets } from "./common-buckets.ts";
import type { Nodes } from "./nodes-response.ts";

export type * from "./nodes-response.ts";

const POLL_MS = 2_000;
/** A node that is paused takes questions and never answers. One that awaits others does so for less than this. */
const ANSWER_MS_MAX = 6_000;

/** The last answer; undefined: there was none yet. */
export const nodes = signal<Nodes | undefined>(undefined);
/** Why there is no newer one; undefined: there is. */
export const nodesError = signal<unknown>(undefined);

let asked = 0;
let told = 0;

/** Asks at once, as after a change, and not only when it is time again. */
export async function refreshNodes(): Promise<void> {
  asked += 1;
  const turn = asked;
  /** An answer may come after that to a later question, and would take the page back in time. */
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

/** Keeps {@link nodes} up to date while somebody looks. Call it once. */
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
