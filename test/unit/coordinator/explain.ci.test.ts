// `explain` is a read-only diagnostic: it compares a key's replicas and predicts what a read would
// return for each R.
// The cluster has 3 nodes by default and runs on virtual time, at 1 ms per message.
// `cluster.requests` logs the requests between nodes. `cut` breaks the connections between two
// groups of nodes.

import { describe, expect, test } from "vitest";
import type { ReplicaFacts } from "../../../src/core/explain/explanation.ts";
import { utf8 } from "../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../src/core/errors.ts";
import { msOfTimestamp } from "../../../src/core/hlc.ts";
import { parseBucketName, parseKey } from "../../../src/core/ids.ts";
import type { ExplainResult } from "../../../src/ports/operations.ts";
import { LATENCY_MS, valueOf, VirtualCluster } from "../../support/virtual/virtual-cluster.ts";
import { storageKeyOf, type VirtualNode } from "../../support/virtual/virtual-node.ts";

const TIMEOUT_MS = 400;

/**
 * Opens a cluster and picks a key with the preference list n1, n2, n3, so results are in node
 * order.
 */
async function openCluster(options: Parameters<typeof VirtualCluster.open>[0] = {}) {
  const cluster = await VirtualCluster.open(options);
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  const key = cluster.keyReplicatedOn(n1, n2, n3);
  const explain = (node: VirtualNode): Promise<ExplainResult> => cluster.run(node.explain(key));
  return { cluster, n1, n2, n3, key, explain };
}

/** The replica's relation (`equal`, `behind`, …), or the reason why it did not respond. */
function statusOf(replica: ReplicaFacts): string {
  return replica.failure === undefined ? replica.relation : replica.failure.reason;
}

/**
 * For each R, the possible outcomes and the replica sets that produce them. `+` marks a read
 * repair. "found n1n3 n2n3 +" means that a read from n1 and n3, or from n2 and n3, finds a value and
 * repairs a replica. Index 0 is R=1.
 */
function predictedReads({ reads }: ExplainResult): readonly (readonly string[])[] | undefined {
  return reads?.map(({ results }) =>
    results.map(({ outcome, repairs, from }) =>
      [outcome, ...from.map((set) => set.join("")), ...(repairs ? ["+"] : [])].join(" "),
    ),
  );
}

describe("explain, which compares a key's replicas (N=3 R=W=2),", () => {
  test("reports in-sync replicas as equal, and predicts the value without repair for every R", async () => {
    const { cluster, n1, key, explain } = await openCluster();
    const { version } = await cluster.run(n1.put(key, "v", { w: 3 }));
    for (const node of cluster.nodes) {
      const result = await explain(node);
      expect(result.replicas.map(statusOf)).toEqual(["equal", "equal", "equal"]);
      expect(result.newest.map(({ timestamp }) => timestamp)).toEqual([version.timestamp]);
      expect(predictedReads(result)).toEqual([
        ["found n1 n2 n3"],
        ["found n1n2 n1n3 n2n3"],
        ["found n1n2n3"],
      ]);
    }
  });

  test("reports a stale replica as behind, and predicts a stale read at R=1 and a repair at R=2", async () => {
    const { cluster, n1, n2, n3, key, explain } = await openCluster();
    await cluster.run(n1.put(key, "old", { w: 3 }));
    cluster.cut([n3], [n1, n2]);
    await cluster.run(n1.put(key, "new"));
    cluster.heal([n3], [n1, n2]);
    await cluster.untilConnected();
    const before = await explain(n3);
    expect(before.replicas.map(statusOf)).toEqual(["equal", "equal", "behind"]);
    expect(predictedReads(before)).toEqual([
      ["found n1 n2", "found n3"],
      ["found n1n2", "found n1n3 n2n3 +"],
      ["found n1n2n3 +"],
    ]);
    const [newer, older] = before.reads?.[0]?.results ?? [];
    expect(newer?.versions).toEqual(before.newest);
    expect(older?.versions).not.toEqual(before.newest);
    // explain has repaired nothing, but the real read below does.
    expect(await explain(n1)).toMatchObject({ replicas: before.replicas.map(withoutClock) });
    await cluster.run(n1.get(key, { r: 3 }));
    expect((await explain(n3)).replicas.map(statusOf)).toEqual(["equal", "equal", "equal"]);
  });

  test("reports a replica without the key as absent, and predicts a miss there at R=1", async () => {
    const { cluster, n1, n2, n3, key, explain } = await openCluster();
    cluster.cut([n3], [n1, n2]);
    await cluster.run(n1.put(key, "v"));
    cluster.heal([n3], [n1, n2]);
    await cluster.untilConnected();
    const result = await explain(n2);
    expect(result.replicas.map(statusOf)).toEqual(["equal", "equal", "absent"]);
    expect(predictedReads(result)?.[0]).toEqual(["found n1 n2", "absent n3"]);
  });

  test("reports all replicas as equal if none has the key", async () => {
    const { n1, explain } = await openCluster();
    const result = await explain(n1);
    expect(result.replicas.map(statusOf)).toEqual(["equal", "equal", "equal"]);
    expect(predictedReads(result)?.[2]).toEqual(["absent n1n2n3"]);
  });

  test("does not wait for an unreachable replica, and predicts that R=3 is unavailable", async () => {
    const { cluster, n1, n2, n3, key, explain } = await openCluster();
    await cluster.run(n1.put(key, "v", { w: 3 }));
    cluster.cut([n3], [n1, n2]);
    const startedAt = cluster.time.now();
    const result = await explain(n1);
    expect(cluster.time.now() - startedAt).toBe(2 * LATENCY_MS);
    expect(result.replicas.map(statusOf)).toEqual(["equal", "equal", "not-sent"]);
    expect(predictedReads(result)).toEqual([["found n1 n2"], ["found n1n2"], ["read-unavailable"]]);
  });

  test("waits for an unresponsive replica until the deadline, then reports the others", async () => {
    const { cluster, n1, n3, key, explain } = await openCluster();
    await cluster.run(n1.put(key, "v", { w: 3 }));
    // `silence` drops all messages to and from these nodes without closing connections.
    cluster.silence([n3]);
    const startedAt = cluster.time.now();
    const result = await cluster.run(n1.explain(key, { timeoutMs: TIMEOUT_MS }));
    expect(cluster.time.now() - startedAt).toBe(TIMEOUT_MS);
    expect(result.replicas.map(statusOf)).toEqual(["equal", "equal", "deadline"]);
    cluster.unsilence([n3]);
    await cluster.untilConnected();
    expect((await explain(n1)).replicas.map(statusOf)).toEqual(["equal", "equal", "equal"]);
  });

  test("still responds on a non-replica node that cannot reach any replica", async () => {
    const cluster = await VirtualCluster.open({ nodes: 4 });
    const [n1, n2, n3, n4] = [1, 2, 3, 4].map((n) => cluster.node(n));
    if (!n1 || !n2 || !n3 || !n4) throw new Error("expected four nodes");
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    cluster.cut([n4], [n1, n2, n3]);
    const result = await cluster.run(n4.explain(key));
    expect(result.replicas.map(statusOf)).toEqual(["not-sent", "not-sent", "not-sent"]);
    expect(result.newest).toEqual([]);
    expect(predictedReads(result)).toEqual([
      ["read-unavailable"],
      ["read-unavailable"],
      ["read-unavailable"],
    ]);
  });

  test("reports a corrupt record and compares the other replicas", async () => {
    const { cluster, n1, n2, n3, key, explain } = await openCluster();
    await cluster.run(n1.put(key, "old", { w: 3 }));
    cluster.cut([n2], [n1, n3]);
    await cluster.run(n1.put(key, "new"));
    cluster.heal([n2], [n1, n3]);
    await cluster.untilConnected();
    n3.kill();
    n3.disk.rot(storageKeyOf(key), utf8("garbage"));
    await cluster.run(n3.start());
    await cluster.untilConnected();
    const result = await explain(n1);
    expect(result.replicas.map(statusOf)).toEqual(["equal", "behind", "damaged-record"]);
    expect(predictedReads(result)?.[1]).toEqual(["found n1n2 +"]);
  });

  test.each([
    ["a read repair fails if a replica is partitioned (W=3)", "cut", "read-unconfirmed"],
    ["a read repair succeeds over a corrupt record (W=3)", "corruption", "found"],
  ] as const)("correctly predicts that %s", async (_name, fault, outcome) => {
    const { cluster, n1, n2, n3, key, explain } = await openCluster({ bucket: { w: 3 } });
    await cluster.run(n1.put(key, "old"));
    cluster.cut([n2], [n1, n3]);
    await cluster.run(n1.put(key, "new", { w: 2 }));
    cluster.heal([n2], [n1, n3]);
    n3.kill();
    if (fault === "corruption") n3.disk.rot(storageKeyOf(key), utf8("garbage"));
    await cluster.run(n3.start());
    await cluster.untilConnected();
    if (fault === "cut") cluster.cut([n3], [n1, n2]);
    expect(predictedReads(await explain(n1))?.[1]).toEqual([`${outcome} n1n2 +`]);
    const read = n1.get(key, { r: 2 });
    const end = await cluster.run(
      read.then(valueOf, (error: unknown) => error instanceof KvError && error.code),
    );
    expect(end).toBe(outcome === "found" ? "new" : outcome);
  });

  test("reports on which replica's clock a value has expired, and reports a later delete as a tombstone", async () => {
    const { cluster, n1, n2, key, explain } = await openCluster({ wallOffsetsMs: [0, 900, 0] });
    const { version } = await cluster.run(n1.put(key, "v", { ttlSeconds: 1, w: 3 }));
    // n2's clock is 900 ms ahead, so the 1 s TTL has elapsed there.
    await cluster.time.advance(200);
    const { replicas, reads } = await explain(n1);
    expect(
      replicas.map((it) => it.failure === undefined && it.record?.versions[0]?.expiredBy),
    ).toEqual([[], ["replica"], []]);
    expect(reads?.[0]?.results.map(({ outcome, from }) => [outcome, from.flat()])).toEqual([
      ["found", ["n1", "n3"]],
      ["expired", ["n2"]],
    ]);
    const [expiring] = replicas.map((it) => it.failure === undefined && it.record?.versions[0]);
    expect(expiring && expiring.expiresAt).toBe(msOfTimestamp(version.timestamp) + 1_000);
    await cluster.run(n2.delete(key, { w: 3 }));
    const deleted = await explain(n1);
    expect(predictedReads(deleted)?.[2]).toEqual(["deleted n1n2n3"]);
    expect(deleted.replicas).toMatchObject([
      { record: { versions: [{ content: undefined }] } },
      {},
      {},
    ]);
  });

  test("reports siblings from both sides of a network partition as concurrent until a read merges them", async () => {
    const { cluster, n1, n2, n3, key, explain } = await openCluster({
      bucket: { mode: "siblings" },
    });
    cluster.cut([n1], [n2, n3]);
    await cluster.run(Promise.all([n1.put(key, "a", { w: 1 }), n2.put(key, "b", { w: 1 })]));
    cluster.heal([n1], [n2, n3]);
    await cluster.untilConnected();
    const diverged = await explain(n3);
    expect(diverged.replicas.map(statusOf)).toEqual(["concurrent", "concurrent", "concurrent"]);
    expect(diverged.newest).toHaveLength(2);
    expect(predictedReads(diverged)).toEqual([
      ["found n1", "found n2 n3"],
      ["siblings n1n2 n1n3 +", "found n2n3"],
      ["siblings n1n2n3 +"],
    ]);
    await cluster.run(n3.get(key, { r: 3 }));
    const merged = await explain(n3);
    expect(merged.replicas.map(statusOf)).toEqual(["equal", "equal", "equal"]);
    expect(predictedReads(merged)?.[0]).toEqual(["siblings n1 n2 n3"]);
  });

  test("sends only reads and leaves the stored values unchanged", async () => {
    const { cluster, n1, n2, n3, key, explain } = await openCluster();
    cluster.cut([n3], [n1, n2]);
    await cluster.run(n1.put(key, "v"));
    cluster.heal([n3], [n1, n2]);
    await cluster.untilConnected();
    const before = cluster.valuesOnDisk(key);
    cluster.requests.length = 0;
    await explain(n1);
    await cluster.time.advance(1_000);
    expect(cluster.requests.map(({ kind, to }) => `${kind} ${to}`)).toEqual(["read n2", "read n3"]);
    expect(cluster.valuesOnDisk(key)).toEqual(before);
  });

  test("works on a node that rejects reads because its clock is skewed", async () => {
    const { cluster, n1, key, explain } = await openCluster({
      wallOffsetsMs: [60_000, 0, 0],
      options: { clockOffsetMaxMs: 500 },
    });
    expect((await cluster.errorOf(n1.get(key))).code).toBe("clock-unsafe");
    expect((await explain(n1)).replicas.map(statusOf)).toEqual(["equal", "equal", "equal"]);
  });

  test("fails with bucket-not-found for an unknown bucket", async () => {
    const { cluster, n1, key } = await openCluster();
    const bucket = parseBucketName("nowhere");
    expect((await cluster.errorOf(n1.explain(key, { bucket }))).code).toBe("bucket-not-found");
  });
});

test("locate returns the partition, epoch and preference list without sending a request", async () => {
  const { cluster, n1, key } = await openCluster();
  const { layout } = cluster.clusterConfig;
  cluster.requests.length = 0;
  const placement = n1.operations.locate(parseBucketName("default"), parseKey(utf8(key)));
  expect(placement.epoch).toEqual(layout.epoch);
  expect(placement.preferenceList.map(({ id }) => id)).toEqual(cluster.preferenceList(key));
  expect(layout.preferenceList(placement.partition, 3)).toEqual(cluster.preferenceList(key));
  expect(cluster.requests).toEqual([]);
});

/** The fields to compare. Omits the clock, which differs between two calls. */
function withoutClock(replica: ReplicaFacts): object {
  if (replica.failure !== undefined) return replica;
  const { node, relation, inSync } = replica;
  return { node, relation, inSync };
}
