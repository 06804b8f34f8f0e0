import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import type { HeartbeatResponse } from "../../core/messages/heartbeat.ts";

/** The GC watermarks as a coordinator-only node sees them, taken from the members' heartbeat responses. */
export class PeerWatermarks {
  readonly #members: () => readonly NodeId[];
  readonly #floors = new Map<NodeId, HlcTimestamp>();
  #highest = NO_TIMESTAMP;
  #clusterWatermark = NO_TIMESTAMP;

  constructor(members: () => readonly NodeId[]) {
    this.#members = members;
  }

  /** See `TombstoneGc.highestWatermark`. */
  get highestWatermark(): HlcTimestamp {
    return this.#highest;
  }

  /** See `TombstoneGc.clusterWatermark`. */
  get clusterWatermark(): HlcTimestamp {
    return this.#clusterWatermark;
  }

  onHeartbeatResponse(member: NodeId, { floor: { floor } }: HeartbeatResponse): void {
    this.#floors.set(member, floor);
    this.#highest = Math.max(this.#highest, floor) as HlcTimestamp;
    const floors = this.#members().map((one) => this.#floors.get(one) ?? NO_TIMESTAMP);
    this.#clusterWatermark = Math.max(this.#clusterWatermark, Math.min(...floors)) as HlcTimestamp;
  }
}
