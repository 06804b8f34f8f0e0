// Background passes are an hour apart here, so only a requested compaction collects anything.

import { expect, test } from "vitest";
import type { CompactionProgress } from "../../../../../src/core/compaction.ts";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import { LocalCompaction } from "../../../../../src/node/maintenance/compaction/local-compaction.ts";
import { VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../../../../support/virtual/virtual-node.ts";

const FORGET_AFTER_MS = 12_000;
const options = {
  antiEntropyKeysPerSecond: 1,
  antiEntropyEveryMs: 3_600_000,
  forgetAfterMs: FORGET_AFTER_MS,
  requestTimeoutMaxMs: 2_000,
};

async function withOldTombstone(nodes = 3): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open({ nodes, options });
  await cluster.untilFinalised();
  await cluster.run(cluster.node(1).put("live", "v"));
  await cluster.run(cluster.node(1).delete("old"));
  await cluster.time.advance(FORGET_AFTER_MS + 4_000);
  return cluster;
}

async function compact(cluster: VirtualCluster): Promise<readonly (CompactionProgress | null)[]> {
  for (let poll = 0; ; poll++) {
    expect(poll).toBeLessThan(60);
    const { members } = await cluster.run(
      cluster.node(1).compaction(poll === 0 ? "compact" : "show"),
    );
    const all = members.map(({ compaction }) => compaction);
    if (all.every((it) => it === null || it.phase === "done")) return all;
    await cluster.time.advance(500);
  }
}

function copyCount({ nodes }: VirtualCluster, key: string): number {
  return nodes.filter(({ disk }) => disk.get(storageKeyOf(key)) !== undefined).length;
}

test("a compaction collects old tombstones, also on a disk below its reserve, and says when young ones are due", async () => {
  const cluster = await withOldTombstone();
  const [n1, n3] = [cluster.node(1), cluster.node(3)];
  await cluster.run(n1.delete("young", { w: 3 }));
  const dueAtMs = n1.clock.wallMs() + FORGET_AFTER_MS;
  await cluster.run(n3.stop());
  await cluster.run(n3.start({ diskFreeBytesMin: 2 * n3.disk.freeBytes }));
  await cluster.untilConnected();
  expect(n3.readOnly).toBe(true);
  for (const result of await compact(cluster)) {
    expect(result).toMatchObject({ blockers: [], kept: [{ cause: "age", records: 1 }] });
    expect(result?.kept[0]?.collectableAtMs).toBeGreaterThanOrEqual(dueAtMs);
  }
  expect(["old", "young", "live"].map((key) => copyCount(cluster, key))).toEqual([0, 3, 3]);
});

test("a compaction keeps all tombstones while a member is down, and names that member", async () => {
  const cluster = await withOldTombstone();
  cluster.node(3).kill();
  await cluster.time.advance(1_000);
  const [first, , third] = await compact(cluster);
  expect(first).toMatchObject({
    collectedRecords: 0,
    blockers: ["the GC watermark cannot advance: n3 is down or not responding"],
    kept: [{ cause: "watermark", records: 1, collectableAtMs: null }],
  });
  expect([third, copyCount(cluster, "old")]).toEqual([null, 3]);
});

test("a compaction names the bucket whose change feed keeps its tombstones", async () => {
  const cluster = await withOldTombstone(1);
  const [node, bucket] = [cluster.node(1), parseBucketName("feed")];
  const properties = { changes: "on" } as const;
  await cluster.run(node.change({ kind: "put", name: bucket, properties, expect: "absent" }));
  await cluster.run(node.delete("k", { bucket }));
  await cluster.time.advance(FORGET_AFTER_MS + 4_000);
  const [result] = await compact(cluster);
  expect(result?.kept).toMatchObject([{ cause: "changes", bucket: "feed", records: 1 }]);
});

test("a compaction that fails on a full disk leaves the scrub at its usual pace", async () => {
  const cluster = await VirtualCluster.open({ nodes: 1 });
  const { clock, telemetry } = cluster.node(1);
  const scrub = { isUrgent: false };
  const storage = {
    sizeBytes: () => Promise.resolve(0),
    compact: () => Promise.reject(new Error("no space")),
  };
  const modules = { clock, scrub, store: { space: { readOnly: true }, storage }, telemetry };
  const compaction = new LocalCompaction(options as never, modules as never);
  compaction.handle("compact");
  await cluster.time.advance(100);
  expect(compaction.handle("show").compaction?.blockers).toEqual([
    "the compaction failed: no space",
  ]);
  expect(scrub.isUrgent).toBe(false);
});
