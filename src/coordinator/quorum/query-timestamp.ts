import { earliestAttemptOf, type QueryingAttempt } from "../../core/attempts/attempt.ts";
import { querySizeOf, sizesOf, writesNeeded } from "../../core/buckets/quorum-sizes.ts";
import type { TimestampQuery } from "../../core/messages/key-group.ts";
import type { TimestampQueryResponse } from "../../core/messages/response.ts";
import { QueryQuorum } from "../../core/quorum/query-quorum.ts";
import type { Instant } from "../../ports/clock.ts";
import type { RoundModules } from "../engine/engine.ts";
import type { Phase } from "../engine/phase.ts";
import { Round } from "../engine/round.ts";
import { writeFailure } from "./replicate.ts";
import type { WritePlan } from "./write-plan.ts";

const PLAIN_QUERY: Phase<TimestampQuery, TimestampQueryResponse> = {
  name: "timestamp",
  label: "learn",
  setsHedgingDelay: true,
  splitsWhenOverdue: true,
  precedesWrite: true,
  send: ({ replica, deadline, span }, query, onResponse) =>
    replica.queryTimestamp(query, deadline, onResponse, span),
  sendMany: ({ replica, deadline, span }, queries, onResponse) =>
    replica.queryTimestamps(queries, deadline, onResponse, span),
};
/** A phase of its own, because either all queries of a message announce an attempt, or none does. */
export const ANNOUNCED_QUERY: typeof PLAIN_QUERY = { ...PLAIN_QUERY };

/**
 * The timestamp query phase, the first round of an `lww` or `siblings` write (as in ABD). It asks replicas for the
 * key's highest timestamp, and whether they have seen this write id. With R + W > N they overlap every write and read
 * quorum. So the write goes above every version that was acknowledged or read, whatever the clocks say.
 *
 * @param attempt from `announcedAttempt`; not the counter `plan.attempt`
 * @throws KvError `write-unavailable`; `write-unknown` for a retry, because an earlier attempt may have been applied
 */
export async function queryTimestamp(
  plan: WritePlan,
  attempt: QueryingAttempt | undefined,
  { engine }: Pick<RoundModules, "engine">,
  until?: Instant,
): Promise<QueryQuorum> {
  const { key, opContext, write, preferenceList: replicas } = plan;
  const size = querySizeOf(sizesOf(plan), replicas);
  const round = new Round({
    phase: attempt === undefined ? PLAIN_QUERY : ANNOUNCED_QUERY,
    item: { key, idHash: write.identity.idHash, attempt },
    sharedKey: key,
    replicas,
    first: size.needed,
    quorum: new QueryQuorum(size, earliestAttemptOf(plan.write)),
    opContext,
    until,
  });
  if ((await engine.run(round)) === "met") return round.quorum;
  const counts = { acked: round.quorum.acked, needed: size.least };
  // Only R can make the query need more replicas than the write itself.
  const cause =
    size.least > writesNeeded(plan)
      ? `; the bucket has R=${plan.r}, and with R + W > N a write needs R replicas even at W=${plan.w}`
      : "";
  const detail = `${round.describeFailure(counts, "responded")}${cause}; nothing was written`;
  throw writeFailure(plan, { outcome: "not-applied", ...counts, detail });
}
