import { expect, test } from "vitest";
import type { BucketProperties } from "../../../../src/core/buckets/bucket.ts";
import { parseBucketName, parseNodeId } from "../../../../src/core/ids.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import {
  clusterConfigJson,
  clusterConfigText,
  parseClusterConfig,
} from "../../../../src/core/layout/config-json.ts";
import { hasBucketsToGrow } from "../../../../src/core/layout/default-replicas.ts";
import { advanced, NO_PLAN, planned, type PlanChange } from "../../../../src/core/layout/plan.ts";
import { clusterConfigOf, memberOf } from "../../../../src/simulation/founders.ts";

const ORDERS = parseBucketName("orders");
const [N1, N2, N3] = [parseNodeId("n1"), parseNodeId("n2"), parseNodeId("n3")];
const GROW = { join: [memberOf(N2), memberOf(N3)] };

function single(): ClusterConfig {
  return {
    ...clusterConfigOf([N1]),
    finalisation: { release: "0.12.0", identity: "0123456789abcdef" },
  };
}

function create(config: ClusterConfig, properties: Partial<BucketProperties> = {}): ClusterConfig {
  return changedConfig(config, { kind: "put", name: ORDERS, properties, expect: "absent" });
}

function ordersAt(n: number): Pick<PlanChange, "sizes"> {
  return { sizes: new Map([[ORDERS, { n }]]) };
}

/** Runs the plans one after the other, with a restart after each. */
function rebalanced(first: ClusterConfig, ...plans: readonly Partial<PlanChange>[]): ClusterConfig {
  return plans.reduce((before: ClusterConfig, plan) => {
    let config = planned(before, { ...NO_PLAN, ...plan });
    expect(planned(config, { ...NO_PLAN, ...plan })).toBe(config);
    while (config.layout.transfer !== undefined)
      config = advanced(config, { kind: "advance", epoch: config.layout.epoch.number });
    return parseClusterConfig(clusterConfigJson(config), config.layout) as ClusterConfig;
  }, first);
}

test.each(["lww", "siblings", "strong"] as const)(
  "a %s bucket whose N nobody chose grows with the cluster",
  (mode) => {
    const config = create(single(), { mode });
    for (const plans of [[GROW], GROW.join.map((member) => ({ join: [member] }))]) {
      const grown = rebalanced(config, ...plans);
      expect(grown.buckets.get(ORDERS)).toMatchObject({ n: 3, r: 2, w: 2 });
      expect(clusterConfigText(grown)).not.toContain("isNDefault");
    }
  },
);

test("a chosen N stays, whether it was given at creation or with the plan", () => {
  const chosen = [
    rebalanced(create(single(), { n: 1 }), GROW),
    rebalanced(create(single()), { ...GROW, ...ordersAt(1) }),
  ];
  expect(chosen.map(({ buckets }) => buckets.get(ORDERS)?.n)).toEqual([1, 1]);
  expect(chosen.some(hasBucketsToGrow)).toBe(false);
});

test("a bucket that had to shrink with the cluster grows again", () => {
  const sizes = new Map([ORDERS, parseBucketName("default")].map((name) => [name, { n: 1 }]));
  const shrunk = rebalanced(create(single()), GROW, { leave: [N2, N3], sizes });
  expect(rebalanced(shrunk, GROW).buckets.get(ORDERS)?.n).toBe(3);
});

test("the plan must choose for a bucket of a release that did not record where its N came from", () => {
  const created = create(single());
  const buckets = created.buckets
    .entries()
    .map(([name, bucket]) => [name, { ...bucket, isNDefault: undefined }] as const);
  const config = { ...created, buckets: new Map(buckets) };
  expect(() => rebalanced(config, GROW)).toThrow("--n orders=3");
  for (const n of [1, 3])
    expect(rebalanced(config, { ...GROW, ...ordersAt(n) }).buckets.get(ORDERS)?.n).toBe(n);
});

test("a creation can be repeated, also if an earlier release gave the bucket other defaults", () => {
  const config = create(single(), { mode: "siblings" });
  expect(config.buckets.get(ORDERS)?.blindWrites).toBe("sibling");
  const earlier = create(single(), { mode: "siblings", blindWrites: "overwrite" });
  for (const one of [config, earlier]) expect(create(one, { mode: "siblings" })).toBe(one);
});
