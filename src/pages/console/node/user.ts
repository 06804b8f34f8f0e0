import { computed } from "@preact/signals";
import { partsOf } from "../../../core/access/grants.ts";
import { byteText, type ByteText } from "../keys/names/byte-text.ts";
import { isReadOnly } from "./mirrors.ts";
import { nodes } from "./nodes.ts";

/** The user who is logged in; undefined if the node has no users, and so allows everything. */
export const user = computed(() => nodes.value?.user);

/** Whether the user may write this key at this site; without a key, every key of the bucket. */
export function canWrite(bucket: string, key: ByteText = ""): boolean {
  return hasWriteGrant(bucket, (prefix) => key.startsWith(prefix));
}

/** Whether the user may write some key in this folder or its subfolders. */
export function canWriteIn(bucket: string, folder: ByteText): boolean {
  return hasWriteGrant(bucket, (prefix) => folder.startsWith(prefix) || prefix.startsWith(folder));
}

function hasWriteGrant(name: string, fits: (prefix: ByteText) => boolean): boolean {
  if (user.value?.role === "reader" || isReadOnly(name)) return false;
  const granted = user.value?.grants
    ?.map(partsOf)
    .some(
      ({ access, bucket, prefix }) =>
        access === "write" && bucket === name && fits(byteText(prefix)),
    );
  return granted ?? true;
}

/** Whether the user may change members and buckets, and inspect replicas. */
export const isOperator = computed(() => (user.value?.role ?? "operator") === "operator");
