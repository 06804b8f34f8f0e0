import { expect, test } from "vitest";
import { utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey } from "../../../../../src/core/ids.ts";
import { partitionOfRecordKey, recordKey } from "../../../../../src/core/record-key.ts";
import { additionOf } from "../../../../../src/simulation/founders.ts";
import { valueOf, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";

const KEYS = Array.from({ length: 150 }, (_, i) => `key-${i}`);
const REPLICATION_FACTORS: readonly number[] = [1, 2, 3];

test("a rebalance moves every key to its new replicas, for N=1 to 3 and for buckets created meanwhile", async () => {
  const cluster = await VirtualCluster.open({
    nodes: 4,
    options: { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 },
  });
  const n2 = cluster.node(2);
  const buckets = REPLICATION_FACTORS.map((n) => ({ n, name: parseBucketName(`of-${n}`) }));
  for (const { n, name } of buckets) {
    await cluster.run(n2.change({ kind: "put", name, properties: { n }, expect: "absent" }));
    await cluster.run(Promise.all(KEYS.map((key) => n2.put(key, "v", { bucket: name, w: 1 }))));
  }
  // `machine` creates a node that is not yet a member.
  const n5 = cluster.machine();
  await cluster.run(n5.start());
  for (const change of [
    additionOf(n5),
    { kind: "remove-member", id: cluster.node(1).id },
    { kind: "remove-member", id: n5.id },
  ] as const) {
    await cluster.run(n2.change(change));
    await cluster.time.runUntil(() => n2.clusterConfig.layout.transfer?.stage === "moving");
    const newBucket = { n: 2, name: parseBucketName(`late-${buckets.length}`) };
    await cluster.run(
      n2.change({ kind: "put", name: newBucket.name, properties: { n: 2 }, expect: "any" }),
    );
    await cluster.run(Promise.all(KEYS.map((key) => n2.put(key, "v", { bucket: newBucket.name }))));
    buckets.push(newBucket);
    await cluster.untilRebalanced();
    const { layout } = n2.clusterConfig;
    for (const { n, name } of buckets) {
      const found = await cluster.run(
        Promise.all(KEYS.map((key) => n2.get(key, { bucket: name }))),
      );
      expect(found.map(valueOf)).toEqual(KEYS.map(() => "v"));
      for (const key of KEYS) {
        const storageKey = recordKey(name, parseKey(utf8(key)));
        const holders = cluster.nodes.filter((it) => it.isMember && it.disk.get(storageKey));
        const list = layout.preferenceList(partitionOfRecordKey(storageKey), n);
        expect(holders.map(({ id }) => id).toSorted()).toEqual(list.toSorted());
      }
    }
  }
});
