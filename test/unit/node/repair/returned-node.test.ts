import { expect, test } from "vitest";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey } from "../../../../src/core/ids.ts";
import type { BucketName } from "../../../../src/core/ids.ts";
import { partitionOfRecordKey, recordKey } from "../../../../src/core/record-key.ts";
import { partitionsOf } from "../../../../src/core/resync/sources.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import { LATENCY_MS, valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

const WIDE = parseBucketName("wide");

/** What reads through the node come to, one every few milliseconds. */
async function endsOf(
  cluster: VirtualCluster,
  { node, keys, bucket }: { node: VirtualNode; keys: readonly string[]; bucket?: BucketName },
): Promise<ReadonlySet<string>> {
  const ends = new Set<string>();
  for (const key of keys) {
    const read = node.get(key, { timeoutMs: 500, ...(bucket !== undefined && { bucket }) }).then(
      (result) => valueOf(result) ?? "absent",
      () => "refused",
    );
    ends.add(await cluster.run(read));
    await cluster.time.advance(5);
  }
  return ends;
}

test("a wiped node that does not know the newest buckets counts in no read of theirs (N=5 W=3)", async () => {
  const cluster = await VirtualCluster.open({ nodes: 5 });
  const [n1, n2, n3, n4, n5] = cluster.nodes;
  if (!n1 || !n2 || !n3 || !n4 || !n5) throw new Error("five nodes");
  const given = { n: 5, r: 3, w: 3 };
  await cluster.run(n1.change({ kind: "put", name: WIDE, given, expect: "absent" }));
  // Of the bucket `default` three nodes hold each key, and n1 not this one.
  const usual = new Set(partitionsOf(cluster.clusterConfig, n1.id));
  const isWanted = (key: string): boolean =>
    !usual.has(partitionOfRecordKey(recordKey(WIDE, parseKey(utf8(key)))));
  const key = Array.from({ length: 1_000 }, (_, i) => `k${i}`).find(isWanted) ?? "";
  cluster.cut([n1, n2, n3], [n4, n5]);
  await cluster.run(n1.put(key, "v", { bucket: WIDE }));
  cluster.heal([n1, n2, n3], [n4, n5]);
  await cluster.connected();
  for (const node of [n1, n2, n3]) node.kill();
  n1.disk = new MemoryDisk();
  // A firewall lets n4 and n5 reach n1, and not n1 them: it learns of no bucket.
  for (const node of [n4, n5]) cluster.network.cut(n1.id, node.id);
  await cluster.run(n1.start());
  await cluster.time.advance(60_000);
  const keys = Array.from({ length: 20 }, () => key);
  expect([...(await endsOf(cluster, { node: n4, keys, bucket: WIDE }))]).toEqual(["refused"]);
});

test("a rolled back node counts in no read before everybody who is up has said what it remembers", async () => {
  const cluster = await VirtualCluster.open();
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  const list = [n1.id, n2.id, n3.id].join();
  const keys = Array.from({ length: 2_000 }, (_, i) => `k${i}`)
    .filter((key) => cluster.preferenceList(key).join() === list)
    .slice(0, 100);
  await cluster.time.advance(1_000);
  const copy = n1.disk.copy();
  cluster.cut([n1, n3], [n2]);
  for (const key of keys) await cluster.run(n1.put(key, "v"));
  await cluster.time.advance(6_000);
  n1.kill();
  cluster.heal([n1, n3], [n2]);
  n1.disk = copy;
  // n3 is up and connected, and slower to speak than n2.
  cluster.fate = ({ from, to }) => [from === n3.id && to === n1.id ? 150 : LATENCY_MS];
  await cluster.run(n1.start());
  expect(await endsOf(cluster, { node: n2, keys })).not.toContain("absent");
});
