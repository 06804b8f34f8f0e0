import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { NodeId } from "../ids.ts";
import type { TimestampQueryResponse } from "../messages/response.ts";
import type { ReplicaResponse } from "../response.ts";
import { Tally, type QuorumSize, type Verdict } from "./tally.ts";

/**
 * The quorum of the last step of a retried `lww` or `siblings` write, which asks the replicas whether another attempt
 * (a rival) has queried them and may still write. Only a witness counts: a replica that has stored the write. Any rival
 * that queries it later finds the write id and stops, so its report is final.
 */
export class WitnessQuorum {
  readonly #tally: Tally;
  #highest: HlcTimestamp = NO_TIMESTAMP;
  #mayHaveRival = false;

  constructor(size: QuorumSize) {
    this.#tally = new Tally(size);
  }

  add(node: NodeId, response: ReplicaResponse<TimestampQueryResponse>): void {
    const { known, report } = response.kind === "ok" ? response.value : {};
    // `known` is the replica's entry for this write id, and `report` what it knows of the other attempts.
    if (known === undefined || report === undefined) return this.#tally.add(node, "refused");
    this.#tally.add(node, "ok");
    this.#highest = Math.max(this.#highest, report.rival, known.timestamp) as HlcTimestamp;
    // A replica that may have forgotten attempts, as after a restart, cannot rule a rival out.
    this.#mayHaveRival ||= report.rival > NO_TIMESTAMP || !report.hasAllAttempts;
  }

  /** The highest timestamp that any attempt has announced to these replicas, or has stored on them. */
  get highest(): HlcTimestamp {
    return this.#highest;
  }

  /** Whether another attempt may have passed its query. */
  get mayHaveRival(): boolean {
    return this.#mayHaveRival;
  }

  verdict(): Verdict {
    return this.#tally.verdict();
  }

  get acked(): number {
    return this.#tally.yes;
  }
}
