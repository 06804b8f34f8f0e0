import { hasOverlap, querySizeOf, sizesOf } from "../../core/buckets/quorum-sizes.ts";
import type { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { TimestampQueryResponse } from "../../core/messages/response.ts";
import { QueryQuorum } from "../../core/quorum/query-quorum.ts";
import { writeFailure, type WritePlan } from "./replicate.ts";
import { Round, type RoundModules } from "./round.ts";
import { earliestAttemptOf, type QueryingAttempt } from "../../core/attempts/attempt.ts";
import { crc32OfText } from "../../core/encoding/hash.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import { responseAt, type ReplicaResponse } from "../../core/response.ts";
import type { Instant } from "../../ports/clock.ts";
import type { TimestampQuery } from "../../core/messages/key-group.ts";
import { quorumFailure } from "./replica-selector.ts";
import { SharedRounds, type KeyResult, type KeyRound, type SharedPhase } from "./shared-rounds.ts";

/**
 * The timestamp query phase, the first round of an `lww` or `siblings` write (as in ABD). It asks replicas for the
 * key's highest timestamp, and whether they have seen this write id. With R + W > N they overlap every write and read
 * quorum. So the write goes above every version that was acknowledged or read, whatever the clocks say.
 *
 * @param order the key's replicas, in the order in which to query them
 * @param attempt from {@link announcedAttempt}; not the counter `plan.attempt`
 * @throws KvError `write-unavailable`; `write-unknown` for a retry, because an earlier attempt may have been applied
 */
export async function queryTimestamp(
  plan: WritePlan,
  order: readonly NodeId[],
  attempt: QueryingAttempt | undefined,
  modules: RoundModules,
): Promise<QueryQuorum> {
  const { key, deadline, identity } = plan;
  const size = querySizeOf(sizesOf(plan), order);
  const { needed } = size;
  const quorum = new QueryQuorum(size);
  const query = { key, idHash: identity.idHash, attempt };
  const round = new Round<TimestampQueryResponse>(
    {
      name: "timestamp",
      replicas: order,
      // How many replicas are queried at the start.
      first: needed,
      quorum,
      deadline,
      send: (replica, onResponse, span) =>
        replica.queryTimestamp(
          query,
          deadline.at,
          (response) => onResponse(refuseIfInconclusive(response, plan, modules.clock.now())),
          span,
        ),
    },
    modules,
  );
  const end = await round.run();
  if (end === "met") return quorum;
  throw queryFailure(plan, { end, needed, acked: quorum.acked, failed: round.requests });
}

/** The timestamp query of one key, as it is shared with others. */
interface KeyQuery extends KeyRound<TimestampQueryResponse>, TimestampQuery {
  readonly plan: WritePlan;
}

/** Runs {@link queryTimestamp} for the writes that start together, with one message per node. */
export class SharedQueries {
  readonly #modules: RoundModules;
  /** Either all queries of a message announce an attempt, or none does. */
  readonly #rounds: Readonly<
    Record<"announced" | "plain", SharedRounds<KeyQuery, TimestampQueryResponse>>
  >;

  constructor(modules: RoundModules) {
    const phase: SharedPhase<KeyQuery, TimestampQueryResponse> = {
      name: "timestamp",
      send: ({ replica, deadline }, queries, onResponse) =>
        replica.queryTimestamps(queries, deadline, (response) => {
          if (response.kind !== "ok") return onResponse(response);
          const now = modules.clock.now();
          const value = queries.map(({ plan }, at) =>
            refuseIfInconclusive(responseAt(response, at), plan, now),
          );
          onResponse({ kind: "ok", value });
        }),
    };
    this.#modules = modules;
    this.#rounds = {
      announced: new SharedRounds(phase, modules),
      plain: new SharedRounds(phase, modules),
    };
  }

  /** @throws as {@link queryTimestamp} */
  async query(
    plan: WritePlan,
    order: readonly NodeId[],
    attempt: QueryingAttempt | undefined,
  ): Promise<QueryQuorum> {
    const { key, deadline, identity, preferenceList } = plan;
    const size = querySizeOf(sizesOf(plan), order);
    const quorum = new QueryQuorum(size);
    const { needed } = size;
    const result = await this.#rounds[attempt === undefined ? "plain" : "announced"].run({
      preferenceList,
      first: needed,
      quorum,
      deadline,
      // A query carries no record.
      bytes: 0,
      key,
      idHash: identity.idHash,
      attempt,
      plan,
    });
    // The key needs a round of its own, for example because no other key joined it, or a replica refused its query.
    if (result === undefined) return await queryTimestamp(plan, order, attempt, this.#modules);
    if (result.end === "met") return quorum;
    throw queryFailure(plan, { ...result, needed, acked: quorum.acked });
  }
}

/**
 * What a write announces in its timestamp queries. An attempt is one try of a write; all have the same write id.
 * Replicas note it, because a stalled attempt could otherwise overwrite a later write. Say an `lww` attempt announces
 * timestamp 150 and stalls. Its retry finds the note, and makes later writes go above 150 (`attempt-barrier.ts`).
 *
 * Nothing is announced in two cases:
 *
 * - R + W ≤ N. The query may then miss the other attempts, so its responses would prove nothing.
 * - The plan has no `sentAfter`, the earliest time at which the client can have sent the attempt. Internal writes have
 *   none, and no write has one until the upgrade that introduced attempts is finalised.
 *
 * @param localClock mixed with the node's id, it makes the 32-bit `tag` that tells the attempts of one write apart
 * @param timestamp with which the attempt intends to write. An `lww` write may already know that it must exceed the
 * local clock, and the query's result can raise it further.
 */
export function announcedAttempt(
  plan: WritePlan,
  localClock: HlcTimestamp,
  { replicas }: Pick<RoundModules, "replicas">,
  timestamp = localClock,
): QueryingAttempt | undefined {
  if (plan.sentAfter === undefined || !hasOverlap(plan)) return undefined;
  return { tag: (crc32OfText(replicas.self) ^ localClock) >>> 0, timestamp };
}

/**
 * Turns "write id not found" into a refusal if the replica's memory of write ids is too short to prove it. For a first
 * attempt, it must reach back to `plan.sentAfter`, and for a retry 60 s further (`earliestAttemptOf`). If n2 remembers
 * only the last 20 s, it may have stored an earlier attempt and dropped its id, so it does not count for a retry.
 */
export function refuseIfInconclusive(
  response: ReplicaResponse<TimestampQueryResponse>,
  plan: WritePlan,
  now: Instant,
): ReplicaResponse<TimestampQueryResponse> {
  if (response.kind !== "ok") return response;
  const { known: foundWrite, report } = response.value;
  // Only a query that announces an attempt gets a report on the replica's memory.
  if (foundWrite !== undefined || report === undefined) return response;
  // `knownMs` is how far back the replica remembers the key's write ids.
  return report.knownMs >= now - earliestAttemptOf(plan)
    ? response
    : { kind: "refused", reason: "short-history" };
}

/** The error of a timestamp query phase that did not meet its quorum. */
export function queryFailure(
  plan: WritePlan,
  { end, needed, acked, failed }: KeyResult & { readonly needed: number; readonly acked: number },
): KvError {
  const detail = `${quorumFailure(end, { acked, needed, did: "responded" }, failed)}; nothing was written`;
  return writeFailure(plan, { outcome: "not-applied", needed, acked, detail });
}
