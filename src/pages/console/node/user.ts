import { computed } from "@preact/signals";
import { isReadOnly } from "./mirrors.ts";
import { nodes } from "./nodes.ts";

/** The user who is logged in; undefined if the node has no users, and so allows everything. */
export const user = computed(() => nodes.value?.user);

/** Whether the user may write the bucket's keys at this site. A user sees only the buckets to which the role applies. */
export function canWrite(bucket: string): boolean {
  return user.value?.role !== "reader" && !isReadOnly(bucket);
}

/** Whether the user may change members and buckets, and inspect replicas. */
export const isOperator = computed(() => (user.value?.role ?? "operator") === "operator");
