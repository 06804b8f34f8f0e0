// The messages that each operation sends, and which keys share them, compared with `testdata`. An outbox is sent in a
// microtask, so one more `await` for some keys of a batch would split its messages, and break no other guarantee.
// After an intended change, run this file with `--update` and read the diff.
import { expect, test } from "vitest";
import type { Mode } from "../../../src/core/buckets/bucket.ts";
import { KvError } from "../../../src/core/errors.ts";
import { parseBucketName } from "../../../src/core/ids.ts";
import type { BatchItem, BatchResult } from "../../../src/ports/operations.ts";
import { valueOf, VirtualCluster, writeIdOf } from "../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../support/virtual/virtual-node.ts";
import { get, put } from "./batching/support.ts";
import { Recorder } from "./recorder.ts";
import * as transactions from "./transactions/support.ts";

const MODES: readonly Mode[] = ["lww", "siblings", "strong"];
const KEYS = ["a", "b", "c", "d", "e", "f"];

async function open(mode: Mode, nodes = 3): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open({ nodes, bucket: { mode, ...propertiesOf(mode) } });
  // Until heartbeats have gone round, the choice of replicas depends on how the cluster started.
  await cluster.time.advance(3_000);
  return cluster;
}

function propertiesOf(mode: Mode): { readonly blindWrites?: "overwrite" } {
  return mode === "siblings" ? { blindWrites: "overwrite" } : {};
}

function outcomeOf(operation: Promise<unknown>): Promise<string> {
  return operation.then(
    () => "ok",
    (error: unknown) => (error instanceof KvError ? error.code : String(error)),
  );
}

function summaryOf(result: BatchResult): string | undefined {
  if (result.kind === "failed") return result.error.code;
  return result.kind === "read" ? valueOf(result.result) : "ok";
}

async function batch(node: VirtualNode, items: readonly BatchItem[]): Promise<unknown> {
  return (await node.operations.batch({ items, timeoutMs: undefined })).map(summaryOf);
}

/** Writes the keys while n1 is partitioned. */
async function writeWithoutN1(cluster: VirtualCluster, keys: readonly string[]): Promise<void> {
  const [n1, others] = [cluster.nodes.slice(0, 1), cluster.nodes.slice(1)];
  cluster.cut(n1, others);
  for (const key of keys) await cluster.run(cluster.node(2).put(key, "missed"));
  cluster.heal(n1, others);
  await cluster.untilConnected();
}

test.for(MODES)("single requests send the recorded messages (%s)", async (mode) => {
  const cluster = await open(mode);
  const recorder = new Recorder(cluster);
  const n1 = cluster.node(1);
  const writeId = writeIdOf("write-1");
  const read = (key: string): Promise<unknown> => n1.get(key).then(valueOf);
  await recorder.record("PUT of a new key", () => outcomeOf(n1.put("a", "1")));
  await recorder.record("PUT over it", () => outcomeOf(n1.put("a", "2", { writeId })));
  await recorder.record("its retry", () => outcomeOf(n1.put("a", "2", { writeId, attempt: 2 })));
  await recorder.record("GET", () => read("a"));
  await recorder.record("DELETE", () => outcomeOf(n1.delete("a")));
  await recorder.record("concurrent PUTs", () =>
    Promise.all([...KEYS, "b"].map((key) => outcomeOf(n1.put(key, "3")))),
  );
  await recorder.record("concurrent GETs", () => Promise.all(KEYS.map(read)));
  await writeWithoutN1(cluster, ["a"]);
  await recorder.record("GET of a key that n1 has missed", () => read("a"));
  await expect(recorder.text).toMatchFileSnapshot(`testdata/${mode}-single.txt`);
});

test.for(MODES)("batches send the recorded messages (%s)", async (mode) => {
  const cluster = await open(mode);
  const recorder = new Recorder(cluster);
  const n1 = cluster.node(1);
  const puts = (value: string): BatchItem[] => KEYS.map((key) => put(key, value, key + value));
  await recorder.record("PUTs of new keys", () => batch(n1, puts("1")));
  await recorder.record("PUTs over them", () => batch(n1, puts("2")));
  await recorder.record("GETs", () => batch(n1, KEYS.map(get)));
  await recorder.record("old and new keys, a session, a retry, a delete and a read", () =>
    batch(n1, [
      put("a", "3"),
      put("g", "3"),
      { ...put("b", "3"), session: "new" },
      { ...put("c", "2", "c2"), attempt: 2 },
      { ...put("h", "3", "h3"), attempt: 2 },
      { ...put("d", ""), content: undefined },
      get("e"),
      { ...get("f"), session: "new" },
    ]),
  );
  await recorder.record("several items per key", () =>
    batch(n1, [put("a", "4"), put("b", "4"), get("a"), get("b"), put("a", "5"), put("b", "5")]),
  );
  await writeWithoutN1(cluster, ["a", "c", "e"]);
  await recorder.record("GETs, of which n1 has missed a, c and e", () => batch(n1, KEYS.map(get)));

  const five = await open(mode, 5);
  const onFive = new Recorder(five);
  await onFive.record("PUTs on five nodes", () => batch(five.node(1), puts("1")));
  await onFive.record("GETs on five nodes", () => batch(five.node(1), KEYS.map(get)));
  await expect(`${recorder.text}\n${onFive.text}`).toMatchFileSnapshot(
    `testdata/${mode}-batch.txt`,
  );
});

test("a batch for buckets of all modes sends the recorded messages", async () => {
  const cluster = await open("lww");
  const n1 = cluster.node(1);
  const items: BatchItem[] = [];
  for (const mode of MODES) {
    const bucket = parseBucketName(mode);
    const properties = { mode, ...propertiesOf(mode) };
    await cluster.run(n1.change({ kind: "put", name: bucket, properties, expect: "absent" }));
    for (const nth of [1, 2, 3]) items.push({ ...put(`${mode}-${nth}`, "1"), bucket });
    for (const nth of [4, 5]) items.push({ ...get(`${mode}-${nth}`), bucket });
  }
  await cluster.time.advance(10_000);
  const recorder = new Recorder(cluster);
  await recorder.record("new keys", () => batch(n1, items));
  await recorder.record("the same again", () => batch(n1, items));
  await expect(recorder.text).toMatchFileSnapshot("testdata/mixed-batch.txt");
});

test("transactions send the recorded messages", async () => {
  const { ABSENT, add, at, put: set, readAll, transact } = transactions;
  const cluster = await open("strong");
  const recorder = new Recorder(cluster);
  const n1 = cluster.node(1);
  const run = (...operations: Parameters<typeof transact>[1]): Promise<string> =>
    outcomeOf(transact(n1, operations));
  await recorder.record("three new keys", () => run(set("a", "1"), set("b", "1"), set("c", "1")));
  await recorder.record("four writes and a check", () =>
    run(...["a", "b", "c", "d"].map((key) => set(key, "2")), { ...at("e"), condition: ABSENT }),
  );
  await recorder.record("a check that fails", () =>
    run(set("a", "3"), { ...set("b", "3"), condition: ABSENT }, set("c", "3")),
  );
  await recorder.record("an atomic read", () => readAll(n1, ["a", "b", "c"]));
  await recorder.record("two transactions on different keys", () =>
    Promise.all([run(add("a", 1), add("b", -1)), run(add("c", 1), add("d", -1))]),
  );
  await recorder.record("two transactions on the same keys", () =>
    Promise.all([run(set("a", "4"), set("b", "4")), run(set("a", "5"), set("b", "5"))]),
  );
  const c1 = await cluster.coordinator();
  await cluster.time.advance(3_000);
  await recorder.record("an abort with locked keys, on a coordinator-only node", () =>
    outcomeOf(transact(c1, [add("a", -9, 0), set("b", "6"), set("c", "6"), add("d", 1, 0)])),
  );
  await expect(recorder.text).toMatchFileSnapshot("testdata/transactions.txt");
});
