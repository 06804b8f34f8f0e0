import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { parseBucketName } from "../../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { partitionHealth } from "../../../../src/core/layout/partition-health.ts";

const FIVE_MEMBERS = firstClusterConfig(
  parsePeers(["n1", "n2", "n3", "n4", "n5"].map((id) => `${id}=${id}:1`).join(",")),
);
const PARTITION_COUNT = FIVE_MEMBERS.layout.partitionCount;

// Five members, and one bucket for each given N.
function configWithN(...sizes: readonly number[]) {
  const properties = FIVE_MEMBERS.buckets.get(DEFAULT_BUCKET);
  if (properties === undefined) throw new Error("the default bucket is missing");
  const buckets = sizes.map((n) => [parseBucketName(`of-${n}`), { ...properties, n }] as const);
  return { ...FIVE_MEMBERS, buckets: new Map(buckets) };
}

function allUpExcept(...down: readonly string[]) {
  return (node: string): boolean => !down.includes(node);
}

test("all partitions are ok when every replica is up", () => {
  const health = partitionHealth(configWithN(3), allUpExcept());
  expect([...health]).toEqual([
    ["ok", PARTITION_COUNT],
    ["degraded", 0],
    ["no-quorum", 0],
  ]);
});

test.each([
  { n: 5, down: ["n1"], state: "degraded" },
  { n: 5, down: ["n1", "n2"], state: "degraded" },
  { n: 5, down: ["n1", "n2", "n3"], state: "no-quorum" },
] as const)("N=5 with $down down: all partitions are $state", ({ n, down, state }) => {
  expect(partitionHealth(configWithN(n), allUpExcept(...down)).get(state)).toBe(PARTITION_COUNT);
});

test("with N=3 on five members, a partition's health depends only on its own replicas", () => {
  const { layout } = FIVE_MEMBERS;
  const expected = { ok: 0, degraded: 0, "no-quorum": 0 };
  for (let partition = 0; partition < PARTITION_COUNT; partition++) {
    const list: readonly string[] = layout.preferenceList(partition, 3);
    const down = list.filter((node) => ["n1", "n2"].includes(node)).length;
    expected[(["ok", "degraded", "no-quorum"] as const)[down] ?? "ok"] += 1;
  }
  expect(Object.fromEntries(partitionHealth(configWithN(3), allUpExcept("n1", "n2")))).toEqual(
    expected,
  );
  expect(Math.min(...Object.values(expected))).toBeGreaterThan(0);
});

test("if buckets differ in N, a partition has the health of its worst-affected bucket", () => {
  const health = partitionHealth(configWithN(5, 1), allUpExcept("n1"));
  const first = Array.from(
    { length: PARTITION_COUNT },
    (_, p) => FIVE_MEMBERS.layout.preferenceList(p, 1)[0],
  );
  const lost = first.filter((node) => (node as string) === "n1").length;
  expect([health.get("no-quorum"), health.get("degraded")]).toEqual([lost, PARTITION_COUNT - lost]);
});

test("a replica that lacks one partition degrades only that partition", () => {
  const health = partitionHealth(configWithN(5), (node, partition) =>
    (node as string) === "n1" ? partition !== 7 : true,
  );
  expect([health.get("ok"), health.get("degraded")]).toEqual([PARTITION_COUNT - 1, 1]);
});
