// A pre-promised ballot outlives only the configuration changes that do not concern its bucket.
import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { parseBucketName } from "../../../../src/core/ids.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { Layout } from "../../../../src/core/layout/layout.ts";
import type { Mirror } from "../../../../src/core/mirror/mirror.ts";
import { CurrentConfig } from "../../../../src/node/replica/store/current-config.ts";
import { openStrong } from "../transactions/support.ts";

const name = parseBucketName("orders");
const CREATE = { kind: "put", name, properties: { mode: "strong" }, expect: "any" } as const;
const REMOVE = { kind: "remove", name } as const;

test("a key needs no prepare phase after another bucket was created and removed", async () => {
  const cluster = await openStrong();
  const node = cluster.node(1);
  // Each node proposes one, because the node that makes a change gets it in another way than its peers.
  const keys = cluster.nodes.map((first) =>
    cluster.keyReplicatedOn(first, ...cluster.nodes.filter((other) => other !== first)),
  );
  for (const key of keys) await cluster.run(node.put(key, "a"));
  for (const change of [CREATE, REMOVE]) await cluster.run(node.change(change));
  cluster.requests.splice(0);
  for (const key of keys) await cluster.run(node.put(key, "b"));
  expect(new Set(cluster.requests.map(({ kind }) => kind))).toEqual(new Set(["forward", "accept"]));
});

test("a recreated bucket does not get the values that proposers have cached", async () => {
  const cluster = await openStrong();
  const node = cluster.node(1);
  await cluster.run(node.change(CREATE));
  await cluster.run(node.put("k", "old", { bucket: name }));
  for (const change of [REMOVE, CREATE]) await cluster.run(node.change(change));
  await cluster.time.advance(1_000);
  const ifPresent = { bucket: name, condition: { ifMatch: ["*"] } };
  expect((await cluster.errorOf(node.put("k", "new", ifPresent))).code).toBe("condition-unmet");
});

test("the layout, the voters, the release, its mirror and a skipped version concern a bucket", async () => {
  const { clusterConfig } = (await openStrong()).node(1);
  const { layout, version } = clusterConfig;
  const mirrorsIn = (phase: Mirror["phase"]): ClusterConfig["mirrors"] =>
    new Map([[DEFAULT_BUCKET, { id: "m", role: "target", phase, epoch: 1 } as Mirror]]);
  const concerns = (change: Partial<ClusterConfig>): boolean => {
    const current = new CurrentConfig({ ...clusterConfig, mirrors: mirrorsIn("active") });
    current.set({ ...current.get(), version: version + 1, ...change });
    return current.unchangedSince(DEFAULT_BUCKET) > version;
  };
  expect(concerns({ transferLimit: 1 })).toBe(false);
  const changes: readonly Partial<ClusterConfig>[] = [
    { layout: new Layout({ number: layout.epoch.number + 1, members: layout.members }) },
    { voters: new Map() },
    { finalisation: undefined },
    { mirrors: mirrorsIn("clearing") },
    { version: version + 2 },
  ];
  expect(changes.filter((change) => !concerns(change))).toEqual([]);
});
