import { assert } from "../../assert.ts";
import { filterContext } from "../../causal/context.ts";
import {
  afterContext,
  coversEntries,
  mergeEntries,
  newestOf,
  type CausalContext,
  type ActorEntry,
} from "../../causal/vector-clock.ts";
import { later, NO_TIMESTAMP, type HlcTimestamp } from "../../hlc.ts";
import type { ActorId } from "../../ids.ts";
import type { RecordKey } from "../../record-key.ts";
import { withoutDead } from "./dead-siblings.ts";
import { mergeRecent, type RecentWrites } from "../recent-writes.ts";
import { Sibling } from "./sibling.ts";
import { encodeSiblings, type SiblingsRecord } from "./siblings-record.ts";
import type { Version } from "../version.ts";
import {
  mergeRetried,
  NO_RETRIES,
  supersededDuplicates,
  withoutCollected,
} from "./retried-writes.ts";
import { refOf, REPLACED_MAX } from "../../key-history/origin.ts";

// The two operations on the record of a `siblings` key: `supersede` applies a client's write, and `mergeSiblings`
// merges the records of two replicas. `causal/vector-clock.ts` decides which versions survive, and has a worked
// example. This file adds what a record needs besides: pruning, expiry and retries.
//
// Say that n1 writes A at 10. A client reads A, and writes B through n2 at 20. The record's entries are then:
//
//     n1: discarded 10, no versions
//     n2: B at 20
//
// The entry of n1 keeps a stale replica from bringing A back. Its `supersededAt` is when it lost its last version: 20.
// Once the cluster GC watermark reaches 20, no stale replica is left, and `encodeSiblings` prunes (omits) the entry.
// Only the newer, "prunable" record format stores `supersededAt`, and the watermark that was applied as `prunedUpTo`.
//
// Two lists make retries idempotent. `recent` has the ids of the latest writes. But a retry may miss an attempt that
// reached only a failed replica, and create a second version. It then marks its own, in `retried`, as the one that
// counts (see `retried-writes.ts`).

/** With pruning, the order of merges can decide whether a redundant entry remains, but never which versions do. */
export function mergeSiblings(
  key: RecordKey,
  stored: SiblingsRecord,
  incoming: SiblingsRecord,
): SiblingsRecord {
  // Nearly every record that arrives is the stored one plus one write.
  if (covers(stored, incoming)) return stored;
  if (covers(incoming, stored)) return incoming;
  const prunedUpTo = later(stored.prunedUpTo, incoming.prunedUpTo);
  return siblingsRecord(key, {
    entries: mergeEntries(entriesOf(stored, prunedUpTo), entriesOf(incoming, prunedUpTo)),
    prunedUpTo,
    recent: mergeRecent(stored.recent, incoming.recent),
    retried: mergeRetried(stored.retried, incoming.retried),
  });
}

export interface SupersedingWrite {
  readonly version: Version;
  readonly context: CausalContext;
  readonly recent: RecentWrites;
  /** Versions that have expired by then are dropped, so it must not be ahead of a correct clock. */
  readonly clock: HlcTimestamp;
  /** Marks up to this time are dropped. It is the highest local GC watermark: that of the most advanced member. */
  readonly watermark?: HlcTimestamp | undefined;
  /**
   * Entries superseded up to this time are pruned. It is the cluster's GC watermark: that of the least advanced member.
   * Without it, a record that is not in the prunable format stays so.
   */
  readonly pruneUpTo?: HlcTimestamp | undefined;
}

/**
 * Adds a version that supersedes exactly those in its causal context, and drops those that are deleted or expired at
 * `clock`. Its timestamp must be above everything that the record and the context know of its actor, so that a dot is
 * never reused.
 *
 * A delete that leaves other values only removes what its writer has seen, and adds no version. A tombstone is kept
 * only for a key with no values left, so that reads can report the delete, or in a bucket with a history.
 */
export function supersede(
  key: RecordKey,
  before: SiblingsRecord | undefined,
  { version, context, recent, clock, watermark = NO_TIMESTAMP, pruneUpTo }: SupersedingWrite,
): SiblingsRecord {
  const pruningWatermark = later(before?.prunedUpTo, pruneUpTo);
  assert(
    version.timestamp > (pruningWatermark ?? NO_TIMESTAMP),
    "a write is above the GC watermark",
  );
  const stored = before === undefined ? [] : entriesOf(before, pruningWatermark);
  const unsuperseded = afterContext(stored, withoutPruned(context, stored, pruningWatermark));
  const known = withoutDead(unsuperseded, (sibling) => sibling.isDeadAt(clock));
  const writerEntry = known.find(({ actor }) => actor === version.actor);
  assert(
    writerEntry === undefined || version.timestamp > newestOf(writerEntry),
    "a new dot is above all earlier dots of its actor",
  );
  const mergedRecent = mergeRecent(before?.recent ?? recent, recent);
  const leavesValues = known.some(({ siblings }) => siblings.length > 0);
  const retried = withoutCollected(before?.retried ?? NO_RETRIES, watermark);
  const recordOf = (entries: readonly ActorEntry[]): SiblingsRecord => {
    // The prunable format is longer, so a record changes to it only once it has an entry without versions. Most keys
    // have only ever had one actor, and never do.
    const isPrunable =
      before?.prunedUpTo !== undefined || entries.some(({ siblings }) => siblings.length === 0);
    const prunedUpTo = isPrunable ? pruningWatermark : undefined;
    return siblingsRecord(key, { entries, prunedUpTo, recent: mergedRecent, retried });
  };
  const isDelete = version.content === undefined;
  const removed = version.origin && removedSiblings(stored, known);
  // Each tombstone that stays for a history takes the place of a value, so repeated deletes do not grow the record.
  const isRecorded = removed?.some((sibling) => !sibling.isDeadAt(clock)) === true;
  if (isDelete && leavesValues && !isRecorded) return recordOf(known);
  const entry: ActorEntry = {
    actor: version.actor,
    discarded: writerEntry?.discarded ?? NO_TIMESTAMP,
    siblings: [
      ...(writerEntry?.siblings ?? []),
      Sibling.of(removed ? naming(version, removed) : version),
    ],
  };
  return recordOf([...known.filter((other) => other !== writerEntry), entry]);
}

function removedSiblings(
  before: readonly ActorEntry[],
  after: readonly ActorEntry[],
): readonly Sibling[] {
  const kept = new Set(after.flatMap(({ siblings }) => siblings));
  return before.flatMap(({ siblings }) => siblings).filter((each) => !kept.has(each));
}

/** In a bucket with a history, a version names those that its write removes. */
function naming(version: Version, removed: readonly Sibling[]): Version {
  const replaces = removed.slice(0, REPLACED_MAX).map((each) => refOf(each.version));
  return { ...version, origin: { user: version.origin?.user, replaces } };
}

/** The values that would remain as siblings of a write with this context, at this clock reading. */
export function survivors(
  before: SiblingsRecord | undefined,
  { context, clock }: { readonly context: CausalContext; readonly clock: HlcTimestamp },
): readonly Sibling[] {
  return afterContext(before?.entries ?? [], context)
    .flatMap((entry) => entry.siblings)
    .filter((sibling) => !sibling.isDeadAt(clock));
}

type SiblingsState = Pick<SiblingsRecord, "entries" | "prunedUpTo" | "recent" | "retried">;

/** The record with some of its parts replaced. */
export function withChanges(
  key: RecordKey,
  { entries, prunedUpTo, recent, retried }: SiblingsRecord,
  changes: Partial<SiblingsState>,
): SiblingsRecord {
  return siblingsRecord(key, { entries, prunedUpTo, recent, retried, ...changes });
}

/**
 * Encodes the record, without the duplicates of superseded writes. Say that two attempts of PUT A have each created a
 * version, and a client has read and overwritten only the marked one. The other must go too, or A would come back.
 */
function siblingsRecord(
  key: RecordKey,
  { entries, prunedUpTo, recent, retried }: SiblingsState,
): SiblingsRecord {
  if (retried.marks.length === 0) return encodeSiblings(key, entries, recent, retried, prunedUpTo);
  const siblings = entries.flatMap((entry) => entry.siblings);
  const duplicates = supersededDuplicates(siblings, retried);
  const left = withoutDead(entries, (sibling) => duplicates.has(sibling));
  return encodeSiblings(key, left, recent, retried, prunedUpTo);
}

/** Whether merging the two results in the first. */
function covers(superset: SiblingsRecord, part: SiblingsRecord): boolean {
  return (
    later(superset.prunedUpTo, part.prunedUpTo) === superset.prunedUpTo &&
    coversEntries(superset, entriesOf(part, superset.prunedUpTo)) &&
    mergeRecent(superset.recent, part.recent) === superset.recent &&
    mergeRetried(superset.retried, part.retried) === superset.retried
  );
}

/**
 * The record's entries, ready to be merged into a result with this `prunedUpTo`. If the result is prunable and the
 * record is not, its entries without versions lack a `supersededAt`. They get the time of the record's last write,
 * which is the latest at which they can have been superseded.
 */
function entriesOf(
  record: SiblingsRecord,
  prunedUpTo: HlcTimestamp | undefined,
): readonly ActorEntry[] {
  if (prunedUpTo === undefined || record.prunedUpTo !== undefined) return record.entries;
  const supersededAt = record.lastWriteAt;
  return record.entries.map((entry) =>
    entry.siblings.length === 0 ? { ...entry, supersededAt } : entry,
  );
}

/**
 * A client's context without the actors whose entries this record has pruned. The clients of a busy key would otherwise
 * put each entry back for ever. Dropping them is safe: this replica has had every version up to `prunedUpTo`, so if it
 * has no entry for an actor, that actor's versions up to then are superseded on all replicas.
 */
function withoutPruned(
  context: CausalContext,
  entries: readonly ActorEntry[],
  prunedUpTo: HlcTimestamp | undefined,
): CausalContext {
  if (prunedUpTo === undefined) return context;
  let actors: ReadonlySet<ActorId> | undefined;
  return filterContext(context, (actor, seen) => {
    if (seen > prunedUpTo) return true;
    actors ??= new Set(entries.map((entry) => entry.actor));
    return actors.has(actor);
  });
}
