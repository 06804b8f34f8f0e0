import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { EMPTY_BYTES } from "../../../../src/core/encoding/bytes.ts";
import { partitionOfRecordKey } from "../../../../src/core/record-key.ts";
import { salvageDatabase } from "../../../../src/node/resync/salvage.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import { newerBytes } from "../../../support/fakes/newer-version.ts";
import { valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import { addressOf, APPLIED, refused, ReplicaBench, writeOf } from "../support.ts";

const KEY = addressOf("k");
const NEWER = newerBytes(KEY, writeOf("k", "of the future", 9).record.bytes);
const REFUSED = refused("newer-record");

/** A replica that holds a record which only a newer version can read, beside another. */
async function returned(): Promise<ReplicaBench> {
  const bench = await ReplicaBench.open();
  bench.write(writeOf("other", "value"));
  await bench.settle();
  bench.disk.overwrite(KEY, NEWER);
  return bench;
}

test("a record that a newer version wrote is refused to readers and writers, and stays as it is", async () => {
  const bench = await returned();
  const answers = [
    bench.read("k"),
    bench.queryTimestamp("k"),
    bench.write(writeOf("k", "newest", 99)),
    bench.prove("k", writeOf("k", "proven", 98).record),
    bench.prove("k", undefined),
  ];
  const other = bench.write(writeOf("other", "changed", 3));
  const forgotten = bench.store.commits.maintain({ kind: "purge", key: KEY, canPurge: () => true });
  await bench.settle();
  expect(answers).toEqual(answers.map(() => REFUSED));
  expect(other).toEqual(APPLIED);
  expect(await forgotten).toEqual(REFUSED[0]);
  expect(bench.disk.get(KEY)).toEqual(NEWER);
  expect(bench.telemetry.gauge("quarantinedRecords")).toBe(0);
  const lines = bench.telemetry.lines.filter(({ level }) => level === "error");
  expect(lines.map(({ message }) => message)).toEqual([
    expect.stringContaining("a newer version wrote a stored record"),
  ]);
});

test("a listing of its range is refused for the same reason", async () => {
  const bench = await returned();
  const partitions = [partitionOfRecordKey(KEY)];
  const range = { bucket: DEFAULT_BUCKET, prefix: EMPTY_BYTES, after: undefined };
  const answers: unknown[] = [];
  const request = { range, partitions, entriesMax: 10, withRecent: false };
  bench.replica.list(request, 60_000, (answer) => answers.push(answer));
  await bench.settle();
  expect(answers).toEqual(REFUSED);
});

test("salvage keeps it, also from a record of this version that is found later", async () => {
  const [from, to] = [new MemoryDisk(), new MemoryDisk()];
  const [source, target] = [await from.open(), await to.open()];
  await source.batch([{ key: KEY, value: NEWER }], { sync: true });
  expect(await salvageDatabase({ from: source, to: target })).toEqual({
    kept: 1,
    damaged: 0,
    gaps: 0,
  });
  const older = writeOf("k", "of today", 99).record.bytes;
  await source.batch([{ key: KEY, value: older }], { sync: true });
  await salvageDatabase({ from: source, to: target });
  expect(to.get(KEY)).toEqual(NEWER);
});

test("the others go on serving its key, and never change it (N=3)", async () => {
  const cluster = await VirtualCluster.open({});
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  await cluster.run(n1.put("k", "first", { w: 3 }));
  await cluster.run(n3.stop());
  n3.disk.overwrite(KEY, NEWER);
  await cluster.run(n3.start());
  await cluster.connected();
  for (const node of [n1, n2, n3]) {
    await cluster.run(node.put("k", `by ${node.id}`));
    expect(valueOf(await cluster.run(node.get("k")))).toBe(`by ${node.id}`);
  }
  await cluster.time.advance(120_000);
  expect(n3.disk.get(KEY)).toEqual(NEWER);
  const { replicas } = await cluster.run(n1.explain("k"));
  expect(replicas.find(({ node }) => node === n3.id)?.failure).toEqual(REFUSED[0]);
});
