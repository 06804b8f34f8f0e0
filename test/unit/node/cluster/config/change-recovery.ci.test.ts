import { expect, test } from "vitest";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import { decodeRequest } from "../../../../../src/core/messages/request.ts";
import {
  LATENCY_MS,
  valueOf,
  VirtualCluster,
} from "../../../../support/virtual/virtual-cluster.ts";

const CARTS = parseBucketName("carts");

test("if a member crashes before distributing its configuration change, the others complete it and keep serving (N=3 R=W=2)", async () => {
  const cluster = await VirtualCluster.open();
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  await cluster.run(n1.put("k", "v"));
  // Heartbeats announce the new configuration, but every attempt to push or fetch it is dropped.
  cluster.deliveryPolicy = ({ request }) => {
    const decoded = request.length === 0 ? undefined : decodeRequest(request).request;
    const isLost =
      decoded?.kind === "document" &&
      (decoded.question.ask === "take" || decoded.question.ask === "get");
    return isLost ? [] : [LATENCY_MS];
  };
  void n1.change({ kind: "put", name: CARTS, properties: {}, expect: "any" }).catch(() => {});
  await cluster.time.runUntil(() => n1.clusterConfig.buckets.has(CARTS));
  await cluster.time.advance(500);
  n1.kill();
  cluster.deliveryPolicy = () => [LATENCY_MS];
  expect([n2, n3].map((node) => node.clusterConfig.buckets.has(CARTS))).toEqual([false, false]);
  await cluster.time.advance(5_000);
  expect([n2, n3].map((node) => node.clusterConfig.buckets.has(CARTS))).toEqual([true, true]);
  expect(valueOf(await cluster.run(n2.get("k")))).toBe("v");
});
