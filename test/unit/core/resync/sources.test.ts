// Which replicas (sources) a node must copy a partition from, after losing its disk or when it gains
// the partition in a rebalance.

// `hasCopiedEnough(copied, copy, down)` says whether the sources copied so far complete the copy. `isInbound` is true in
// a rebalance and false in a resync.
import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { parseBucketName, parseNodeId, type NodeId } from "../../../../src/core/ids.ts";
import {
  firstClusterConfig,
  type ClusterConfig,
} from "../../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import { NO_PLAN } from "../../../../src/core/layout/plan.ts";
import { hasCopiedEnough, partitionsOf, sourcesOf } from "../../../../src/core/resync/sources.ts";

const N1 = parseNodeId("n1");

// A cluster of the members n1, n2, …, with one bucket for each entry of `sizes`.
function clusterConfigOf(members: number, ...sizes: readonly { n: number; w: number }[]) {
  const names = Array.from({ length: members }, (_, i) => `n${i + 1}=n${i + 1}:1`);
  const clusterConfig = firstClusterConfig(parsePeers(names.join()));
  const properties = clusterConfig.buckets.get(DEFAULT_BUCKET);
  if (properties === undefined) throw new Error("the default bucket is missing");
  const buckets = sizes.map(
    (size, i) => [parseBucketName(`bucket-${i}`), { ...properties, ...size }] as const,
  );
  return { ...clusterConfig, buckets: new Map(buckets) };
}

function subsets<T>(items: readonly T[]): readonly (readonly T[])[] {
  if (items.length === 0) return [[]];
  const [first, ...rest] = items;
  return subsets(rest).flatMap((each) => [
    each,
    ...(first === undefined ? [] : [[first, ...each]]),
  ]);
}

/**
 * Reference rule: every write quorum that includes this node must also include a copied source.
 * With W = 1 that is impossible, so every other replica must be copied.
 */
function referenceAreEnough(
  clusterConfig: ClusterConfig,
  partition: number,
  copied: ReadonlySet<NodeId>,
) {
  return [...clusterConfig.buckets.values()].every(({ n, w }) => {
    const list = clusterConfig.layout.preferenceList(partition, n);
    if (!list.includes(N1)) return true;
    const quorums = subsets(list).filter((quorum) => quorum.length === w && quorum.includes(N1));
    if (w === 1) return list.every((node) => node === N1 || copied.has(node));
    return quorums.every((quorum) => quorum.some((node) => node !== N1 && copied.has(node)));
  });
}

describe("a resync after disk loss", () => {
  test.each([
    [3, [{ n: 3, w: 2 }]],
    [3, [{ n: 3, w: 1 }]],
    [3, [{ n: 3, w: 3 }]],
    [4, [{ n: 4, w: 2 }]],
    [5, [{ n: 5, w: 3 }]],
    [
      5,
      [
        { n: 3, w: 2 },
        { n: 5, w: 4 },
      ],
    ],
    [
      5,
      [
        { n: 1, w: 1 },
        { n: 4, w: 2 },
      ],
    ],
  ] as const)(
    "is complete exactly when the copied replicas hold every acknowledged write (%i members, %o)",
    (members, sizes) => {
      const clusterConfig = clusterConfigOf(members, ...sizes);
      for (const partition of partitionsOf(clusterConfig, N1)) {
        const copy = { clusterConfig, partition, node: N1, isInbound: false };
        const sources = sourcesOf(copy);
        for (const copied of subsets(sources).map((nodes) => new Set(nodes))) {
          expect(hasCopiedEnough(copied, copy)).toBe(
            referenceAreEnough(clusterConfig, partition, copied),
          );
        }
        // All sources together must suffice, or a resync would never finish.
        expect(hasCopiedEnough(new Set(sources), copy)).toBe(true);
      }
    },
  );

  test("a node copies only the partitions that it owns, from their other replicas", () => {
    const clusterConfig = clusterConfigOf(5, { n: 2, w: 2 }, { n: 3, w: 2 });
    const own = partitionsOf(clusterConfig, N1);
    for (let partition = 0; partition < 256; partition++) {
      const list = clusterConfig.layout.preferenceList(partition, 3);
      expect(own.includes(partition)).toBe(list.includes(N1));
      if (!list.includes(N1)) continue;
      const others = list.filter((node) => node !== N1);
      const copy = { clusterConfig, partition, node: N1, isInbound: false };
      expect([...sourcesOf(copy)].toSorted()).toEqual(others.toSorted());
    }
  });
});

/** N changes from `n` to `next`, or stays while n6 takes the place of n5. */
const MOVES = [
  { n: 3, w: 2 },
  { n: 3, w: 1 },
  { n: 3, w: 3 },
  { n: 3, w: 2, next: 2 },
  { n: 5, w: 3, next: 3 },
  { n: 2, w: 2, next: 3 },
] as const;

describe.each(MOVES)("copying a partition in a rebalance (%o)", ({ n, w, ...to }) => {
  const next = "next" in to ? to.next : n;
  const fiveMembers = clusterConfigOf(5, { n, w });
  const [name = DEFAULT_BUCKET] = fiveMembers.buckets.keys();
  const voters = new Map(fiveMembers.layout.members.map(({ id }, i) => [id, String(i).repeat(16)]));
  const join = [{ id: parseNodeId("n6"), zone: undefined, address: { host: "n6", port: 1 } }];
  const planned = changedConfig(
    { ...fiveMembers, voters },
    {
      ...NO_PLAN,
      join,
      leave: [parseNodeId("n5")],
      sizes: new Map([[name, { n: next }]]),
    },
  );
  const { epoch } = planned.layout;
  const clusterConfig = changedConfig(planned, { kind: "advance", epoch: epoch.number });
  const [bucket] = clusterConfig.buckets.values();
  if (bucket === undefined) throw new Error("expected a bucket");
  // One copy for each node that gains one of the first 32 partitions.
  const copies = Array.from({ length: 32 }, (_, partition) =>
    clusterConfig.layout
      .gaining(partition, bucket)
      .map((node) => ({ clusterConfig, partition, node, isInbound: true })),
  ).flat();

  test("a node that gains a partition must copy from every other old replica", () => {
    expect(copies).not.toEqual([]);
    for (const copy of copies) {
      const oldReplicas = clusterConfig.layout.sources(copy.partition, bucket);
      const others = oldReplicas.filter((node) => node !== copy.node);
      for (const copied of subsets(others)) {
        expect(hasCopiedEnough(new Set(copied), copy)).toBe(copied.length === others.length);
      }
    }
  });

  test("replicas that are down are skipped if the rest cover every acknowledged write", () => {
    for (const copy of copies) {
      const oldReplicas = clusterConfig.layout.sources(copy.partition, bucket);
      const others = oldReplicas.filter((node) => node !== copy.node);
      for (const copied of subsets(others).map((nodes) => new Set(nodes))) {
        const down = new Set(others.filter((node) => !copied.has(node)));
        const holdsAll = subsets(oldReplicas)
          .filter((quorum) => quorum.length === w)
          .every((quorum) => quorum.some((node) => node === copy.node || copied.has(node)));
        expect(hasCopiedEnough(copied, copy, down)).toBe(holdsAll);
      }
    }
  });
});

test("a rebalance neither copies from nor waits for a member that was removed as dead", () => {
  const fiveMembers = clusterConfigOf(5, { n: 3, w: 2 });
  const voters = new Map(fiveMembers.layout.members.map(({ id }, i) => [id, String(i).repeat(16)]));
  const dead = parseNodeId("n5");
  const planned = changedConfig({ ...fiveMembers, voters }, { ...NO_PLAN, dead: [dead] });
  const { epoch } = planned.layout;
  const clusterConfig = changedConfig(planned, { kind: "advance", epoch: epoch.number });
  for (const partition of Array.from({ length: 256 }, (_, i) => i)) {
    for (const node of clusterConfig.layout.gaining(partition, { n: 3 })) {
      const copy = { clusterConfig, partition, node, isInbound: true };
      expect(sourcesOf(copy)).not.toContain(dead);
      expect(hasCopiedEnough(new Set(sourcesOf(copy)), copy)).toBe(true);
    }
  }
});
