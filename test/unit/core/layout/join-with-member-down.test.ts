// A join normally also moves a few partitions between existing members. If one of them is down, the
// plan avoids moving any to it, so that the rebalance need not wait for it.

import { expect, test } from "vitest";
import { newBucket } from "../../../../src/core/buckets/bucket-properties.ts";
import { parseNodeId, parseZone } from "../../../../src/core/ids.ts";
import {
  firstClusterConfig,
  type ClusterConfig,
} from "../../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import { clusterConfigJson, parseClusterConfig } from "../../../../src/core/layout/config-json.ts";
import type { Member } from "../../../../src/core/layout/member.ts";
import { PARTITION_COUNT } from "../../../../src/core/partition.ts";
import { participants } from "../../../../src/core/plans/blockers.ts";

const BUCKET = newBucket({}, 3);
const PARTITIONS = Array.from({ length: PARTITION_COUNT }, (_, partition) => partition);

function clusterOf(count: number, zones: readonly string[] = []): ClusterConfig {
  const members = Array.from({ length: count }, (_, i) => memberOf(i + 1, zones[i % zones.length]));
  const voters = new Map(members.map(({ id }) => [id, "0123456789abcdef"]));
  return { ...firstClusterConfig(members), voters };
}

function memberOf(number: number, zone?: string): Member {
  const id = parseNodeId(`n${number}`);
  return {
    id,
    zone: zone === undefined ? undefined : parseZone(zone),
    address: { host: id, port: 1 },
  };
}

function completeRebalance(planned: ClusterConfig): ClusterConfig {
  let config = planned;
  while (config.layout.transfer !== undefined) {
    config = changedConfig(config, { kind: "advance", epoch: config.layout.epoch.number });
  }
  return config;
}

function partitionCounts({ layout }: ClusterConfig): ReadonlyMap<string, number> {
  const loads = new Map<string, number>();
  for (const id of PARTITIONS.flatMap((partition) => layout.replicaSet(partition, BUCKET).list)) {
    loads.set(id, (loads.get(id) ?? 0) + 1);
  }
  return loads;
}

const DOWN = [parseNodeId("n2")];

test.each([
  [4, []],
  [6, []],
  [9, ["a", "b", "c"]],
] as const)(
  "if one of %i members is down while a node joins, no partition moves to the down member (zones %j)",
  (count, zones) => {
    const before = clusterOf(count, zones);
    const add = { kind: "add-member", member: memberOf(count + 1, zones[0]) } as const;
    // `participants` are the members that join or gain partitions. With all members up, n2 is one.
    expect(participants(changedConfig(before, add))).toContain(DOWN[0]);
    const planned = changedConfig(before, add, DOWN);
    expect(participants(planned)).not.toContain(DOWN[0]);
    const after = completeRebalance(planned);
    // The load stays nearly balanced, and no partition has two replicas in one zone.
    const [loads, loadsWithAllUp] = [after, completeRebalance(changedConfig(before, add))].map(
      partitionCounts,
    );
    for (const [id, load] of loads ?? []) {
      expect(Math.abs(load - (loadsWithAllUp?.get(id) ?? 0))).toBeLessThan(12);
    }
    for (const partition of PARTITIONS) {
      const { list } = after.layout.replicaSet(partition, BUCKET);
      const spread = new Set(list.map((id) => after.layout.member(id).zone)).size;
      expect(spread).toBe(zones.length === 0 ? 1 : 3);
    }
    // The adjusted placement survives a round trip through JSON.
    for (const config of [planned, after]) {
      const read = parseClusterConfig(
        JSON.parse(JSON.stringify(clusterConfigJson(config))),
        before.layout,
      );
      expect(read && clusterConfigJson(read)).toEqual(clusterConfigJson(config));
    }
  },
);
