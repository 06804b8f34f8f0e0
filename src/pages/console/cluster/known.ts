import { computed } from "@preact/signals";
import { newestOf } from "../../../health/progress.ts";
import { layoutOf } from "../../../health/placement.ts";
import { nodes } from "../node/nodes.ts";

/** The cluster status reported by each node that responded. */
export const statuses = computed(() =>
  (nodes.value?.nodes ?? []).flatMap(({ status }) => status ?? []),
);

/** The status from the node with the newest configuration; undefined if no member responded. */
export const newest = computed(() => newestOf(statuses.value));

/** The partition layout; undefined if this page would place keys differently from the nodes. */
export const layout = computed(() => newest.value && layoutOf(newest.value));
