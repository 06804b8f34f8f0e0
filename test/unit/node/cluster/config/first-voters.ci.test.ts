// The first finalisation of an upgrade switches configuration changes from unanimity to majority
// voting. A configuration with `voters` uses the new protocol.

import { expect, test } from "vitest";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import { finaliseChange } from "../../../../../src/core/layout/finalisation.ts";
import { VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";

const FINALISE = finaliseChange(new Uint8Array(8).fill(7));
const CREATE = {
  kind: "put",
  name: parseBucketName("carts"),
  properties: {},
  expect: "any",
} as const;

test("while an upgrade switches from unanimous to majority voting, configuration changes fail until all members have switched", async () => {
  const cluster = VirtualCluster.stopped({ options: { finaliseAfterMs: 0 } });
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  // Makes the cluster look upgraded, so that it waits for the finalise command.
  for (const node of cluster.nodes) node.handshakeOverrides = { since: 1 };
  await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
  await cluster.untilConnected();
  await cluster.untilInSync();
  const { deliveryPolicy } = cluster;
  // A delivery policy returns the delay of a message as `[ms]`, or `[]` to drop it.
  // Drop all messages to n3 from the moment that n1 has switched.
  cluster.deliveryPolicy = (message) =>
    message.to === n3.id && n1.clusterConfig.voters ? [] : deliveryPolicy(message);
  await cluster.errorOf(n1.change(FINALISE));
  await cluster.time.runUntil(() => n2.clusterConfig.voters !== undefined);
  expect(n3.clusterConfig.voters).toBeUndefined();
  // n3 still uses the old protocol, which has no leases, so it would serve with its stale configuration
  // indefinitely.
  const { code, message } = await cluster.errorOf(n1.change(CREATE));
  expect(code).toBe("members-missing");
  expect(message).toContain("n3 did not confirm it. It takes effect only when every member has it");
  cluster.deliveryPolicy = deliveryPolicy;
  await cluster.time.runUntil(() => n3.clusterConfig.voters !== undefined);
  await cluster.run(n1.change(CREATE));
});
