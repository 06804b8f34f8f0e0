// The sequencer is the replica that assigns the versions of a siblings key. Here, a coordinator with
// an outdated layout forwards writes to a node that has just lost that role.

import { expect, test } from "vitest";
import { decodeRequest } from "../../../../../src/core/messages/request.ts";
import { partitionOfRecordKey } from "../../../../../src/core/record-key.ts";
import {
  LATENCY_MS,
  valueOf,
  VirtualCluster,
} from "../../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../../../../support/virtual/virtual-node.ts";

/** A partition whose sequencer is n4, and which n4 loses when n5 leaves. */
const MOVED_PARTITION = 253;

test("no sibling is lost if writes are forwarded to a node that has just stopped being a replica", async () => {
  const cluster = await VirtualCluster.open({
    nodes: 5,
    bucket: { mode: "siblings", blindWrites: "sibling" },
    options: { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 },
  });
  const [n4, n5] = [cluster.node(4), cluster.node(5)];
  const key = Array.from({ length: 10_000 }, (_, i) => `key-${i}`).find(
    (it) => partitionOfRecordKey(storageKeyOf(it)) === MOVED_PARTITION,
  );
  if (key === undefined) throw new Error("no key found in the partition");
  await cluster.run(cluster.node(1).change({ kind: "remove-member", id: n5.id }));
  await cluster.time.runUntil(() => n5.clusterConfig.layout.transfer?.stage === "moving");
  // Delay the messages from which n5 learns that it has left.
  // A delivery policy returns the delay of a message as `[ms]`, or `[]` to drop it.
  cluster.deliveryPolicy = ({ from, to, leg, request }) => {
    if (leg !== "request" && leg !== "response") return [LATENCY_MS];
    const { kind } = decodeRequest(request).request;
    // "document" requests carry the cluster configuration.
    const isLate = [from, to].includes(n5.id) && (kind === "document" || kind === "heartbeat");
    return [isLate ? 100 : LATENCY_MS];
  };
  await cluster.time.runUntil(() => n4.clusterConfig.layout.transfer === undefined);
  expect(n5.clusterConfig.layout.transfer?.stage).toBe("moving");
  await cluster.run(n5.put(key, "one"));
  const { context } = await cluster.run(n5.put(key, "two"));
  expect(n5.clusterConfig.layout.transfer?.stage).toBe("moving");
  await cluster.untilRebalanced();
  // The context of a client that has seen only "two".
  await cluster.run(cluster.node(1).put(key, "three", { context }));
  const { siblings } = await cluster.run(cluster.node(1).get(key));
  expect(siblings.map((version) => valueOf({ version }))).toContain("one");
});
