import { computed } from "@preact/signals";
import { mirrorsOf } from "../../../health/convergence/mirrors.ts";
import { nodes } from "./nodes.ts";

export const mirrors = computed(() =>
  mirrorsOf((nodes.value?.nodes ?? []).flatMap(({ status }) => status ?? [])),
);

/** Whether the bucket's mirror rejects client writes at this site. */
export function isReadOnly(bucket: string): boolean {
  return mirrors.value.some((mirror) => mirror.bucket === bucket && !mirror.writable);
}
