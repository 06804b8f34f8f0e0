import { expect, test } from "vitest";
import { parseBucketName, parseNodeId } from "../../../../../src/core/ids.ts";
import { ForwardedChanges } from "../../../../../src/node/cluster/config/forwarded-changes.ts";
import { clusterConfigOf } from "../../../../../src/simulation/founders.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../../support/virtual/virtual-cluster.ts";

test("a coordinator-only node applies a configuration change locally before acknowledging it", async () => {
  const current = clusterConfigOf([parseNodeId("n1")]);
  const events: string[] = [];
  // The node forwards the change to a member. `drain()` delays the local `adopt` by one macrotask.
  const changes = new ForwardedChanges({
    client: { send: () => Promise.resolve({ kind: "ok", value: current }) },
    clock: new VirtualTime({ drain }).clock(),
    configManager: { current, adopt: () => drain().then(() => void events.push("adopted")) },
    membership: { isAtLeast: () => true },
  });
  await changes.change({ kind: "put", name: parseBucketName("b"), properties: {}, expect: "any" });
  expect(events).toEqual(["adopted"]);
});
