import type { QueryingAttempt } from "../../core/attempts/attempt.ts";
import { barrierNeeded, sizesOf } from "../../core/buckets/quorum-sizes.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import type { TimestampQuery } from "../../core/messages/key-group.ts";
import type { TimestampQueryResponse } from "../../core/messages/response.ts";
import type { Verdict } from "../../core/quorum/tally.ts";
import { WitnessQuorum } from "../../core/quorum/witness-quorum.ts";
import { responseAt, type GroupResponse } from "../../core/response.ts";
import type { Deadline } from "../rounds/deadline.ts";
import { GroupRound, type SubgroupQuorum } from "../rounds/group-round.ts";
import type { WritePlan } from "../rounds/replicate.ts";
import type { RoundModules } from "../rounds/round.ts";

/** A retried `lww` write that W replicas have just stored. */
export interface StoredRetry extends Pick<QueryingAttempt, "tag"> {
  readonly plan: WritePlan;
  readonly timestamp: HlcTimestamp;
  /** @param isSafe no other attempt can supersede a later write */
  readonly onChecked: (isSafe: boolean) => void;
}

/**
 * The last step of the retried `lww` writes in a batch, with one message per node. An earlier attempt of such a write
 * may still be in flight. Say it has timestamp 150, the retry is stored at 100, and the client's next write gets 101.
 * The earlier attempt could then arrive and overwrite that next write.
 *
 * Each attempt announces its timestamp to the replicas in its timestamp query phase, so this asks them for the highest
 * one. If that is above the retry's, or too few replicas respond, the write runs again as a single operation. That
 * raises the attempt barrier, which makes the key's later writes take timestamps above 150 (`raiseBarrier`).
 */
export function checkRetries(
  retries: readonly StoredRetry[],
  deadline: Deadline,
  modules: RoundModules,
): Promise<void> {
  return new GroupRound<TimestampQuery, TimestampQueryResponse, RetryCheck>(
    {
      name: "timestamp",
      quorums: retries.map((retry) => new RetryCheck(retry)),
      deadline,
      send: (replica, queries, onResponse, span) =>
        replica.queryTimestamps(queries, deadline.at, onResponse, span),
      onEnded: (ended) => {
        for (const { quorum, end } of ended) {
          const { retry, witnesses } = quorum;
          retry.onChecked(end === "met" && witnesses.highest <= retry.timestamp);
        }
      },
    },
    modules,
  ).run();
}

/** The quorum of one retry. It collects the highest timestamp that any attempt with this write id has announced. */
class RetryCheck implements SubgroupQuorum<TimestampQuery, TimestampQueryResponse> {
  readonly items: readonly TimestampQuery[];
  readonly replicas: readonly NodeId[];
  readonly first: number;
  readonly retry: StoredRetry;
  /**
   * Counts only the witnesses: the replicas that have stored the write. Their report is final, because an attempt that
   * queries one of them later finds the write id, and creates no version.
   */
  readonly witnesses: WitnessQuorum;

  constructor(retry: StoredRetry) {
    const { key, identity, preferenceList: replicas } = retry.plan;
    // The tag tells this attempt from the others. Without a timestamp, the query only asks, and announces no write.
    const attempt = { tag: retry.tag, timestamp: NO_TIMESTAMP };
    this.items = [{ key, idHash: identity.idHash, attempt }];
    this.replicas = replicas;
    this.first = replicas.length;
    this.retry = retry;
    this.witnesses = new WitnessQuorum({ replicas, needed: barrierNeeded(sizesOf(retry.plan)) });
  }

  add(node: NodeId, response: GroupResponse<TimestampQueryResponse>): void {
    this.witnesses.add(node, responseAt(response, 0));
  }

  verdict(): Verdict {
    return this.witnesses.verdict();
  }
}
