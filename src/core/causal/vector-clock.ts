import { ByteReader, ByteWriter, DecodeError } from "../encoding/codec.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { ActorId } from "../ids.ts";

/**
 * A vector clock (strictly, a version vector): the versions of a `siblings` key that a client or a replica has seen. A
 * read returns it as the causal context, and a write that sends it back supersedes exactly those versions.
 *
 * It has one timestamp per actor, which covers all of that actor's versions up to then. That is enough, because a
 * replica with a version has stored or discarded every earlier one of the same actor. The encoding is the same on disk,
 * on the wire and within a client's token, with sizes in bytes:
 *
 *     (actor, 12 | timestamp, 8) for each actor, actors ascending
 */
export type CausalContext = ReadonlyMap<ActorId, HlcTimestamp>;

/** The empty context: a write with it supersedes nothing. */
export const NOTHING_SEEN: CausalContext = new Map();

export const ACTOR_BYTES = 12;
export const CONTEXT_ENTRY_BYTES = ACTOR_BYTES + 8;

/** All that either has seen: the later timestamp for each actor. `siblings/siblings.ts` merges the versions under them. */
export function mergeVectorClocks(a: CausalContext, b: CausalContext): CausalContext {
  if (b.size === 0) return a;
  if (a.size === 0) return b;
  const joined = new Map(a);
  for (const [actor, timestamp] of b) {
    const other = joined.get(actor);
    if (other === undefined || timestamp > other) joined.set(actor, timestamp);
  }
  return joined;
}

/** Returns `context` itself if every entry passes, as in nearly every write. */
export function filterContext(
  context: CausalContext,
  passes: (actor: ActorId, timestamp: HlcTimestamp) => boolean,
): CausalContext {
  for (const [actor, timestamp] of context) {
    if (!passes(actor, timestamp)) return new Map([...context].filter((entry) => passes(...entry)));
  }
  return context;
}

/** The entries of `context` that name a version beyond `known`. */
export function uncoveredBy(known: CausalContext, context: CausalContext): CausalContext {
  return new Map([...context].filter(([actor, timestamp]) => timestamp > (known.get(actor) ?? 0)));
}

export function encodeContext(context: CausalContext): Uint8Array {
  const writer = new ByteWriter(context.size * CONTEXT_ENTRY_BYTES);
  let before = "";
  for (const [actor, timestamp] of context) {
    // The context of a record is sorted already.
    if (actor < before)
      return encodeContext(new Map([...context].toSorted(([a], [b]) => (a < b ? -1 : 1))));
    before = actor;
    writer.hex(actor);
    writer.u64(timestamp);
  }
  return writer.written();
}

/**
 * A direct-mapped cache from an actor's 12 bytes, as three words, to its id. A few actors write nearly all records.
 * Reusing their strings saves decoding them, and hashing them for each Map.
 */
const recentActors: { readonly words: readonly [number, number, number]; readonly id: ActorId }[] =
  [];
const RECENT_ACTOR_SLOTS = 256;

/** @throws DecodeError */
export function readActor(reader: ByteReader): ActorId {
  const { at, source } = reader;
  // `| 0` makes the words signed 32-bit integers, which V8 can store without allocating.
  const first = reader.u32() | 0;
  const second = reader.u32() | 0;
  const third = reader.u32() | 0;
  const slot = ((first ^ second ^ third) >>> 0) % RECENT_ACTOR_SLOTS;
  const known = recentActors[slot];
  if (known?.words[0] === first && known.words[1] === second && known.words[2] === third)
    return known.id;
  const id = new ByteReader(source, at).hex(ACTOR_BYTES) as ActorId;
  recentActors[slot] = { words: [first, second, third], id };
  return id;
}

/** @throws DecodeError */
export function decodeContext(bytes: Uint8Array): CausalContext {
  const reader = new ByteReader(bytes);
  const context = new Map<ActorId, HlcTimestamp>();
  let before = "";
  while (!reader.ended) {
    const actor = readActor(reader);
    if (actor <= before) throw new DecodeError("context actors out of order");
    before = actor;
    context.set(actor, reader.u64() as HlcTimestamp);
  }
  return context;
}
