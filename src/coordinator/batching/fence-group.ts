import type { QueryingAttempt } from "../../core/attempts/attempt.ts";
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
import { witnessSizeOf } from "../rounds/fence-attempts.ts";

/** A retried `lww` write that W replicas have just stored. */
export interface StoredRetry extends Pick<QueryingAttempt, "tag"> {
  readonly plan: WritePlan;
  readonly timestamp: HlcTimestamp;
  /** @param isSafe no other attempt can supersede a later write */
  readonly onChecked: (isSafe: boolean) => void;
}

/**
 * The last step of the retried `lww` writes in a batch, with one message per node. An earlier attempt of such a write
 * may still be in flight. If its timestamp is higher than the stored one, it could arrive after the client's next write
 * and overwrite that. So this queries the replicas for the timestamps of other attempts. A write for which one may be
 * higher runs again as a single operation, which fences it (`fenceAttempts`).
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
  /** Counts only the replicas that have stored the write: no further attempt can pass its query on those. */
  readonly witnesses: WitnessQuorum;

  constructor(retry: StoredRetry) {
    const { key, identity, preferenceList: replicas } = retry.plan;
    // The tag tells this attempt from the others. Without a timestamp, the query only asks, and announces no write.
    const attempt = { tag: retry.tag, timestamp: NO_TIMESTAMP };
    this.items = [{ key, idHash: identity.idHash, attempt }];
    this.replicas = replicas;
    this.first = replicas.length;
    this.retry = retry;
    this.witnesses = new WitnessQuorum(witnessSizeOf(retry.plan, replicas));
  }

  add(node: NodeId, response: GroupResponse<TimestampQueryResponse>): void {
    this.witnesses.add(node, responseAt(response, 0));
  }

  verdict(): Verdict {
    return this.witnesses.verdict();
  }
}
