import { expect, test } from "vitest";
import { decodeRequest } from "../../../../src/core/messages/request.ts";
import { partitionOfRecordKey } from "../../../../src/core/record-key.ts";
import { LATENCY_MS, valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import { addressOf } from "../../../support/virtual/virtual-node.ts";

/** A partition that n4 gives away when n5 leaves, although it is the first to mint there before. */
const GIVEN_AWAY = 253;

test("who is no replica any more mints nothing: who knows its second version would pass for one that knows the first", async () => {
  const cluster = await VirtualCluster.open({
    nodes: 5,
    bucket: { mode: "siblings", blindWrites: "sibling" },
    options: { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 },
  });
  const [four, five] = [cluster.node(4), cluster.node(5)];
  const key = Array.from({ length: 10_000 }, (_, i) => `key-${i}`).find(
    (it) => partitionOfRecordKey(addressOf(it)) === GIVEN_AWAY,
  );
  if (key === undefined) throw new Error("some key is in each partition");
  await cluster.run(cluster.node(1).change({ kind: "remove-member", id: five.id }));
  await cluster.time.runUntil(() => five.clusterConfig.layout.transfer?.stage === "moving");
  // What tells n5 that it has left takes a little longer than the rest.
  cluster.fate = ({ from, to, leg, request }) => {
    if (leg !== "request" && leg !== "answer") return [LATENCY_MS];
    const { kind } = decodeRequest(request).request;
    const isLate = [from, to].includes(five.id) && (kind === "document" || kind === "heartbeat");
    return [isLate ? 100 : LATENCY_MS];
  };
  await cluster.time.runUntil(() => four.clusterConfig.layout.transfer === undefined);
  expect(five.clusterConfig.layout.transfer?.stage).toBe("moving");
  await cluster.run(five.put(key, "one"));
  const { context } = await cluster.run(five.put(key, "two"));
  expect(five.clusterConfig.layout.transfer?.stage).toBe("moving");
  await cluster.steady();
  // Of a client that has seen "two" and nothing else.
  await cluster.run(cluster.node(1).put(key, "three", { context }));
  const { siblings } = await cluster.run(cluster.node(1).get(key));
  expect(siblings.map((version) => valueOf({ version }))).toContain("one");
});
