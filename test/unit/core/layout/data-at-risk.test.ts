import { expect, test } from "vitest";
import { parseNodeId } from "../../../../src/core/ids.ts";
import type { NodeId } from "../../../../src/core/ids.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { advanced, NO_PLAN, planned } from "../../../../src/core/layout/plan.ts";
import { clusterConfigOf } from "../../../../src/simulation/founders.ts";

const IDS = ["n1", "n2", "n3", "n4"].map(parseNodeId);
const [N1, N2, , N4] = IDS as [NodeId, NodeId, NodeId, NodeId];
const HEAVIER = { ...NO_PLAN, adjust: [{ id: N1, weight: 2 }] };

/** A cluster whose partitions move away from a member that is dead for good. */
function moving(n: number): ClusterConfig {
  const voters = new Map(IDS.map((id) => [id, id.slice(1).repeat(16)]));
  const before = { ...clusterConfigOf(IDS, { n, r: n, w: n }), voters };
  const document = planned(before, { ...NO_PLAN, dead: [N4], acceptsLoss: true });
  return advanced(document, { kind: "advance", epoch: document.layout.epoch.number });
}

test("no other plan begins while a partition moves that only the dead held (N=1), unless its loss is accepted", () => {
  const document = moving(1);
  expect(() => planned(document, HEAVIER)).toThrowError(
    /wait until the current rebalance has finished/,
  );
  expect(() => planned(document, { ...NO_PLAN, leave: [N2] })).toThrowError(/would be lost/);
  const accepted = planned(document, { ...HEAVIER, acceptsLoss: true });
  expect(accepted.layout.transfer?.stage).toBe("planned");
  // The same plan once more is no other one.
  expect(planned(document, { ...NO_PLAN, dead: [N4] })).toBe(document);
});

test("another plan takes the place of one whose partitions all have a living former replica (N=2)", () => {
  expect(planned(moving(2), HEAVIER).layout.transfer?.stage).toBe("planned");
});
