import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import type { HeartbeatResponse } from "../../core/messages/heartbeat.ts";

/** What a node that holds nothing knows of how far the members have forgotten deletes. */
export class PeerWatermarks {
  readonly #members: () => readonly NodeId[];
  readonly #floors = new Map<NodeId, HlcTimestamp>();
  #highest = NO_TIMESTAMP;
  #clusterWatermark = NO_TIMESTAMP;

  constructor(members: () => readonly NodeId[]) {
    this.#members = members;
  }

  /** As in `Forgetting` */
  get highestWatermark(): HlcTimestamp {
    return this.#highest;
  }

  /** As in `Forgetting` */
  get clusterWatermark(): HlcTimestamp {
    return this.#clusterWatermark;
  }

  onHeard(member: NodeId, { floor: { floor } }: HeartbeatResponse): void {
    this.#floors.set(member, floor);
    this.#highest = Math.max(this.#highest, floor) as HlcTimestamp;
    const floors = this.#members().map((one) => this.#floors.get(one) ?? NO_TIMESTAMP);
    this.#clusterWatermark = Math.max(this.#clusterWatermark, Math.min(...floors)) as HlcTimestamp;
  }
}
