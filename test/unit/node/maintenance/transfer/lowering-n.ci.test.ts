import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import type { ClusterConfig } from "../../../../../src/core/layout/cluster-config.ts";
import { Layout } from "../../../../../src/core/layout/layout.ts";
import { decodeRequest } from "../../../../../src/core/messages/request.ts";
import {
  LATENCY_MS,
  valueOf,
  VirtualCluster,
} from "../../../../support/virtual/virtual-cluster.ts";

/** The configuration while N of `default` is being lowered from 3 to 2. */
function withNDecreasing({ buckets, layout, ...others }: ClusterConfig): ClusterConfig {
  const { members } = layout;
  const bucket = buckets.get(DEFAULT_BUCKET);
  if (bucket === undefined) throw new Error("the default bucket is missing");
  return {
    ...others,
    version: 2,
    layout: new Layout({ number: 2, members, transfer: { stage: "moving", to: members } }),
    buckets: new Map([[DEFAULT_BUCKET, { ...bucket, next: { n: 2, r: 1, w: 2 } }]]),
  };
}

test("a read repairs all replicas while N is being lowered (N=3 to 2, W=3 to 2)", async () => {
  const cluster = VirtualCluster.stopped({ bucket: { n: 3, r: 1, w: 3 } });
  for (const node of cluster.nodes) node.initialConfig = withNDecreasing(cluster.clusterConfig);
  await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
  await cluster.untilConnected();
  await cluster.untilInSync();
  const n1 = cluster.node(1);
  // Without writes and scans, only read repair can bring the value to n2 and n3.
  const isLost = (request: Uint8Array): boolean =>
    ["write", "scan"].includes(decodeRequest(request).request.kind);
  // A delivery policy returns the delay of a message as `[ms]`, or `[]` to drop it.
  cluster.deliveryPolicy = ({ leg, request }) =>
    leg === "request" && isLost(request) ? [] : [LATENCY_MS];
  await cluster.errorOf(n1.put("key", "value", { timeoutMs: 100 }));
  // `valuesOnDisk` has one entry per node, starting with n1.
  expect(cluster.valuesOnDisk("key")).toEqual(["value", undefined, undefined]);
  expect(valueOf(await cluster.run(n1.get("key")))).toBe("value");
  expect(cluster.valuesOnDisk("key")).toEqual(["value", "value", "value"]);
});
