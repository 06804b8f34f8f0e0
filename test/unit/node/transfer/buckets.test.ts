import { expect, test } from "vitest";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey } from "../../../../src/core/ids.ts";
import { partitionOfRecordKey, recordKey } from "../../../../src/core/record-key.ts";
import { additionOf } from "../../../../src/simulation/founders.ts";
import { valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

const KEYS = Array.from({ length: 150 }, (_, i) => `key-${i}`);
const SIZES: readonly number[] = [1, 2, 3];

test("a rebalance moves buckets of every N, including W=1 writes and buckets created during it", async () => {
  const cluster = await VirtualCluster.open({
    nodes: 4,
    options: { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 },
  });
  const two = cluster.node(2);
  const buckets = SIZES.map((n) => ({ n, name: parseBucketName(`of-${n}`) }));
  for (const { n, name } of buckets) {
    await cluster.run(two.change({ kind: "put", name, properties: { n }, expect: "absent" }));
    await cluster.run(Promise.all(KEYS.map((key) => two.put(key, "v", { bucket: name, w: 1 }))));
  }
  const five = cluster.machine();
  await cluster.run(five.start());
  for (const change of [
    additionOf(five),
    { kind: "remove-member", id: cluster.node(1).id },
    { kind: "remove-member", id: five.id },
  ] as const) {
    await cluster.run(two.change(change));
    await cluster.time.runUntil(() => two.clusterConfig.layout.transfer?.stage === "moving");
    const late = { n: 2, name: parseBucketName(`late-${buckets.length}`) };
    await cluster.run(
      two.change({ kind: "put", name: late.name, properties: { n: 2 }, expect: "any" }),
    );
    await cluster.run(Promise.all(KEYS.map((key) => two.put(key, "v", { bucket: late.name }))));
    buckets.push(late);
    await cluster.untilRebalanced();
    const { layout } = two.clusterConfig;
    for (const { n, name } of buckets) {
      const found = await cluster.run(
        Promise.all(KEYS.map((key) => two.get(key, { bucket: name }))),
      );
      expect(found.map(valueOf)).toEqual(KEYS.map(() => "v"));
      for (const key of KEYS) {
        const address = recordKey(name, parseKey(utf8(key)));
        const held = cluster.nodes.filter((it) => it.isMember && it.disk.get(address));
        const list = layout.preferenceList(partitionOfRecordKey(address), n);
        expect(held.map(({ id }) => id).toSorted()).toEqual(list.toSorted());
      }
    }
  }
});
