import { querySizeOf } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import type { TimestampQuery } from "../../core/messages/key-group.ts";
import type { TimestampQueryResponse } from "../../core/messages/response.ts";
import { QueryQuorum } from "../../core/quorum/query-quorum.ts";
import type { QuorumSize, Verdict } from "../../core/quorum/tally.ts";
import { responseAt, type GroupResponse, type ReplicaResponse } from "../../core/response.ts";
import { BUGGIFY_PAUSE_MS } from "../../ports/buggify.ts";
import { sleep, type Clock } from "../../ports/clock.ts";
import { writePlanOf, type ProtocolModules } from "../protocol.ts";
import {
  assignPromptly,
  needsSecondQuery,
  recordAbove,
  type AssignedTimestamp,
} from "../rounds/assign-timestamp.ts";
import { announcedAttempt, refuseIfInconclusive, queryFailure } from "../rounds/query-timestamp.ts";
import { connectionFailure, writeFailure, type WritePlan } from "../rounds/replicate.ts";
import { cachedCosts, queryOrder } from "../rounds/round.ts";
import { mayBeRetry } from "../rounds/attempt-barrier.ts";
import { GroupRound, type EndedSubgroup, type SubgroupQuorum } from "../rounds/group-round.ts";
import type { GroupRun, Group, GroupedKey, WriteItem } from "./plan.ts";
import { replicateGroup, type PlannedRecord, type SubgroupWrite } from "./replicate-group.ts";
import type { Dot } from "../../core/version/dot.ts";
import { checkRetries, type StoredRetry } from "./barrier-group.ts";
import { restoreBase, restoredRecord } from "../rounds/restore-write.ts";

interface KeyWrite extends TimestampQuery {
  /** The key's place in the batch, through which its result is reported. */
  readonly grouped: GroupedKey<WriteItem>;
  readonly plan: WritePlan;
  /** This node's timestamp and writer identity. The record gets a higher timestamp if the query finds a newer one. */
  readonly assigned: AssignedTimestamp & Dot;
  /** The responses to this key's timestamp query. `SubgroupQuery` counts whole messages instead. */
  readonly query: QueryQuorum;
  /** Set for the write of a restore: see `restoreBase`. */
  readonly base: number | undefined;
}

type KeyRecord = PlannedRecord & Pick<KeyWrite, "attempt" | "grouped">;

/**
 * How long the keys whose query has ended wait for the others, to share their write phase. It is long, because a split
 * write phase doubles the messages and commits just when the nodes are overloaded.
 */
const QUERY_LINGER_MS = 500;

/** The dummy response that `SubgroupQuery` counts for each successful message. */
const RESPONDED: ReplicaResponse<TimestampQueryResponse> = {
  kind: "ok",
  value: { newest: NO_TIMESTAMP, known: undefined },
};

/**
 * Writes a group of a batch's `lww` keys, with one message per node in each phase. Each key takes the same steps as a
 * single write (`lww/write.ts`):
 *
 * 1. Query its replicas for the key's newest timestamp, and whether they know its write id.
 * 2. Give the record a timestamp above that.
 * 3. Send the record to all replicas, and wait for W of them.
 *
 * A subgroup is the keys that have the same replicas. A key that needs more than these steps leaves the group, and runs
 * as a single write (`runAsSingle`).
 */
export async function writeGroup(
  { subgroups, quorumSize: w }: Group<WriteItem>,
  run: GroupRun,
  modules: ProtocolModules,
): Promise<void> {
  const { deadline } = run;
  const costs = cachedCosts(modules.replicas);
  const quorums: SubgroupQuery[] = [];
  for (const keys of subgroups.values()) {
    const { extra, preferenceList, replicas } = keys[0].target;
    const size = querySizeOf(
      { n: replicas.n, r: replicas.r, w, extra },
      queryOrder(costs, preferenceList),
    );
    const writes: KeyWrite[] = [];
    for (const grouped of keys) {
      const { item: request, target } = grouped;
      try {
        const plan = writePlanOf(
          { request, content: request.content, target, w, deadline },
          modules,
        );
        const assigning = assignPromptly(plan, modules.timestamps);
        const assigned = assigning instanceof Promise ? await assigning : assigning;
        const { restoreStart } = request;
        const base = restoreStart === undefined ? undefined : restoreBase(restoreStart, modules);
        // This attempt's id (`tag`) and timestamp. Replicas note them, so that other attempts of the write
        // learn of this one. Undefined if retries have no guarantee, as with R + W ≤ N.
        const attempt =
          base === undefined ? announcedAttempt(plan, assigned.timestamp, modules) : undefined;
        const { key, identity } = plan;
        const query = new QueryQuorum(size);
        writes.push({
          key,
          idHash: identity.idHash,
          attempt,
          grouped,
          plan,
          assigned,
          query,
          base,
        });
      } catch (error) {
        if (!(error instanceof KvError)) throw error;
        run.settle(grouped, { kind: "failed", error });
      }
    }
    if (writes.length > 0) quorums.push(new SubgroupQuery(writes, size, modules.clock));
  }
  if (quorums.length === 0) return;
  await new GroupRound<KeyWrite, TimestampQueryResponse, SubgroupQuery>(
    {
      name: "timestamp",
      lingerMs: QUERY_LINGER_MS,
      quorums,
      deadline,
      send: (replica, queries, onResponse, span) =>
        replica.queryTimestamps(queries, deadline.at, onResponse, span),
      onEnded: (ended) => runWritePhase(ended, run, modules),
    },
    modules,
  ).run();
}

/**
 * Runs the write phase. A retry then checks that no other attempt has announced a higher timestamp, which could arrive
 * late and overwrite the client's next write. If one has, the retry runs again as a single write, which makes the key's
 * later writes exceed that timestamp.
 */
async function runWritePhase(
  ended: readonly EndedSubgroup<SubgroupQuery>[],
  run: GroupRun,
  modules: ProtocolModules,
): Promise<void> {
  const quorums: SubgroupWrite<KeyRecord>[] = [];
  for (const each of ended) {
    const queried = failUnlessConnected(triageQueried(each, run), run, modules);
    const writes = queried.map(({ assigned, attempt, base, grouped, key, plan, query }) => ({
      attempt,
      grouped,
      plan,
      key,
      record:
        base === undefined
          ? recordAbove(plan, query, assigned)
          : restoredRecord(plan, base, assigned),
    }));
    if (writes.length > 0) quorums.push({ writes, replicas: each.quorum.replicas });
  }
  if (modules.buggify("pause-before-write")) await sleep(modules.clock, BUGGIFY_PAUSE_MS);
  const retries: StoredRetry[] = [];
  await replicateGroup(quorums, modules, ({ attempt, grouped, plan, record }, acked) => {
    if (acked instanceof KvError) return run.settle(grouped, { kind: "failed", error: acked });
    const { timestamp } = record;
    const version = { timestamp, writeId: plan.identity.writeId };
    const quorum = { needed: plan.w, acked, epoch: grouped.target.epoch };
    const written = { kind: "write", result: { version, context: undefined, quorum } } as const;
    // A first attempt needs no check, and one that was not announced has no guarantee to check.
    if (attempt === undefined || !mayBeRetry(plan)) return run.settle(grouped, written);
    const onChecked = (isSafe: boolean): void =>
      isSafe
        ? run.settle(grouped, written)
        : run.runAsSingle({ at: grouped.at, item: asRetry(grouped.item) });
    retries.push({ plan, tag: attempt.tag, timestamp, onChecked });
  });
  if (retries.length > 0) await checkRetries(retries, run.deadline, modules);
}

/** Returns the writes that go on to the write phase. The others fail, or run as single operations. */
function triageQueried(
  { quorum: { items, first: needed }, end, selector }: EndedSubgroup<SubgroupQuery>,
  run: GroupRun,
): readonly KeyWrite[] {
  const ready: KeyWrite[] = [];
  for (const write of items) {
    const { grouped, plan, query } = write;
    if (end !== "met") {
      const failure = { end, needed, acked: query.acked, failed: selector.requests };
      run.settle(grouped, { kind: "failed", error: queryFailure(plan, failure) });
    } else if (query.witnesses.length > 0) {
      // A replica has stored the write id. That version must be replicated, instead of creating a second.
      run.runAsSingle({ at: grouped.at, item: itemOfKnownWrite(write) });
    } else if (needsSingleWrite(write)) {
      run.runAsSingle(grouped);
    } else {
      ready.push(write);
    }
  }
  return ready;
}

/** If the stored write has the same content, this counts as a retry, so that no failure reports "not applied". */
function itemOfKnownWrite({ grouped: { item }, plan, query }: KeyWrite): WriteItem {
  const { contentHash } = plan.identity;
  const wasStored = query.witnesses.some(({ write }) => write.contentHash === contentHash);
  return wasStored ? asRetry(item) : item;
}

function asRetry(item: WriteItem): WriteItem {
  return { ...item, attempt: Math.max(2, item.attempt) };
}

function needsSingleWrite({ assigned, base, plan, query }: KeyWrite): boolean {
  // A replica has refused the key, so that the key's own quorum is not met.
  if (query.verdict() !== "met") return true;
  if (base !== undefined) return query.newest > base;
  // A replica has seen the query of another attempt, although the client calls this one the first.
  if (query.hasRival && plan.isRetry !== true) return true;
  // The replicas disagree on a timestamp above the assigned one. A retry may have been acknowledged between their
  // responses, so the write id must be looked up again.
  return needsSecondQuery(plan, query, assigned);
}

/** Fails the writes of one subgroup unless W of its replicas are connected. */
function failUnlessConnected(
  writes: readonly KeyWrite[],
  run: GroupRun,
  modules: ProtocolModules,
): readonly KeyWrite[] {
  const failure = writes[0] && connectionFailure(writes[0].plan, modules);
  if (failure === undefined) return writes;
  for (const { grouped, plan } of writes) {
    run.settle(grouped, { kind: "failed", error: writeFailure(plan, failure) });
  }
  return [];
}

/**
 * The timestamp query of the keys that share their replicas. It is met when enough replicas have responded, whatever
 * they said about each key. If it waited for every key's own quorum, one refused key would delay all others.
 */
class SubgroupQuery implements SubgroupQuorum<KeyWrite, TimestampQueryResponse> {
  readonly items: readonly KeyWrite[];
  readonly replicas: readonly NodeId[];
  /** How many replicas are queried at first: as many as the quorum needs. */
  readonly first: number;
  readonly #messages: QueryQuorum;
  readonly #clock: Clock;

  constructor(
    writes: readonly KeyWrite[],
    size: QuorumSize & { readonly least: number },
    clock: Clock,
  ) {
    this.#clock = clock;
    this.items = writes;
    this.replicas = size.replicas;
    this.first = size.needed;
    this.#messages = new QueryQuorum(size);
  }

  add(node: NodeId, response: GroupResponse<TimestampQueryResponse>): void {
    this.#messages.add(node, response.kind === "ok" ? RESPONDED : response);
    const now = this.#clock.now();
    // `refuseIfInconclusive` turns "write id not found" into a refusal if the replica's memory of ids is too short to
    // tell.
    this.items.forEach(({ query, plan }, at) =>
      query.add(node, refuseIfInconclusive(responseAt(response, at), plan, now)),
    );
  }

  /** Responses are long overdue. With R + W ≤ N, the quorums now accept `size.least` instead of `size.needed`. */
  noteLongDelay(): void {
    this.#messages.noteLongDelay();
    for (const { query } of this.items) query.noteLongDelay();
  }

  verdict(): Verdict {
    return this.#messages.verdict();
  }
}
