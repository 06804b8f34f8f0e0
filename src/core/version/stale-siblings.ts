import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { RecordKey } from "../record-key.ts";
import { dotOf, type Dot } from "./dot.ts";
import type { KvRecord } from "./record.ts";
import type { Sibling } from "./siblings/sibling.ts";
import type { ActorEntry, SiblingsRecord } from "./siblings/siblings-record.ts";
import { withChanges, mergeEntries } from "./siblings/siblings.ts";

// Keeps an old copy of a `siblings` record from resurrecting a superseded value, during a resync or from a mirror.
//
// A record normally proves that a version is superseded, by the entry of the version's actor in its version vector.
// Garbage collection removes that entry. Suppose that B superseded A, the entry has been pruned, and n3's disk is then
// restored from a snapshot that has only A. A plain merge would keep A as a sibling of B, on all replicas.
//
// The GC watermark replaces the proof. An in-sync replica has had every version up to its watermark, so if it lacks one
// of those, that version is superseded. Such a version is called stale here.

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

/** How the record of an out-of-sync replica differs from those of in-sync replicas, up to a watermark. */
export interface Correction {
  /** The versions that only the out-of-sync replica has. */
  readonly stale: readonly Dot[];
  /**
   * The entries of the in-sync replicas. An entry includes its versions only if the out-of-sync replica lacks one of
   * their values.
   */
  readonly entries: readonly ActorEntry[];
}

/** @returns undefined if both records have the same values up to the watermark */
export function correctionOf(
  local: SiblingsRecord,
  current: KvRecord | undefined,
  watermark: HlcTimestamp,
): Correction | undefined {
  const theirs = current?.mode === "siblings" ? current : undefined;
  const missing = theirs === undefined ? [] : staleSiblings(theirs, local, watermark);
  // A version that `current` still lists as discarded may have been superseded only just now, and the merge removes it.
  const isUnknown = (sibling: Sibling): boolean => {
    const entry = theirs?.entries.find(({ actor }) => actor === sibling.actor);
    const isDiscarded = sibling.timestamp <= (entry?.discarded ?? NO_TIMESTAMP);
    return (
      sibling.timestamp <= watermark && !isDiscarded && !includesDot(entry?.siblings ?? [], sibling)
    );
  };
  // A tombstone matters only as the cause of a discard.
  const stale = local.siblings
    .filter((sibling) => missing.length > 0 || sibling.version.content !== undefined)
    .filter(isUnknown)
    .map(dotOf);
  if (stale.length === 0 && missing.length === 0) return undefined;
  const entries = (theirs?.entries ?? []).map((entry) =>
    missing.some(({ actor }) => actor === entry.actor) ? entry : { ...entry, siblings: [] },
  );
  return { stale, entries };
}

/** The correction by two in-sync replicas together. A value is stale only if both lack it. */
export function mergeCorrections(a: Correction, b: Correction): Correction {
  return {
    stale: a.stale.filter((dot) => includesDot(b.stale, dot)),
    entries: mergeEntries(a.entries, b.entries),
  };
}

/**
 * Removes the stale values from the record of an out-of-sync replica, and restores those that it has wrongly discarded.
 *
 * Invariant: a value is never removed together with one that it superseded. An old disk may hold a write that no other
 * replica saw before the watermark passed it. Its value looks stale, and its discards would spread and remove the
 * values that all other replicas still have. So such a write is undone as a whole.
 *
 * A discard by a write above the watermark must stay, because that write may have been acknowledged a moment ago. An
 * entry with versions does not say when it discarded the others, but a stale value shows that the record is still that
 * of the old disk: the replica corrects it with each new write's record, before it merges the two.
 */
export function corrected(
  key: RecordKey,
  local: SiblingsRecord,
  correction: Correction,
  watermark: HlcTimestamp,
): SiblingsRecord {
  const stale = local.siblings.filter(
    (sibling) => sibling.timestamp <= watermark && includesDot(correction.stale, sibling),
  );
  // Whether our entry discarded their value by a write of the old disk: one that is known to be no newer than the
  // watermark, or that left a stale version newer than the value.
  const isUndone = (value: Sibling, { discarded, supersededAt }: ActorEntry): boolean =>
    value.timestamp <= discarded &&
    discarded <= watermark &&
    ((supersededAt ?? local.lastWriteAt) <= watermark ||
      stale.some(({ timestamp }) => timestamp > value.timestamp));
  const entries = new Map(entriesWithout(local, stale).map((entry) => [entry.actor, entry]));
  const added: ActorEntry[] = [];
  for (const theirs of correction.entries) {
    const ours = entries.get(theirs.actor);
    if (ours === undefined) {
      // The merge has discarded the values, and then pruned the entry that did so.
      if (theirs.siblings.length > 0) added.push(theirs);
    } else if (theirs.siblings.some((value) => isUndone(value, ours))) {
      // A merge keeps the higher `discarded`, so ours is reset to let their values back in.
      entries.set(ours.actor, { ...ours, discarded: NO_TIMESTAMP, supersededAt: undefined });
      added.push(theirs);
    } else if (theirs.discarded > ours.discarded) added.push(theirs);
  }
  if (stale.length === 0 && added.length === 0) return local;
  return withChanges(key, local, { entries: mergeEntries([...entries.values()], added) });
}

/** Corrects the record of an out-of-sync replica with that of a write or a repair, which comes from an in-sync one. */
export function correctedBy(
  key: RecordKey,
  local: SiblingsRecord,
  incoming: SiblingsRecord,
  watermark: HlcTimestamp,
): SiblingsRecord {
  // An older record may have been read before its replica had everything up to the watermark.
  if (incoming.lastWriteAt <= watermark) return local;
  const correction = correctionOf(local, incoming, watermark);
  return correction === undefined ? local : corrected(key, local, correction, watermark);
}

/** Leaves these versions out without discarding them, so that a replica that still has one keeps it. */
export function withOmitted(
  key: RecordKey,
  record: SiblingsRecord,
  stale: readonly Dot[],
): SiblingsRecord {
  if (!record.siblings.some((sibling) => includesDot(stale, sibling))) return record;
  return withChanges(key, record, { entries: entriesWithout(record, stale) });
}

function entriesWithout({ entries }: SiblingsRecord, dots: readonly Dot[]): readonly ActorEntry[] {
  return entries.map((entry) => ({
    ...entry,
    siblings: entry.siblings.filter((sibling) => !includesDot(dots, sibling)),
  }));
}

function includesDot(dots: readonly Dot[], { actor, timestamp }: Dot): boolean {
  return dots.some((other) => other.timestamp === timestamp && other.actor === actor);
}
