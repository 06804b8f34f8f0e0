import { filterContext, mergeContexts } from "../../causal/context.ts";
import type { CausalContext, ActorEntry } from "../../causal/vector-clock.ts";
import { KvError } from "../../errors.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../hlc.ts";
import type { ActorId, WriteId } from "../../ids.ts";
import type { RecordKey } from "../../record-key.ts";
import { clientContext } from "./client-context.ts";
import { dotText, type Dot } from "../dot.ts";
import type { Sibling } from "./sibling.ts";
import { supersede, survivors, type SupersedingWrite } from "./siblings.ts";
import type { SiblingsRecord } from "./siblings-record.ts";
import { isSubActor, SUB_ACTORS_MAX, subActorOf } from "./sub-actors.ts";

// The rules by which the sequencer of a `siblings` key turns a client's write into the key's next record: its
// timestamp and actor, the limits on siblings, and the causal context for the response.
//
// A node gets a new actor after each crash. A record is a version vector with one entry per actor, which holds that
// actor's remaining versions. `record.siblings` lists them all, tombstones and expired values included.

/** Limit on the total size of a key's siblings, as known to the sequencer of a new one. */
const SIBLINGS_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Limit on all versions of a key, since `siblingsMax` counts only values. A tombstone or expired value stays as long as
 * an older version of its actor is live (see `withoutDead`), and takes about 50 bytes.
 */
const VERSIONS_MAX = 1_024;
/**
 * Limit on the entries of a version vector, at 30 bytes each. An entry is pruned an hour after it lost its last
 * version, so a key reaches the limit only if it is written after each of this many crashes while tombstone GC stalls.
 */
export const ACTORS_MAX = 16_384;
/**
 * The limit on N of a `siblings` bucket, at both sites of a two-way mirror together. Every replica can add siblings to
 * a key, and the merged record must still fit into one message between nodes.
 */
export const SIBLINGS_REPLICAS_MAX = 7;
/**
 * Limit on the merged size of siblings that replicas created during a network partition; it must fit into one message.
 */
export const MERGED_SIBLINGS_BYTES_MAX = SIBLINGS_REPLICAS_MAX * SIBLINGS_BYTES_MAX;

/**
 * The key's highest timestamp from any source. A new version's timestamp must be above it.
 *
 * @param queried the highest timestamp that the replicas have reported
 */
export function highestTimestamp(
  queried: HlcTimestamp,
  before: SiblingsRecord | undefined,
  context: CausalContext,
): HlcTimestamp {
  let newest = Math.max(queried, before?.lastWriteAt ?? NO_TIMESTAMP) as HlcTimestamp;
  for (const timestamp of context.values()) {
    if (timestamp > newest) newest = timestamp;
  }
  return newest;
}

/**
 * Checks `siblingsMax` before a client writes a value. Deletes and replication skip this check.
 *
 * @param write.clock versions that have expired by then do not count
 * @throws KvError `too-many-siblings`
 */
export function checkSiblings(
  before: SiblingsRecord | undefined,
  write: {
    readonly context: CausalContext;
    readonly siblingsMax: number;
    readonly writeId: WriteId;
    readonly clock: HlcTimestamp;
  },
): void {
  const { siblingsMax, writeId } = write;
  // A fast path: there is room even if the write supersedes nothing.
  if ((before?.siblings.length ?? 0) < siblingsMax) return;
  const remaining = survivors(before, write);
  if (remaining.length < siblingsMax) return;
  throw new KvError(
    "too-many-siblings",
    `${remaining.length} siblings would remain in addition to the new value, but the bucket allows ${siblingsMax} in total`,
    { writeId, siblings: remaining.map(dotText) },
  );
}

/**
 * The record that the sequencer sends to the replicas.
 *
 * @throws KvError `context-too-large`, `too-many-siblings`
 */
export function successor(
  key: RecordKey,
  before: SiblingsRecord | undefined,
  write: SupersedingWrite,
): SiblingsRecord {
  const record = supersede(key, before, write);
  const { writeId, content } = write.version;
  if (record.entries.length > ACTORS_MAX) {
    const detail = `${record.entries.length} actors (writer identities of nodes) have written the key since its version vector was last pruned, but it can list only ${ACTORS_MAX}; the key accepts writes again when tombstone garbage collection advances, which needs all members and the bucket's mirror`;
    throw new KvError("context-too-large", detail, { writeId });
  }
  // A delete is exempt from the limits below, so that a key that has reached them can still be emptied.
  if (content === undefined) return record;
  const refuse = (detail: string): KvError =>
    new KvError("too-many-siblings", detail, {
      writeId,
      siblings: survivors(before, write).map(dotText),
    });
  const count = record.siblings.length;
  if (count > VERSIONS_MAX) {
    throw refuse(
      `${count - 1} versions would remain in addition to the new value, mostly tombstones or expired values that are newer than a live one`,
    );
  }
  // A single value is subject only to the bucket's limit on value size.
  if (record.bytes.length > SIBLINGS_BYTES_MAX && count > 1) {
    throw refuse(`the siblings of the key would have ${record.bytes.length} bytes together`);
  }
  return record;
}

/**
 * A write without a context adds a sub-actor only to a record with fewer entries. Most such writers never send one, and
 * would use up the sub-actors of those that do.
 */
const BLIND_ENTRIES_MAX = 4;

/** What a writer has seen of a key. */
interface Writer {
  readonly context: CausalContext;
  /** Reads may have omitted the versions up to this timestamp that are superseded. */
  readonly watermark?: HlcTimestamp;
}

/**
 * The actor of a new value: one whose earlier versions the writer has all seen, so that {@link contextAfterWrite} can
 * include the value. That is the node's `own`, a sub-actor that the record lists, or a new one, in this order.
 *
 * A record with {@link SUB_ACTORS_MAX} entries gets no new sub-actor, which keeps contexts small. The value then goes to
 * `own`, and remains as a sibling of its writer's next value unless the writer reads first.
 *
 * @param writer.clock versions that have expired by then are dropped by the write
 */
export function actorFor(
  own: ActorId,
  before: SiblingsRecord | undefined,
  writer: Writer & { readonly clock: HlcTimestamp; readonly hasSentContext: boolean },
): ActorId {
  if (before === undefined) return own;
  const isFullySeen = (actor: ActorId): boolean => {
    const seen = writer.context.get(actor) ?? NO_TIMESTAMP;
    const isUnseen = (it: Sibling): boolean => it.timestamp > seen && !it.isDeadAt(writer.clock);
    return (
      !entryOf(before, actor)?.siblings.some(isUnseen) && knowsSuperseded(writer, before, actor)
    );
  };
  if (isFullySeen(own)) return own;
  let unused: ActorId | undefined;
  for (let index = 0; index < SUB_ACTORS_MAX; index++) {
    const actor = subActorOf(own, index);
    if (entryOf(before, actor) === undefined) unused ??= actor;
    else if (isFullySeen(actor)) return actor;
  }
  const entriesMax = writer.hasSentContext ? SUB_ACTORS_MAX : BLIND_ENTRIES_MAX;
  return unused !== undefined && before.entries.length < entriesMax ? unused : own;
}

/**
 * The causal context to return after a write: the writer's context plus, if possible, its new version.
 *
 * Invariant: it covers no version that the writer has not seen. A context covers all of an actor's versions up to a
 * timestamp. Suppose that one actor creates A at 10 for one client, and B at 11 for another that has not seen A. A
 * context with B would cover A too, and that client's next write would discard a value that it never saw. So B is
 * included only if both of these hold, as {@link actorFor} tries to arrange:
 *
 * - `isAlone`: the record has no other version of the actor.
 * - `knowsOlder`: the writer has seen the actor's versions that were superseded earlier. If another write replaced A,
 *   a replica that has missed that write still has A, and a context with B would discard it there.
 */
export function contextAfterWrite(
  { actor, timestamp }: Dot,
  write: Writer & { readonly before: SiblingsRecord | undefined; readonly record: SiblingsRecord },
): CausalContext {
  const { context, before, record } = write;
  const [only, ...others] = entryOf(record, actor)?.siblings ?? [];
  const isAlone = only?.timestamp === timestamp && others.length === 0;
  const knowsOlder = knowsSuperseded(write, before, actor);
  const seen = reportedPart(context, record);
  return isAlone && knowsOlder ? mergeContexts(seen, new Map([[actor, timestamp]])) : seen;
}

/**
 * Whether the writer has seen the actor's superseded versions. This is waived if reads no longer report them, because
 * no writer could then meet it: they omit those up to the watermark, and all but 32 actors that have no version left.
 */
function knowsSuperseded(
  { context, watermark = NO_TIMESTAMP }: Writer,
  record: SiblingsRecord | undefined,
  actor: ActorId,
): boolean {
  const discardedUpTo = entryOf(record, actor)?.discarded ?? NO_TIMESTAMP;
  if (discardedUpTo <= Math.max(context.get(actor) ?? NO_TIMESTAMP, watermark)) return true;
  return !isSubActor(actor) && !clientContext(record).has(actor);
}

function entryOf(record: SiblingsRecord | undefined, actor: ActorId): ActorEntry | undefined {
  return record?.entries.find((entry) => entry.actor === actor);
}

/**
 * The context without the actors that a read of the record would not report. Otherwise the context of a client that
 * only writes, and passes each context on, would grow with every new actor.
 */
function reportedPart(context: CausalContext, record: SiblingsRecord): CausalContext {
  if (context.size === 0) return context;
  const reported = clientContext(record);
  return filterContext(context, (actor) => reported.has(actor));
}
