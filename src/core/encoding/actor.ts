import type { ActorId } from "../ids.ts";
import { ByteReader } from "./codec.ts";

export const ACTOR_BYTES = 12;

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
