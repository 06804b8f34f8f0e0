import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import type { TimestampQueryResponse } from "../../core/messages/response.ts";
import { QueryQuorum } from "../../core/quorum/query-quorum.ts";
import { responseAt } from "../../core/response.ts";
import type { GroupResponse, ReplicaResponse } from "../../core/response.ts";
import { BUGGIFY_PAUSE_MS } from "../../ports/buggify.ts";
import { sleep } from "../../ports/clock.ts";
import { writePlanOf } from "../protocol.ts";
import type { ProtocolModules } from "../protocol.ts";
import { assignPromptly, recordAbove } from "../rounds/assign-timestamp.ts";
import { queryFailure, querySizeOf } from "../rounds/query-timestamp.ts";
import { connectionFailure, writeFailure } from "../rounds/replicate.ts";
import type { WritePlan } from "../rounds/replicate.ts";
import { replicateGroup } from "../rounds/replicate-group.ts";
import type { PlannedRecord } from "../rounds/replicate-group.ts";
import { queryOrder, Round } from "../rounds/round.ts";
import type { GroupRun } from "./group-run.ts";
import type { Group, GroupedKey, WriteItem } from "./plan.ts";

interface KeyWrite {
  readonly grouped: GroupedKey<WriteItem>;
  readonly plan: WritePlan;
  readonly query: QueryQuorum;
}

/** Stands for a whole message in the quorum that counts messages. */
const RESPONDED: ReplicaResponse<TimestampQueryResponse> = {
  kind: "ok",
  value: { newest: NO_TIMESTAMP, known: undefined },
};

/** Writes `lww` keys in the three steps of `lww/write.ts`, with one round for all keys in each phase. */
export async function writeGroup(
  { first, keys, quorumSize: w }: Group<WriteItem>,
  run: GroupRun,
  modules: ProtocolModules,
): Promise<void> {
  const { deadline } = run;
  const { epoch, extra, preferenceList, replicas } = first.target;
  modules.timestamps.prepare();
  const order = queryOrder(modules.replicas, preferenceList);
  const size = querySizeOf({ extra, r: replicas.r, w }, order);
  const all = keys.map((grouped): KeyWrite => {
    const { item: request, target } = grouped;
    const plan = writePlanOf({ request, content: request.content, target, w, deadline }, modules);
    return { grouped, plan, query: new QueryQuorum(size) };
  });
  const queried = await queryTimestamps(all, size, run, modules);
  const failure = connectionFailure({ extra, preferenceList, w }, modules);
  if (failure !== undefined) {
    for (const { grouped, plan } of queried) {
      run.settle(grouped, { kind: "failed", error: writeFailure(plan, failure) });
    }
    return;
  }
  if (modules.buggify("pause-before-write")) await sleep(modules.clock, BUGGIFY_PAUSE_MS);
  const writes: (PlannedRecord & Pick<KeyWrite, "grouped">)[] = [];
  for (const { grouped, plan, query } of queried) {
    try {
      const assigned = await assignPromptly(plan, modules.timestamps);
      writes.push({ grouped, plan, key: plan.key, record: recordAbove(plan, query, assigned) });
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      run.settle(grouped, { kind: "failed", error });
    }
  }
  await replicateGroup(writes, order, modules, ({ grouped, plan, record }, acked) => {
    if (acked instanceof KvError) return run.settle(grouped, { kind: "failed", error: acked });
    const version = { stamp: record.stamp, writeId: plan.identity.writeId };
    const result = { version, context: undefined, quorum: { needed: w, acked, epoch } };
    run.settle(grouped, { kind: "write", result });
  });
}

/**
 * The timestamp query phase. The round counts messages, so that a key that some replica refuses does not delay the
 * rest. Such a key is written by itself, and so is a write that a replica already has.
 *
 * @returns the writes that go on to be assigned a timestamp
 */
async function queryTimestamps(
  writes: readonly KeyWrite[],
  size: ReturnType<typeof querySizeOf>,
  run: GroupRun,
  modules: ProtocolModules,
): Promise<readonly KeyWrite[]> {
  const { deadline } = run;
  const { needed, replicas } = size;
  const messages = new QueryQuorum(size);
  const quorum = {
    add(node: NodeId, response: GroupResponse<TimestampQueryResponse>): void {
      messages.add(node, response.kind === "ok" ? RESPONDED : response);
      writes.forEach(({ query }, at) => query.add(node, responseAt(response, at)));
    },
    hurry(): void {
      messages.hurry();
      for (const { query } of writes) query.hurry();
    },
    verdict: () => messages.verdict(),
  };
  const queries = writes.map(({ plan }) => ({ key: plan.key, idHash: plan.identity.idHash }));
  const round = new Round<readonly ReplicaResponse<TimestampQueryResponse>[]>(
    {
      name: "learn",
      replicas,
      first: needed,
      quorum,
      deadline,
      send: (replica, onResponse, span) =>
        replica.queryTimestamps(queries, deadline.at, onResponse, span),
    },
    modules,
  );
  const end = await round.run();
  return writes.filter(({ grouped, plan, query }) => {
    if (end !== "met") {
      const error = queryFailure(plan, { end, needed, acked: query.acked, round });
      run.settle(grouped, { kind: "failed", error });
    } else if (query.witnesses.length > 0) {
      const { at, item } = grouped;
      const { contentHash } = plan.identity;
      // After an earlier attempt, no failure may report that the write was not applied.
      const isRetry = query.witnesses.some(({ write }) => write.contentHash === contentHash);
      run.drop({ at, item: isRetry ? { ...item, attempt: Math.max(2, item.attempt) } : item });
    } else if (query.verdict() === "met") return true;
    else run.drop(grouped);
    return false;
  });
}
