// A rebalance preview: for each group of buckets with the same N, how many partitions each member owns
// `now`, will own `next`, and has `toCopy`.

import { expect, test } from "vitest";
import {
  defaultBucketProperties,
  newBucket,
} from "../../../../src/core/buckets/bucket-properties.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { parseBucketName, parseNodeId } from "../../../../src/core/ids.ts";
import {
  firstClusterConfig,
  type ClusterConfig,
} from "../../../../src/core/layout/cluster-config.ts";
import { advanced, NO_PLAN, planned, type PlanChange } from "../../../../src/core/layout/plan.ts";
import { PARTITION_COUNT } from "../../../../src/core/partition.ts";
import { ownershipOf } from "../../../../src/core/plans/ownership.ts";
import { planInProgress } from "../../../../src/core/plans/requested-changes.ts";

const [logs, carts] = [parseBucketName("logs"), parseBucketName("carts")];
const [n1, n2, n4, n5] = ["n1", "n2", "n4", "n5"].map(parseNodeId) as [never, never, never, never];
const INITIAL_CONFIG = firstClusterConfig(parsePeers("n1@a=h:1,n2@b=h:2,n3@b=h:3,n4@c=h:4"));
const FOUR_MEMBERS: ClusterConfig = {
  ...INITIAL_CONFIG,
  buckets: new Map([
    ...INITIAL_CONFIG.buckets,
    [logs, newBucket({ n: 1 }, 4)],
    [carts, defaultBucketProperties(4)],
  ]),
  voters: new Map(INITIAL_CONFIG.layout.members.map(({ id }) => [id, "0".repeat(16)])),
};

function planOf(change: Partial<PlanChange>): ClusterConfig {
  return planned(FOUR_MEMBERS, { ...NO_PLAN, ...change });
}

test("a rebalance preview predicts how many partitions each member will own", () => {
  const plan = planOf({
    join: parsePeers("n5@a=h:5"),
    leave: [n4],
    sizes: new Map([[logs, { n: 2 }]]),
  });
  // Complete the rebalance: from planned to moving, then to done.
  const after = advanced(advanced(plan, { kind: "advance", epoch: 2 }), {
    kind: "advance",
    epoch: 3,
  });
  expect(after.layout.transfer).toBeUndefined();
  const [before, during, ended] = [FOUR_MEMBERS, plan, after].map(ownershipOf);
  expect(during?.map(({ n, nextN, buckets }) => [n, nextN, buckets])).toEqual([
    [1, 2, ["logs"]],
    [3, 3, ["default", "carts"]],
  ]);
  for (const [at, { members, nextN }] of (during ?? []).entries()) {
    const ownedBy = (ownership: typeof ended, id: string): number =>
      ownership?.[at]?.members.find((member) => member.id === id)?.now ?? 0;
    for (const { id, next, now } of members) {
      expect([id, now, next]).toEqual([id, ownedBy(before, id), ownedBy(ended, id)]);
    }
    expect(members.reduce((sum, { next }) => sum + next, 0)).toBe(nextN * PARTITION_COUNT);
  }
  // n5, in the group with N=3, must copy everything that it will own.
  const [, , , , joining] = during?.[1]?.members ?? [];
  expect(joining).toMatchObject({ id: "n5", now: 0, toCopy: joining?.next });
});

test("when N is lowered, the rebalance preview has each member copy every partition that it keeps", () => {
  const [, group] = ownershipOf(planOf({ sizes: new Map([[carts, { n: 2 }]]) }));
  expect([group?.n, group?.nextN, group?.buckets]).toEqual([3, 2, ["carts"]]);
  for (const { next, toCopy } of group?.members ?? []) expect(toCopy).toBe(next);
});

test("planInProgress recovers the requested membership changes from a rebalance in progress", () => {
  expect(planInProgress(FOUR_MEMBERS)).toBeUndefined();
  // Removes n1's zone.
  const adjust = [{ id: n1, zone: null }];
  const [joining] = parsePeers("n5@a=h:5");
  const plan = planOf({
    join: parsePeers("n5@a=h:5"),
    leave: [n2],
    dead: [n4],
    adjust,
    acceptsLoss: true,
  });
  expect(planInProgress(plan)).toMatchObject({
    join: [joining],
    leave: [n2],
    dead: [n4],
    adjust: [{ id: n1, zone: undefined }],
    sizes: new Map(),
  });
  expect(planInProgress(plan)?.join.map(({ id }) => id)).toEqual([n5]);
});
