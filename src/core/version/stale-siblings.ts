import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { RecordKey } from "../record-key.ts";
import { dotOf, type Dot } from "./dot.ts";
import type { KvRecord } from "./record.ts";
import type { Sibling } from "./siblings/sibling.ts";
import { mergeEntries, type ActorEntry } from "../causal/vector-clock.ts";
import type { SiblingsRecord } from "./siblings/siblings-record.ts";
import { withChanges } from "./siblings/siblings.ts";

// Keeps an old copy of a `siblings` record from resurrecting a superseded value, during a resync or from a mirror.
//
// The record is a dotted version vector set, with one entry for each actor. An entry has the actor's current versions
// (`siblings`), and the timestamp up to which its versions are superseded (`discarded`). If the write at 60 supersedes
// the version at 50, `discarded` is 50, and `supersededAt` is 60. A value is a version that is not a tombstone.
//
// So an entry normally proves that a version is superseded, but garbage collection prunes entries without versions.
// Suppose that B superseded A, the entry of A has been pruned, and n3's disk is then restored from a snapshot that has
// only A. A plain merge would keep A as a sibling of B, on all replicas.
//
// The GC watermark replaces the proof. An in-sync replica has had every version up to its watermark, so if it lacks one
// of those, that version must not come back. Such a version is called stale here.
//
// - A resync finds the difference with `correctionOf`, and later applies it with `corrected`.
// - Until then, each incoming write does both steps for its own key: `correctedBy`.
// - A mirror finds stale values in what it receives with `staleSiblings`, and drops them with `withOmitted`.

/** The values of `copy` up to the watermark that `current` lacks. They are stale if `current` is in sync. */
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
   * The entries of the in-sync replicas. Unless the out-of-sync replica lacks one of an entry's values, its versions
   * are left out, and a merge takes only its discards.
   */
  readonly entries: readonly ActorEntry[];
}

/**
 * Compares `local`, the record of an out-of-sync replica, with `current`, that of an in-sync one.
 * @returns undefined if, up to the watermark, `local` has nothing stale and lacks no value
 */
export function correctionOf(
  local: SiblingsRecord,
  current: KvRecord | undefined,
  watermark: HlcTimestamp,
): Correction | undefined {
  const theirs = current?.mode === "siblings" ? current : undefined;
  // With the roles swapped, this finds the values that only the in-sync replica has.
  const missing = theirs === undefined ? [] : staleSiblings(theirs, local, watermark);
  // A tombstone resurrects nothing, so it normally stays. But if `local` lacks values, that delete may be what
  // discarded them. The tombstone is then listed as stale, so that `corrected` undoes the delete.
  const candidates =
    missing.length > 0
      ? local.siblings
      : local.siblings.filter(({ version }) => version.content !== undefined);
  const stale = candidates
    .filter((sibling) => sibling.timestamp <= watermark && !hasOrHasDiscarded(theirs, sibling))
    .map(dotOf);
  if (stale.length === 0 && missing.length === 0) return undefined;
  const entries = (theirs?.entries ?? []).map((entry) =>
    missing.some(({ actor }) => actor === entry.actor) ? entry : { ...entry, siblings: [] },
  );
  return { stale, entries };
}

/**
 * A version that the in-sync replica still lists as discarded needs no correction. It may have been superseded only
 * just now, and an ordinary merge removes it.
 */
function hasOrHasDiscarded(record: SiblingsRecord | undefined, dot: Dot): boolean {
  const entry = record?.entries.find(({ actor }) => actor === dot.actor);
  const isDiscarded = dot.timestamp <= (entry?.discarded ?? NO_TIMESTAMP);
  return isDiscarded || includesDot(entry?.siblings ?? [], dot);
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
 * Invariant: a stale write is undone as a whole, both its value and its discards. Suppose that all replicas have A at
 * timestamp 50. B supersedes it at 60, but reaches only n3, whose disk is then away until the watermark is 100. B now
 * looks stale. If only B were removed, n3's discard of A would spread, and the key would have no value on any replica.
 * So B is removed, and A is restored.
 *
 * But if a new write C discarded A at 120, the discard must stay: C may have been acknowledged a moment ago. A
 * `discarded` above 100 can only come from such a write. A lower one is undone if either of these shows that it is old:
 *
 * - The discarding write is at most 100. Its timestamp is `supersededAt`, which only an entry without versions has. For
 *   other entries, the record's `lastWriteAt` is an upper bound.
 * - The record still has a stale version like B, which is newer than A and so can have discarded it. Had C arrived,
 *   `correctedBy` would have removed B first.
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
  // The two signs that a discard is old, as listed above. `ours` is an entry of `local`.
  const isDiscardedByOldWrite = (value: Sibling, ours: ActorEntry): boolean => {
    if (value.timestamp > ours.discarded || ours.discarded > watermark) return false;
    const discardingWriteAt = ours.supersededAt ?? local.lastWriteAt;
    if (discardingWriteAt <= watermark) return true;
    return stale.some(({ timestamp }) => timestamp > value.timestamp);
  };
  const entries = new Map(entriesWithout(local, stale).map((entry) => [entry.actor, entry]));
  const added: ActorEntry[] = [];
  for (const theirs of correction.entries) {
    const ours = entries.get(theirs.actor);
    if (ours === undefined) {
      // We have no entry for this actor, for example because ours discarded their values and was then pruned.
      if (theirs.siblings.length > 0) added.push(theirs);
    } else if (theirs.siblings.some((value) => isDiscardedByOldWrite(value, ours))) {
      // A merge keeps the higher `discarded`, so ours is reset to let their values back in.
      entries.set(ours.actor, { ...ours, discarded: NO_TIMESTAMP, supersededAt: undefined });
      added.push(theirs);
    } else if (theirs.discarded > ours.discarded) {
      // They know of discards that the old disk has missed.
      added.push(theirs);
    }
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
  // A record without a write above the watermark may have been read before its replica had everything up to the
  // watermark, so what it lacks proves nothing.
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
