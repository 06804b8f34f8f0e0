import { computed } from "@preact/signals";
import { NoResponse } from "../../../parts/request.ts";
import { nodes, nodesError } from "../../node/nodes.ts";
import { abilitiesOf } from "./abilities.ts";
import { healthOf } from "./reports.ts";
import { verdictOf } from "./verdict.ts";
import type { Verdict } from "./verdict.ts";

/** What the last answer says; undefined: there was none yet. */
export const health = computed(() => nodes.value && healthOf(nodes.value));

export const abilities = computed(
  () =>
    health.value &&
    abilitiesOf(
      health.value.effects,
      nodes.value?.nodes.some(({ state }) => state === "ready") === true,
    ),
);

/** The node that serves this page does not answer: what is known is what it said last. */
export const isStale = computed(() => nodesError.value instanceof NoResponse);

/** undefined: nobody knows yet. */
export const verdict = computed<Verdict | undefined>(() => {
  if (isStale.value) return { tone: "bad", text: "No response" };
  return health.value && verdictOf(health.value, abilities.value);
});
