import { expect, test } from "vitest";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { clusterConfigJson, parseClusterConfig } from "../../../../src/core/layout/config-json.ts";
import { members } from "../support/arbitraries.ts";

test("the initial configuration has version 1, epoch 1 and only the default bucket", () => {
  const { version, layout, buckets } = firstClusterConfig(members(3));
  expect(version).toBe(1);
  expect(layout.epoch.number).toBe(1);
  expect([...buckets.keys()]).toEqual(["default"]);
});

test("the initial configuration does not depend on the order of the peer list", () => {
  const [one, other] = [members(5), members(5).toReversed()].map(firstClusterConfig);
  expect(other?.layout.epoch).toEqual(one?.layout.epoch);
  expect(other?.buckets).toEqual(one?.buckets);
});

test("in a new cluster of 1 to 5 members, N, R and W do not exceed the number of members", () => {
  for (let count = 1; count <= 5; count++) {
    const { layout, buckets } = firstClusterConfig(members(count));
    for (const { n, r, w } of buckets.values()) {
      expect(layout.preferenceList(0, n)).toHaveLength(n);
      expect(Math.max(r, w)).toBeLessThanOrEqual(n);
    }
  }
});

test("a configuration without the default bucket is invalid", () => {
  const { layout, ...first } = firstClusterConfig(members(3));
  const json = clusterConfigJson({ layout, ...first });
  expect(parseClusterConfig(json, layout)).toEqual({ layout, ...first });
  expect(parseClusterConfig({ ...json, version: 9, buckets: {} }, layout)).toBeUndefined();
});
