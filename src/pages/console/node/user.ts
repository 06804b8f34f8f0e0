import { computed } from "@preact/signals";
import { nodes } from "./nodes.ts";

/** The user who is logged in; undefined if the node has no users, and so allows everything. */
export const user = computed(() => nodes.value?.user);

/** Whether the user may write keys. A user sees only the buckets to which the role applies. */
export const canWrite = computed(() => user.value?.role !== "reader");

/** Whether the user may change members and buckets, and inspect replicas. */
export const isOperator = computed(() => (user.value?.role ?? "operator") === "operator");
