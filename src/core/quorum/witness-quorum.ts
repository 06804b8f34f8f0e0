import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { NodeId } from "../ids.ts";
import type { TimestampQueryResponse } from "../messages/response.ts";
import type { ReplicaResponse } from "../response.ts";
import { Tally, type QuorumSize, type Verdict } from "./tally.ts";

/**
 * The quorum of the last step of a retried `lww` or `siblings` write. Another attempt with the same write id, a rival,
 * may have stalled after its timestamp query phase, and could still overwrite a later write. Each attempt announces its
 * timestamp to the replicas in that phase, so the retry asks them for rivals before it is acknowledged. If there may be
 * one, `coordinator/retries/attempt-barrier.ts` makes sure that it loses against later writes.
 *
 * Only a witness counts towards the quorum: a replica that has stored the write. A rival that queries it from now on
 * finds the write id and stops, so a witness's report is final.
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

  /** Whether a witness has been queried by another attempt, or cannot rule that out. */
  get mayHaveRival(): boolean {
    return this.#mayHaveRival;
  }

  verdict(): Verdict {
    return this.#tally.verdict();
  }

  get acked(): number {
    return this.#tally.succeeded;
  }
}
