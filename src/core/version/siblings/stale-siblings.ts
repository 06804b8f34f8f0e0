import type { HlcTimestamp } from "../../hlc.ts";
import type { RecordKey } from "../../record-key.ts";
import type { Dot } from "../dot.ts";
import type { KvRecord } from "../record.ts";
import { withoutDead } from "./dead-siblings.ts";
import type { Sibling } from "./sibling.ts";
import type { SiblingsRecord } from "./siblings-record.ts";
import { amended } from "./siblings.ts";

// Pruning and collection remove the proof that a version was superseded. An old copy of the record, from a disk that
// was rolled back or in a message that was delayed, would then bring the version back as a sibling. The watermark
// replaces that proof: a replica has had every version up to its watermark, so if it lacks one, that one is superseded.

/** The values of `copy` up to the watermark that `current` lacks. @param current a record that has had all of them */
export function staleSiblings(
  copy: SiblingsRecord,
  current: KvRecord | undefined,
  watermark: HlcTimestamp,
): readonly Sibling[] {
  const kept = current?.mode === "siblings" ? current.siblings : [];
  return copy.siblings.filter(
    (sibling) =>
      sibling.timestamp <= watermark &&
      !includesDot(kept, sibling) &&
      sibling.version.content !== undefined,
  );
}

/** For a stored record: marks these versions as superseded. */
export function withSuperseded(
  key: RecordKey,
  record: SiblingsRecord,
  stale: readonly Dot[],
): SiblingsRecord {
  const isStale = (sibling: Sibling): boolean => includesDot(stale, sibling);
  if (!record.siblings.some(isStale)) return record;
  return amended(key, record, { entries: withoutDead(record.entries, isStale) });
}

/** For a record that is about to be merged: leaves these versions out, so that it says nothing about them. */
export function withOmitted(
  key: RecordKey,
  record: SiblingsRecord,
  stale: readonly Dot[],
): SiblingsRecord {
  if (stale.length === 0) return record;
  const entries = record.entries.map((entry) => ({
    ...entry,
    siblings: entry.siblings.filter((sibling) => !includesDot(stale, sibling)),
  }));
  return amended(key, record, { entries });
}

export function includesDot(dots: readonly Dot[], { actor, timestamp }: Dot): boolean {
  return dots.some((other) => other.timestamp === timestamp && other.actor === actor);
}
