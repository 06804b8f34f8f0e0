import { ACTOR_BYTES, readActor } from "../encoding/actor.ts";
import { ByteReader, ByteWriter, DecodeError } from "../encoding/codec.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { ActorId } from "../ids.ts";
import type { CausalContext } from "./vector-clock.ts";

// Combines and encodes causal contexts: vector clocks without their versions. `vector-clock.ts` explains them.

export const CONTEXT_ENTRY_BYTES = ACTOR_BYTES + 8;

/** All that either has seen: the later timestamp for each actor. */
export function mergeContexts(a: CausalContext, b: CausalContext): CausalContext {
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

/**
 * The encoding is the same on the wire and within a client's token, with sizes in bytes:
 *
 *     (actor, 12 | timestamp, 8) for each actor, actors ascending
 */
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
