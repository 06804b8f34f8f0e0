import type { HlcTimestamp } from "../../hlc.ts";
import type { RecordKey } from "../../record-key.ts";
import type { Dot } from "../dot.ts";
import type { KvRecord } from "../record.ts";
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

/**
 * The stale values of a local record into which a resync has merged `source`.
 *
 * Invariant: a value is never removed together with the one that it superseded. If an old record has discarded a value
 * that the source still has, it holds an unacknowledged write that the source never saw. That write must stay.
 */
export function staleAfterCopy(
  own: SiblingsRecord,
  source: KvRecord | undefined,
  watermark: HlcTimestamp,
): readonly Sibling[] {
  const isOld = source?.mode === "siblings" && own.lastWriteAt <= watermark;
  const discarded = isOld ? staleSiblings(source, own, watermark) : [];
  return staleSiblings(own, source, watermark).filter(({ timestamp }) =>
    discarded.every((value) => timestamp < value.timestamp),
  );
}

/** Leaves these versions out without discarding them, so that a replica that still has one keeps it. */
export function withOmitted(
  key: RecordKey,
  record: SiblingsRecord,
  stale: readonly Dot[],
): SiblingsRecord {
  if (!record.siblings.some((sibling) => includesDot(stale, sibling))) return record;
  const entries = record.entries.map((entry) => ({
    ...entry,
    siblings: entry.siblings.filter((sibling) => !includesDot(stale, sibling)),
  }));
  return amended(key, record, { entries });
}

export function includesDot(dots: readonly Dot[], { actor, timestamp }: Dot): boolean {
  return dots.some((other) => other.timestamp === timestamp && other.actor === actor);
}
