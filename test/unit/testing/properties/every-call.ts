// A property over all the calls that a recorder sees. The cluster is correct, so any violation is a false alarm.
import * as fc from "fast-check";
import type { KvClient } from "../../../../src/client/client.ts";
import {
  assertConsistent,
  createRecorder,
  runSchedule,
  schedules,
  simulate,
  type FaultName,
} from "../../../../src/testing/testing.ts";

const buckets = { lww: {}, siblings: { mode: "siblings" }, strong: { mode: "strong" } };
const STRONG = { bucket: "strong" };

type Perform = (kv: KvClient, bucket: string, id: string) => Promise<unknown>;

/** Deletes in a `siblings` bucket need a context, and conditions need a `strong` one. */
const CALLS: Readonly<Record<string, Perform>> = {
  get: (kv, bucket) => kv.get("k", { bucket }),
  put: (kv, bucket) => kv.put("k", "the same value", { bucket }),
  bytes: (kv, bucket) =>
    kv.put(Buffer.from("k"), Uint8Array.of(0xff, 0), {
      bucket,
      ...(bucket !== "strong" && { w: "all" }),
    }),
  json: (kv, bucket, id) => kv.jsonBucket(bucket).put("k", { id }),
  expiring: (kv, bucket, id) => kv.put("k", id, { bucket, ttlSeconds: 2 }),
  aborted: (kv, bucket, id) => kv.put("k", id, { bucket, signal: AbortSignal.timeout(2) }),
  retried: (kv, bucket, writeId) =>
    kv
      .put("k", writeId, { bucket, writeId })
      .catch(() => kv.put("k", writeId, { bucket, writeId, isRetry: true })),
  delete: (kv, bucket) =>
    bucket === "lww" ? kv.delete("k", { bucket }) : kv.update("k", () => null, { bucket }),
  update: (kv, bucket, id) => kv.update("k", () => id, bucket === "lww" ? STRONG : { bucket }),
  create: (kv, _, id) => kv.put("k", id, { ...STRONG, ifAbsent: true }),
  batch: (kv, bucket, value) =>
    kv.batch([
      { op: "put", bucket, key: "k", value },
      { op: "get", bucket, key: "k" },
      { op: "increment", ...STRONG, key: "up" },
    ]),
  increment: (kv, _, writeId) => {
    const send = () => kv.increment("up", { ...STRONG, writeId, max: 5 });
    return send().catch(send);
  },
  both: (kv) => kv.increment("both", { ...STRONG, by: 2 }).then(() => kv.refund("both", STRONG)),
  count: (kv) => kv.get("up", STRONG),
  transact: async (kv, _, id) => {
    await kv.put("t", id, STRONG);
    await kv.transact((tx) => void tx.in(kv.jsonBucket("strong")).delete("t"));
    return kv.get("t", STRONG);
  },
};

export function everyCall(faults?: readonly FaultName[]) {
  const operations = fc.record({
    call: fc.constantFrom("get", "get", "get", ...Object.keys(CALLS)),
    node: fc.constantFrom("any", "n1", "n2"),
  });
  const bucket = fc.constantFrom(...Object.keys(buckets));
  return fc.asyncProperty(
    schedules(fc, { operations, faults }),
    bucket,
    async (schedule, bucket) => {
      const history = await simulate({ seed: schedule.seed, buckets }, async (cluster) => {
        const recorder = createRecorder(cluster);
        const clients = {
          any: cluster.client,
          n1: cluster.clientOf("n1"),
          n2: cluster.clientOf("n2"),
        };
        await runSchedule(cluster, schedule, ({ call, node }, index) =>
          CALLS[call]?.(recorder.record(clients[node]), bucket, `id-${index}`),
        );
        return recorder.finish();
      });
      assertConsistent(history, { pre: fc.pre });
    },
  );
}
