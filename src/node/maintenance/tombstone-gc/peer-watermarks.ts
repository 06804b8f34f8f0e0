import { NO_TIMESTAMP, type HlcTimestamp } from "../../../core/hlc.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { HeartbeatResponse } from "../../../core/messages/heartbeat.ts";
import { SiblingsLimit } from "./siblings-limit.ts";

/**
 * The GC watermarks as a coordinator-only node sees them. It stores no data, so it takes no part in `TombstoneGc`, and
 * only follows the local watermarks that the members report in their heartbeat responses.
 */
export class PeerWatermarks {
  /** The timestamp that a watermark must exceed before it applies to `siblings` records. */
  readonly siblingsLimit = new SiblingsLimit();
  /** The highest write fence that any member has reported. */
  highestFence = NO_TIMESTAMP;
  readonly #members: () => readonly NodeId[];
  readonly #watermarks = new Map<NodeId, HlcTimestamp>();
  #highest = NO_TIMESTAMP;
  #clusterWatermark = NO_TIMESTAMP;

  constructor(members: () => readonly NodeId[]) {
    this.#members = members;
  }

  /** The highest local watermark of any member. Some replica may have collected tombstones up to it. */
  get highestWatermark(): HlcTimestamp {
    return this.#highest;
  }

  /** The lowest local watermark of all members. No older version below it can reappear. */
  get clusterWatermark(): HlcTimestamp {
    return this.#clusterWatermark;
  }

  onHeartbeatResponse(
    member: NodeId,
    { watermark: { highestFence, local, siblingsAbove } }: HeartbeatResponse,
  ): void {
    this.siblingsLimit.note(siblingsAbove);
    if (highestFence > this.highestFence) this.highestFence = highestFence;
    this.#watermarks.set(member, local);
    this.#highest = Math.max(this.#highest, local) as HlcTimestamp;
    const all = this.#members().map((one) => this.#watermarks.get(one) ?? NO_TIMESTAMP);
    this.#clusterWatermark = Math.max(this.#clusterWatermark, Math.min(...all)) as HlcTimestamp;
  }
}
