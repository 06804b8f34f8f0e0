import { messageOf } from "../../core/errors.ts";
import type { Cluster } from "../cluster-api.ts";
import type { AnyOperation } from "../../test-bench/checker/history.ts";
import { operationFields } from "../../test-bench/checker/lines/operation-line.ts";
import type { RecordedHistory, Recorder } from "./api.ts";
import { CallLog, type Call } from "./call-log.ts";
import { counterOperations } from "./counter-operations.ts";
import { isRejected } from "./endings.ts";
import { FaultLog } from "./fault-log.ts";
import { registerOperations } from "./register-operations.ts";

/** A real test cluster skips a few seconds of its own time when a fault begins or ends. */
const SKIPPED_MS_PER_FAULT = 10_000;

/** Records the calls of the clients that you give it, and the cluster's faults. The keys must not exist yet. */
export function createRecorder(cluster: Cluster): Recorder {
  if (typeof cluster?.recover !== "function")
    throw new TypeError("createRecorder takes the cluster of simulate or startTestCluster");
  const now = strictClock();
  const [calls, faults] = [new CallLog(now), new FaultLog(now)];
  const restorers = [...faults.watch(cluster)];
  const clients = new Set<object>();
  let finished: Promise<RecordedHistory> | undefined;

  const record: Recorder["record"] = (client) => {
    if (finished !== undefined) throw new Error("this recorder has finished: create another one");
    if (typeof client?.batch !== "function")
      throw new TypeError(
        "record takes a KvClient; it also records the JSON buckets of that client",
      );
    if (!clients.has(client)) restorers.push(...calls.watch(client));
    clients.add(client);
    return client;
  };
  const finish = async (): Promise<RecordedHistory> => {
    try {
      await calls.untilIdle();
      return await readBack(cluster, calls, faults);
    } finally {
      for (const restore of restorers) restore();
    }
  };
  return {
    record,
    finish() {
      if (finished === undefined) record(cluster.client);
      return (finished ??= finish());
    },
  };
}

/**
 * Nanoseconds that never repeat. Virtual time stands still between a response and the next call, and the checkers take
 * calls that touch for concurrent, so they would miss most stale reads.
 */
function strictClock(): () => number {
  const begun = performance.now();
  let last = -1;
  return () => (last = Math.max(last + 1, Math.round((performance.now() - begun) * 1e6)));
}

async function readBack(
  cluster: Cluster,
  log: CallLog,
  faults: FaultLog,
): Promise<RecordedHistory> {
  const { client } = cluster;
  try {
    const { buckets } = await client.admin.buckets();
    const bucketOf = ({ bucket }: Call) => buckets.find(({ name }) => name === bucket);
    const writes = log.calls.filter(
      (it) => it.kind !== "get" && bucketOf(it) !== undefined && !isRejected(it),
    );
    const written = new Map(writes.map((call) => [call.name, call]));
    await Promise.all([...written.values()].map(({ key, bucket }) => client.get(key, { bucket })));
    const skippedMs = "seed" in cluster ? 0 : SKIPPED_MS_PER_FAULT * faults.faults.length;
    const aheadMs = faults.clockAheadMs + skippedMs;
    const unchecked = new Map(log.unchecked);
    const operations = [...Map.groupBy(log.calls, ({ name }) => name)].flatMap<AnyOperation>(
      ([name, calls]) => {
        const bucket = calls[0] && bucketOf(calls[0]);
        if (bucket === undefined || unchecked.has(name)) return [];
        const isCounter = calls.some(({ kind }) => kind === "increment");
        const ofKey = isCounter
          ? counterOperations(calls, bucket)
          : registerOperations(calls, bucket, aheadMs);
        if (ofKey === undefined)
          unchecked.set(
            name,
            "it is a counter that can expire, or that put() or delete() has written",
          );
        return ofKey ?? [];
      },
    );
    return {
      operations: operations.sort((a, b) => a.call - b.call).map(operationFields),
      faults: faults.faults,
      unchecked: [...unchecked].map(([key, reason]) => ({ key, reason })),
    };
  } catch (cause) {
    throw new Error(
      `the recorder could not read the keys back; call cluster.recover() first: ${messageOf(cause)}`,
      { cause },
    );
  }
}
