// A plan describes a rebalance. Replacing the plan in progress is rejected if that could lose the only
// copy of a partition.

import { expect, test } from "vitest";
import { parseNodeId, type NodeId } from "../../../../src/core/ids.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { advanced, NO_PLAN, planned } from "../../../../src/core/layout/plan.ts";
import { clusterConfigOf } from "../../../../src/simulation/founders.ts";

const IDS = ["n1", "n2", "n3", "n4"].map(parseNodeId);
const [N1, N2, , N4] = IDS as [NodeId, NodeId, NodeId, NodeId];
const REWEIGHT_PLAN = { ...NO_PLAN, adjust: [{ id: N1, weight: 2 }] };

/** A cluster that is rebalancing to remove a dead member. */
function removingDeadMember(n: number): ClusterConfig {
  // Every member votes on configuration changes. The values are data directory ids.
  const voters = new Map(IDS.map((id) => [id, id.slice(1).repeat(16)]));
  const before = { ...clusterConfigOf(IDS, { n, r: n, w: n }), voters };
  const config = planned(before, { ...NO_PLAN, dead: [N4], acceptsLoss: true });
  // Advance from the first stage, "planned", to "moving". A replacement plan starts at "planned" again.
  return advanced(config, { kind: "advance", epoch: config.layout.epoch.number });
}

test("while a partition's only replica is dead, a rebalance plan can be replaced only by accepting data loss", () => {
  const config = removingDeadMember(1);
  expect(() => planned(config, REWEIGHT_PLAN)).toThrowError(
    /wait until the current rebalance has finished/,
  );
  expect(() => planned(config, { ...NO_PLAN, leave: [N2] })).toThrowError(/would be lost/);
  const accepted = planned(config, { ...REWEIGHT_PLAN, acceptsLoss: true });
  expect(accepted.layout.transfer?.stage).toBe("planned");
  // Repeating the current plan is a no-op.
  expect(planned(config, { ...NO_PLAN, dead: [N4] })).toBe(config);
});

test("a rebalance plan can be replaced if every partition still has a live replica (N=2)", () => {
  expect(planned(removingDeadMember(2), REWEIGHT_PLAN).layout.transfer?.stage).toBe("planned");
});
