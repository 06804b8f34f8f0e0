// As in Jepsen, the nemesis injects faults. When a fault ends, it brings back the nodes that are `down`: with
// `restart`, which waits until the node is ready, or with `start`, which does not.
import { expect, test } from "vitest";
import type { FaultContext } from "../../../jepsen-like/nemesis/fault.ts";
import { scheduleOf } from "../../../jepsen-like/nemesis/nemesis.ts";
import type { ClusterNode } from "../../../support/processes/cluster-node.ts";

test("after a fault, the nemesis waits for restarted members to be ready, but not for nodes that have yet to join", async () => {
  const events: string[] = [];
  const nodeOf = (id: string): ClusterNode =>
    ({
      stop: () => Promise.resolve(),
      start: () => events.push(`${id} was started`),
      restart: () => Promise.resolve(events.push(`${id} was waited for`)),
    }) as unknown as ClusterNode;
  const [member, joiner] = [nodeOf("n1"), nodeOf("n4")];
  const context = { unjoinedNodes: new Set([joiner]) } as unknown as FaultContext;
  const schedule = scheduleOf([], context, { isDisrupted: async () => true });
  await schedule.end([{ what: "both", down: [member, joiner], end() {} }]);
  expect(events).toEqual(["n1 was waited for", "n4 was started"]);
});
