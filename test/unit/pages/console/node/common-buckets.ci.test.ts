// GET /v1/nodes lists the buckets only once, in the status of the node that serves the request.
import { expect, test } from "vitest";
import type { ClusterStatus } from "../../../../../src/client/client.ts";
import {
  withCommonBuckets,
  type NodeReport,
} from "../../../../../src/pages/console/node/nodes-response.ts";
import { statusOf } from "../../../../support/processes/cluster-status.ts";

const BUCKET = { name: "b", mode: "lww", n: 3, r: 2, w: 2, durability: "sync", valueBytesMax: 1 };

function reportOf(node: string, status: ClusterStatus | null): NodeReport {
  return { node, state: "ready", reason: null, status, traffic: null };
}

test("the console copies the bucket list, which only the serving node reports, into every other node's status", () => {
  const buckets = [BUCKET] as unknown as ClusterStatus["buckets"];
  const { buckets: _, ...others } = statusOf("n1");
  const { nodes } = withCommonBuckets({
    node: "n2",
    nodes: [
      reportOf("n1", others as ClusterStatus),
      reportOf("n2", statusOf("n2", { buckets, bucketsShown: "own" })),
      reportOf("n3", null),
    ],
    dev: null,
  });
  const reported = nodes.map(
    ({ status }) => status && [status.node, status.buckets, status.bucketsShown],
  );
  expect(reported).toEqual([["n1", buckets, "own"], ["n2", buckets, "own"], null]);
});
