// A node serves requests only under a configuration lease: a majority's recent confirmation that its
// cluster configuration is current. A suspend invalidates the lease, and heartbeats renew it.

import { expect, test } from "vitest";
import { parseBucketName } from "../../../src/core/ids.ts";
import { decodeRequest } from "../../../src/core/messages/request.ts";
import { VirtualCluster } from "../../support/virtual/virtual-cluster.ts";

const TIMEOUT_MS = 1_000;
const HOUR_MS = 3_600_000;

test.each([
  ["put", true, "ok"],
  [
    "put",
    false,
    { code: "starting-or-draining", outcome: "unknown", data: { reason: "no-majority" } },
  ],
  ["get", true, "ok"],
  ["get", false, { code: "starting-or-draining", outcome: "not-applied" }],
  ["list", true, "ok"],
  ["list", false, { code: "starting-or-draining", outcome: "not-applied" }],
] as const)(
  "a %s interrupted by a machine suspend succeeds only if the node renews its configuration lease (renewed: %s)",
  async (kind, isLeaseRenewed, expected) => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    await cluster.run(n1.put("k", "v"));
    const { deliveryPolicy } = cluster;
    // A delivery policy returns [delay in ms] for each message, or [] to drop it.
    cluster.deliveryPolicy = (message) => {
      const isHeartbeat = decodeRequest(message.request).request.kind === "heartbeat";
      if (isHeartbeat) return isLeaseRenewed ? deliveryPolicy(message) : [];
      // Add 20 ms, so that the operation is still in flight at the suspend.
      return deliveryPolicy(message).map((at) => (typeof at === "number" ? at + 20 : at));
    };
    const options = { timeoutMs: TIMEOUT_MS };
    const calls = {
      put: () => n1.put("k", "new", options),
      get: () => n1.get("k", options),
      list: () => n1.list(options),
    };
    const result = calls[kind]().then(
      () => "ok",
      (error: unknown) => error,
    );
    await cluster.time.advance(5);
    // To the node, a suspend looks like a wall clock jump without a monotonic clock jump.
    n1.wallOffsetMs += HOUR_MS;
    expect({ result: await cluster.run(result) }).toMatchObject({ result: expected });
  },
);

test.each([
  [0, ["a", "b"], "ok"],
  [HOUR_MS, [], "ok"],
  [HOUR_MS, ["a"], { code: "starting-or-draining", data: { reason: "paused" } }],
])(
  "a listing that spans a configuration change fails after a suspend, although the lease is valid again (suspended for %i ms, new buckets: %j)",
  async (suspendedMs, newBuckets, expected) => {
    const cluster = await VirtualCluster.open();
    await cluster.untilFinalised();
    const n1 = cluster.node(1);
    const { deliveryPolicy } = cluster;
    cluster.deliveryPolicy = (message) =>
      decodeRequest(message.request).request.kind === "list" ? [5_000] : deliveryPolicy(message);
    const result = n1.list({ timeoutMs: 20_000 }).then(
      () => "ok",
      (error: unknown) => error,
    );
    for (const name of newBuckets)
      await cluster.run(
        n1.change({ kind: "put", expect: "absent", name: parseBucketName(name), properties: {} }),
      );
    n1.wallOffsetMs += suspendedMs;
    expect({ result: await cluster.run(result) }).toMatchObject({ result: expected });
  },
);
