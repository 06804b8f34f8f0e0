import { expect, test } from "vitest";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import { valueOf, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";

const SMALL = parseBucketName("small");
const KEYS = Array.from({ length: 40 }, (_, i) => `key-${i}`);

test("changing N of one bucket does not copy the keys of other buckets", async () => {
  const cluster = await VirtualCluster.open({
    nodes: 5,
    options: { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 },
  });
  const n1 = cluster.node(1);
  for (const key of KEYS) await cluster.run(n1.put(key, "v"));
  await cluster.run(n1.change({ kind: "put", name: SMALL, properties: {}, expect: "any" }));
  await cluster.run(n1.put("k", "v", { bucket: SMALL }));
  const scans = (): number => cluster.requests.filter(({ kind }) => kind === "scan").length;
  for (const n of [5, 3]) {
    await cluster.run(
      n1.change({ kind: "put", name: SMALL, properties: { n }, expect: "present" }),
    );
    await cluster.untilRebalanced();
    expect(n1.clusterConfig.buckets.get(SMALL)?.n).toBe(n);
  }
  expect(scans()).toBeGreaterThan(0);
  const copied = cluster.nodes.map(({ telemetry }) => telemetry.count("resyncRecords"));
  // Only the bucket's single key is copied: to the new replicas, then between the remaining ones.
  // Copying the default bucket's 40 keys would exceed this limit.
  expect(copied.reduce((sum, count) => sum + count, 0)).toBeLessThan(20);
  for (const node of cluster.nodes) {
    expect(valueOf(await cluster.run(node.get("k", { bucket: SMALL })))).toBe("v");
  }
});
