import type { HlcTimestamp } from "../hlc.ts";
import type { ActorId } from "../ids.ts";

/** Identifies one version of a key: the actor that created it, and its timestamp by that actor's clock. */
export interface Dot {
  readonly actor: ActorId;
  readonly timestamp: HlcTimestamp;
}

export function dotOf({ actor, timestamp }: Dot): Dot {
  return { actor, timestamp };
}

/** The dot as clients see it, the same from every node. Released clients parse it (`client/crdt/origin.ts`). */
export function dotText({ actor, timestamp }: Dot): string {
  return `${actor}-${timestamp.toString(36)}`;
}
