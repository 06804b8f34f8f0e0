import { compareBytes } from "../encoding/bytes.ts";
import { later, NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { ActorId } from "../ids.ts";
import type { Sibling } from "../version/siblings/sibling.ts";

// The vector clocks of a `siblings` key: how replicas compare them (`coversEntries`) and merge them (`mergeEntries`),
// and how a write supersedes what its client has read (`afterContext`). `version/siblings/siblings.ts` applies these to
// whole records.
//
// They differ from those of the Dynamo paper (section 4.4) in two ways:
//
// - A clock has an HLC timestamp per actor instead of a counter. An actor is an identity under which a node writes.
// - A key has one clock for all its versions: a dotted version vector set. An actor's entry lists its live versions,
//   and the timestamp up to which its earlier ones are discarded. So a merge can tell a version that the other side has
//   superseded from one that it has never seen.
//
// Here is figure 3 of the paper, with the nodes Sx, Sy and Sz. Version Dn has the timestamp n, and the entry "1 [D2]"
// means that the actor's versions up to 1 are discarded, and D2 is live. "with Sx:1" is a causal context, which a read
// returns and the next write sends back.
//
//     step                             | entry of Sx | entry of Sy | entry of Sz | a read returns
//     Sx writes D1                     | 0 [D1]      |             |             | D1 with Sx:1
//     Sx writes D2 with Sx:1           | 1 [D2]      |             |             | D2 with Sx:2
//     Sy writes D3 with Sx:2           | 2 []        | 0 [D3]      |             | D3 with Sx:2 Sy:3
//     Sz writes D4 with Sx:2           | 2 []        |             | 0 [D4]      | D4 with Sx:2 Sz:4
//     merge of the last two            | 2 []        | 0 [D3]      | 0 [D4]      | D3 D4 with Sx:2 Sy:3 Sz:4
//     Sx writes D5 with Sx:2 Sy:3 Sz:4 | 2 [D5]      | 3 []        | 4 []        | D5 with Sx:5 Sy:3 Sz:4
//
// Sz has not received D3 when it writes D4. Neither record covers the other, so the writes are concurrent, and their
// merge keeps both as siblings. The client that writes D5 has read both. Its record covers all the earlier ones, so
// merging it with a stale replica brings nothing back.

/**
 * A vector clock without its versions: the newest timestamp that a client has seen of each actor. A read returns it,
 * and a write that sends it back supersedes exactly the versions that were read. One timestamp per actor is enough,
 * because a replica with a version has stored or discarded every earlier one of the same actor.
 */
export type CausalContext = ReadonlyMap<ActorId, HlcTimestamp>;

/** The empty context: a write with it supersedes nothing. */
export const NOTHING_SEEN: CausalContext = new Map();

/** A row of the dotted version vector: what a record knows of one actor. */
export interface ActorEntry {
  readonly actor: ActorId;
  /** This actor's versions up to this timestamp are superseded, whether or not they were ever stored here. */
  readonly discarded: HlcTimestamp;
  /** The versions above `discarded`, in ascending timestamp order. */
  readonly siblings: readonly Sibling[];
  /**
   * When the actor's last version was superseded, or later. If a write at 60 supersedes the version at 50, `discarded`
   * is 50 and this is 60. Set only in entries without siblings, and only in a prunable record.
   * It decides when garbage collection may prune (omit) the entry, and never which versions survive.
   */
  readonly supersededAt?: HlcTimestamp | undefined;
}

/** The timestamp of this actor's newest version, stored or discarded. */
export function newestOf({ discarded, siblings }: ActorEntry): HlcTimestamp {
  return siblings.at(-1)?.timestamp ?? discarded;
}

/**
 * The comparison: whether the first clock has seen all that `part` has, so that merging them would change nothing. If
 * neither of two clocks covers the other, they are concurrent. Both lists must be ordered by actor, as in a record.
 */
export function coversEntries(
  {
    entries,
    prunedUpTo,
  }: { readonly entries: readonly ActorEntry[]; readonly prunedUpTo: HlcTimestamp | undefined },
  part: readonly ActorEntry[],
): boolean {
  let at = 0;
  for (const entry of part) {
    let existing = entries[at];
    while (existing !== undefined && existing.actor < entry.actor) existing = entries[++at];
    const isCovered =
      existing?.actor === entry.actor
        ? coversEntry(existing, entry)
        : wouldBePruned(entry, prunedUpTo);
    if (!isCovered) return false;
  }
  return true;
}

function coversEntry(superset: ActorEntry, part: ActorEntry): boolean {
  if (superset.discarded < part.discarded) return false;
  // A merge keeps the later `supersededAt`. A `superset` without one has none to raise: it still has versions, or its
  // record is not prunable.
  if ((superset.supersededAt ?? Infinity) < (part.supersededAt ?? NO_TIMESTAMP)) return false;
  return part.siblings.every((sibling) => coversSibling(superset, sibling));
}

/** Whether the version is discarded or present. Under one timestamp, the greater bytes win (see `union`). */
function coversSibling(
  { discarded, siblings }: ActorEntry,
  { timestamp, bytes }: Sibling,
): boolean {
  if (timestamp <= discarded) return true;
  return siblings.some((own) => own.timestamp === timestamp && compareBytes(own.bytes, bytes) >= 0);
}

/**
 * The merge: for each actor, the higher `discarded` timestamp, and all versions of both sides above it. Taking only the
 * other side's versions that are newer than the newest local one would not be commutative, and would lose acknowledged
 * versions.
 */
export function mergeEntries(
  ours: readonly ActorEntry[],
  theirs: readonly ActorEntry[],
): readonly ActorEntry[] {
  const merged = new Map<ActorId, ActorEntry>();
  for (const entry of ours) merged.set(entry.actor, entry);
  for (const entry of theirs) {
    const existing = merged.get(entry.actor);
    merged.set(entry.actor, existing === undefined ? entry : mergeEntry(existing, entry));
  }
  return [...merged.values()];
}

function mergeEntry(a: ActorEntry, b: ActorEntry): ActorEntry {
  const discarded = a.discarded > b.discarded ? a.discarded : b.discarded;
  const siblings = union(a.siblings, b.siblings).filter(({ timestamp }) => timestamp > discarded);
  const supersededAt = siblings.length > 0 ? undefined : mergeSupersededAt(a, b);
  return { actor: a.actor, discarded, supersededAt, siblings };
}

/** The versions of one actor that are in either list. Both lists and the result are in ascending timestamp order. */
function union(a: readonly Sibling[], b: readonly Sibling[]): readonly Sibling[] {
  if (b.length === 0) return a;
  const byTimestamp = new Map<HlcTimestamp, Sibling>();
  for (const sibling of [...a, ...b]) {
    const other = byTimestamp.get(sibling.timestamp);
    // One replica may have replaced an expired version with a tombstone, whose flag makes its bytes greater: it wins.
    // Any other difference under one dot means a bug elsewhere, but replicas must still converge.
    if (other === undefined || compareBytes(sibling.bytes, other.bytes) > 0) {
      byTimestamp.set(sibling.timestamp, sibling);
    }
  }
  return [...byTimestamp.values()].toSorted((x, y) => x.timestamp - y.timestamp);
}

/** The first step of a write: discards every version that its context covers. The others remain as its siblings. */
export function afterContext(
  entries: readonly ActorEntry[],
  context: CausalContext,
): readonly ActorEntry[] {
  if (context.size === 0) return entries;
  const seen: ActorEntry[] = [];
  context.forEach((discarded, actor) => seen.push({ actor, discarded, siblings: [] }));
  return mergeEntries(entries, seen);
}

function wouldBePruned({ supersededAt }: ActorEntry, prunedUpTo = NO_TIMESTAMP): boolean {
  return supersededAt !== undefined && supersededAt <= prunedUpTo;
}

/**
 * If a client's context raises `discarded`, the old `supersededAt` is too early, and the entry would be pruned too
 * soon. A context has none of its own, so it is cleared, and `encodeSiblings` sets it to the record's last write.
 */
function mergeSupersededAt(a: ActorEntry, b: ActorEntry): HlcTimestamp | undefined {
  if (a.discarded > b.discarded && a.supersededAt === undefined) return undefined;
  if (b.discarded > a.discarded && b.supersededAt === undefined) return undefined;
  return later(a.supersededAt, b.supersededAt);
}
