// Voters are the members that vote on configuration changes, each identified by its data directory id.
// The change "introduce" adds or replaces a voter, and "retire" removes one.

import { expect, test } from "vitest";
import { parseNodeId, type NodeId } from "../../../../src/core/ids.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import { NO_PLAN } from "../../../../src/core/layout/plan.ts";
import {
  checkVotesWithout,
  nextToRetire,
  parseVoterChange,
  voterChangeJson,
} from "../../../../src/core/layout/voters.ts";
import { clusterConfigOf } from "../../../../src/simulation/founders.ts";

const IDS = ["n1", "n2", "n3", "n4", "n5"].map(parseNodeId);
const [N1, N2, N3, N4] = IDS as [NodeId, NodeId, NodeId, NodeId];

/** The order in which leaving members lose their votes while some members are down. */
function retirementOrder(
  members: number,
  { leave, down }: { leave: readonly NodeId[]; down: readonly NodeId[] },
): readonly NodeId[] {
  const ids = IDS.slice(0, members);
  const voters = new Map(ids.map((id) => [id, id.slice(1).repeat(16)]));
  const before: ClusterConfig = { ...clusterConfigOf(ids, { n: 1, r: 1, w: 1 }), voters };
  let config = changedConfig(before, { ...NO_PLAN, leave });
  const order: NodeId[] = [];
  for (;;) {
    const id = nextToRetire(config, (member) => !down.includes(member));
    if (id === undefined) return order;
    order.push(id);
    config = changedConfig(config, { kind: "retire", id });
  }
}

test("if two members are leaving, the one that is down is removed from the voters first", () => {
  expect(retirementOrder(3, { leave: [N1, N2], down: [N2] })).toEqual([N2, N1]);
});

test("a leaving member stays a voter if the other voters could not form a live majority", () => {
  expect(retirementOrder(5, { leave: [N1, N2, N3], down: [] })).toEqual([N1, N2, N3]);
  expect(retirementOrder(5, { leave: [N1, N2, N3], down: [N4] })).toEqual([N1, N2]);
});

test("a member cannot be declared dead while a majority needs its vote", () => {
  const { layout } = clusterConfigOf(IDS.slice(0, 3));
  const twoVoters = new Map(["n2", "n3"].map(parseNodeId).map((id) => [id, "0123456789abcdef"]));
  const threeVoters = new Map(
    ["n1", "n2", "n3"].map(parseNodeId).map((id) => [id, "0123456789abcdef"]),
  );
  expect(() => checkVotesWithout([parseNodeId("n3")], { layout, voters: twoVoters })).toThrow(
    "without n3 too few voters",
  );
  expect(() =>
    checkVotesWithout([parseNodeId("n3")], { layout, voters: threeVoters }),
  ).not.toThrow();
  expect(() => checkVotesWithout([], { layout, voters: twoVoters })).not.toThrow();
});

test("removing a live voter is rejected if a majority would then depend on a dead one", () => {
  const ids = [N1, N2, N3];
  const voters = new Map(ids.map((id) => [id, id.slice(1).repeat(16)]));
  const before: ClusterConfig = { ...clusterConfigOf(ids, { n: 1, r: 1, w: 1 }), voters };
  const plan = { ...NO_PLAN, leave: [N2], dead: [N3], acceptsLoss: true };
  const config = changedConfig(before, plan);
  // The dead member may briefly appear up, and the live one down.
  expect(nextToRetire(config, (id) => id !== N2)).toBe(N3);
  // Replacing n1's data directory also removes a live voter: the old directory.
  const lostDisk = { id: N1, directory: "f".repeat(16), address: undefined };
  for (const change of [
    { kind: "retire", id: N2 },
    { kind: "introduce", ...lostDisk },
  ] as const) {
    expect(() => changedConfig(config, change)).toThrow("without n3 too few voters");
  }
  const without = changedConfig(config, { kind: "retire", id: N3 });
  expect(changedConfig(without, { kind: "retire", id: N2 }).voters?.size).toBe(1);
});

test("removing 2 of 3 members as dead is rejected with recovery instructions", () => {
  const ids = IDS.slice(0, 3);
  const config = {
    ...clusterConfigOf(ids),
    voters: new Map(ids.map((id) => [id, "0".repeat(16)])),
  };
  expect(() => changedConfig(config, { ...NO_PLAN, dead: [N2, N3] })).toThrow(
    /^removing n2, n3 needs a majority of the 3 members, and only 1 would be left.*empty data directory/,
  );
});

test("a change that adds a voter round-trips through JSON with its address", () => {
  const address = { host: "n1.example", port: 7_000 };
  const change = {
    kind: "introduce",
    id: N1,
    directory: "1".repeat(16),
    claims: true,
    address,
  } as const;
  expect(parseVoterChange(JSON.parse(JSON.stringify(voterChangeJson(change))))).toEqual(change);
});
