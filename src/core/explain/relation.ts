import type { RecordKey } from "../record-key.ts";
import { dotText } from "../version/dot.ts";
import { merge } from "../version/merge.ts";
import type { KvRecord } from "../version/record.ts";
import { dotsOf } from "./record-facts.ts";

/**
 * How the versions of one replica compare with those of all that responded:
 *
 * - `equal`: they are exactly the versions of the merge of all.
 * - `behind`: another replica has or supersedes everything that this one has.
 * - `concurrent`: no other replica does, so only a merge of several is complete. Never in `lww` buckets.
 * - `absent`: this replica has no record, but another one does.
 */
export type Relation = "equal" | "behind" | "concurrent" | "absent";

export interface Compared {
  readonly key: RecordKey;
  /** The record of the replica being compared. */
  readonly record: KvRecord | undefined;
  readonly others: readonly (KvRecord | undefined)[];
  /** The merge of all records. */
  readonly merged: KvRecord | undefined;
}

export function relationOf({ key, record, others, merged }: Compared): Relation {
  if (sameVersions(record, merged)) return "equal";
  if (record === undefined) return "absent";
  const covered = others.some(
    (other) =>
      other !== undefined &&
      !sameVersions(other, record) &&
      sameVersions(merge(key, record, other), other),
  );
  return covered ? "behind" : "concurrent";
}

/** Whether both records have the same versions. The write ids of superseded writes may differ. */
function sameVersions(a: KvRecord | undefined, b: KvRecord | undefined): boolean {
  return namesOf(a) === namesOf(b);
}

function namesOf(record: KvRecord | undefined): string {
  return dotsOf(record).map(dotText).toSorted().join(" ");
}
