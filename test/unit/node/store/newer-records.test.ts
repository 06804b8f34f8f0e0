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

/** A replica with one normal record and one in a newer release's format. */
async function benchWithNewerRecord(): Promise<ReplicaBench> {
  const bench = await ReplicaBench.open();
  bench.write(writeOf("other", "value"));
  await bench.settle();
  bench.disk.overwrite(KEY, NEWER);
  return bench;
}

test("a record in a newer format fails reads, writes, repairs and purges, and is left unchanged", async () => {
  const bench = await benchWithNewerRecord();
  const responses = [
    bench.read("k"),
    bench.queryTimestamp("k"),
    bench.write(writeOf("k", "newest", 99)),
    bench.repairFromQuorum("k", writeOf("k", "proven", 98).record),
    bench.repairFromQuorum("k", undefined),
  ];
  const other = bench.write(writeOf("other", "changed", 3));
  const purged = bench.store.commits.maintain({ kind: "purge", key: KEY, canPurge: () => true });
  await bench.settle();
  expect(responses).toEqual(responses.map(() => REFUSED));
  expect(other).toEqual(APPLIED);
  expect(await purged).toEqual(REFUSED[0]);
  expect(bench.disk.get(KEY)).toEqual(NEWER);
  expect(bench.telemetry.gauge("quarantinedRecords")).toBe(0);
  const lines = bench.telemetry.lines.filter(({ level }) => level === "error");
  expect(lines.map(({ message }) => message)).toEqual([
    expect.stringContaining("a newer version wrote a stored record"),
  ]);
});

test("a listing that covers a record in a newer format fails with newer-record", async () => {
  const bench = await benchWithNewerRecord();
  const partitions = [partitionOfRecordKey(KEY)];
  const range = { bucket: DEFAULT_BUCKET, prefix: EMPTY_BYTES, after: undefined };
  const responses: unknown[] = [];
  const request = { range, partitions, entriesMax: 10, withRecent: false };
  bench.replica.list(request, 60_000, (response) => responses.push(response));
  await bench.settle();
  expect(responses).toEqual(REFUSED);
});

test("salvage keeps a record in a newer format, even if it later finds one in the current format", async () => {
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

test("a key stays available while one replica has it in a newer format, and that copy is unchanged (N=3)", async () => {
  const cluster = await VirtualCluster.open({});
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  await cluster.run(n1.put("k", "first", { w: 3 }));
  await cluster.run(n3.stop());
  n3.disk.overwrite(KEY, NEWER);
  await cluster.run(n3.start());
  await cluster.untilConnected();
  for (const node of [n1, n2, n3]) {
    await cluster.run(node.put("k", `by ${node.id}`));
    expect(valueOf(await cluster.run(node.get("k")))).toBe(`by ${node.id}`);
  }
  await cluster.time.advance(120_000);
  expect(n3.disk.get(KEY)).toEqual(NEWER);
  const { replicas } = await cluster.run(n1.explain("k"));
  expect(replicas.find(({ node }) => node === n3.id)?.failure).toEqual(REFUSED[0]);
});
