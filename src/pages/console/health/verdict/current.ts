import { computed } from "@preact/signals";
import { takesRequests } from "../../../../health/effects.ts";
import type { NodeReport } from "../../node/nodes-response.ts";
import { nodes, nodesError, quotaUsage } from "../../node/nodes.ts";
import { abilitiesOf } from "./abilities.ts";
import { healthOf, verdictOf, type Verdict } from "./verdict.ts";
import { NoResponse } from "../../../parts/errors.ts";

/** The health according to the last response; undefined before the first one. */
export const health = computed(() => nodes.value && healthOf(nodes.value, quotaUsage.value));

export const abilities = computed(
  () =>
    health.value &&
    abilitiesOf(
      health.value.effects,
      nodes.value?.nodes.some(isServing) === true,
      health.value.restrictions,
    ),
);

/** Whether the page shows old data: the serving node has stopped responding, or cannot authenticate the user. */
export const isStale = computed(() => nodesError.value !== undefined);

/** undefined before the first response. */
export const verdict = computed<Verdict | undefined>(() => {
  if (nodesError.value instanceof NoResponse) return { tone: "bad", text: "No response" };
  if (isStale.value) return { tone: "bad", text: "Status unknown" };
  return health.value && verdictOf(health.value, abilities.value);
});

function isServing({ state, status }: NodeReport): boolean {
  return state === "ready" || (status !== null && status.cutOff !== null && takesRequests(status));
}
