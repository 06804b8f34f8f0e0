import type { ReplicaResponse } from "../response.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { NodeId } from "../ids.ts";
import type { ListResponse } from "../messages/list.ts";
import { Tally, type QuorumSize, type Verdict } from "./tally.ts";

/** The quorum of a listing: collects pages of keys from R replicas of the same partitions, for the caller to merge. */
export class ListQuorum {
  readonly #tally: Tally;
  readonly #pages: ListResponse[] = [];

  constructor(size: QuorumSize) {
    this.#tally = new Tally(size);
  }

  add(node: NodeId, response: ReplicaResponse<ListResponse>): void {
    this.#tally.add(node, response.kind);
    if (response.kind === "ok") this.#pages.push(response.value);
  }

  verdict(): Verdict {
    return this.#tally.verdict();
  }

  get acked(): number {
    return this.#tally.succeeded;
  }

  get pages(): readonly ListResponse[] {
    return this.#pages;
  }

  /** The highest clock reading among the responding replicas. */
  get clock(): HlcTimestamp {
    return this.#pages.reduce<HlcTimestamp>(
      (max, { clock }) => (clock > max ? clock : max),
      NO_TIMESTAMP,
    );
  }
}
