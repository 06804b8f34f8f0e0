// As in Cassandra, a read fetches one full record ("read") and compares it with the other replicas'
// digests ("digest").
// The cluster has 3 nodes by default and runs on virtual time, at 1 ms per message.
// `cluster.requests` logs the requests between nodes.
import { describe, expect, test } from "vitest";
import { LATENCY_MS, valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";
import { writeOf } from "../../node/support.ts";

function sentRequests(cluster: VirtualCluster): readonly string[] {
  return cluster.requests.map(({ to, kind }) => `${kind} ${to}`).toSorted();
}

/** Opens a cluster in which only n1 missed the latest write of the key. */
async function openWithStaleN1(): Promise<{
  cluster: VirtualCluster;
  key: string;
  n1: VirtualNode;
}> {
  const cluster = await VirtualCluster.open();
  const key = cluster.keyReplicatedOn(...cluster.nodes);
  await cluster.run(cluster.node(2).put(key, "old", { w: 3 }));
  const n1 = cluster.node(1);
  // A delivery policy returns [delay in ms] for each message, or [] to drop it.
  cluster.deliveryPolicy = ({ leg, to }) =>
    leg === "request" && cluster.requests.at(-1)?.kind === "write" && to === n1.id
      ? []
      : [LATENCY_MS];
  await cluster.run(cluster.node(2).put(key, "new"));
  cluster.deliveryPolicy = () => [LATENCY_MS];
  await cluster.time.advance(1_000);
  cluster.requests.length = 0;
  return { cluster, key, n1 };
}

describe("digest reads (N=3)", () => {
  test("request only digests from peers that agree with the coordinator's local record", async () => {
    const cluster = await VirtualCluster.open();
    const key = cluster.keyReplicatedOn(...cluster.nodes);
    await cluster.run(cluster.node(1).put(key, "v", { w: 3 }));
    cluster.requests.length = 0;
    expect(valueOf(await cluster.run(cluster.node(1).get(key, { r: 3 })))).toBe("v");
    expect(sentRequests(cluster)).toEqual(["digest n2", "digest n3"]);
  });

  test("fetch exactly one full record if the coordinator is not a replica", async () => {
    const cluster = await VirtualCluster.open({ nodes: 4 });
    const key = cluster.keyReplicatedOn(cluster.node(1), cluster.node(2), cluster.node(3));
    await cluster.run(cluster.node(4).put(key, "v", { w: 3 }));
    cluster.requests.length = 0;
    expect(valueOf(await cluster.run(cluster.node(4).get(key)))).toBe("v");
    expect(sentRequests(cluster)).toEqual(["digest n2", "read n1"]);
  });

  test("fetch the full record only from the replica whose digest differs", async () => {
    const { cluster, key, n1 } = await openWithStaleN1();
    expect(valueOf(await cluster.run(n1.get(key)))).toBe("new");
    // n1 repairs itself without a message. n3 was not queried, so it gets the repair too.
    expect(sentRequests(cluster)).toEqual(["digest n2", "read n2", "repair n3"]);
    expect(valueOf({ version: n1.record(key)?.version })).toBe("new");
  });

  test("fall back to another replica if one dies between sending its digest and its record", async () => {
    const { cluster, key, n1 } = await openWithStaleN1();
    const n2 = cluster.node(2);
    cluster.deliveryPolicy = ({ leg, to }) => {
      const fetch = leg === "request" && cluster.requests.at(-1)?.kind === "read";
      if (fetch && to === n2.id) n2.kill();
      return [LATENCY_MS];
    };
    expect(valueOf(await cluster.run(n1.get(key)))).toBe("new");
    expect(sentRequests(cluster)).toContain("read n3");
  });

  test("hedge with a full read if the replica chosen to send the record is slow", async () => {
    const cluster = await VirtualCluster.open({ nodes: 4 });
    const [n1, n2, n3, n4] = [1, 2, 3, 4].map((i) => cluster.node(i));
    if (!n1 || !n2 || !n3 || !n4) throw new Error("expected four nodes");
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    await cluster.run(n4.put(key, "v", { w: 3 }));
    cluster.deliveryPolicy = ({ leg, to }) => [
      leg === "request" && to === n1.id ? 60_000 : LATENCY_MS,
    ];
    cluster.requests.length = 0;
    expect(valueOf(await cluster.run(n4.get(key)))).toBe("v");
    expect(sentRequests(cluster)).toEqual(["digest n2", "read n1", "read n3"]);
  });

  test("distinguish a tombstone from a value with the same timestamp, and return the tombstone", async () => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    // Both have the timestamp 5.
    const [value, tombstone] = [writeOf("k", "v", 5), writeOf("k", undefined, 5)];
    // A coordinator never assigns one timestamp twice, so the records go straight to disk.
    for (const node of cluster.nodes) {
      const { key, record } = node === n1 ? value : tombstone;
      node.disk.overwrite(key, record.bytes);
    }
    cluster.requests.length = 0;
    const { version } = await cluster.run(n1.get("k"));
    expect(cluster.requests.slice(0, 2).map(({ kind }) => kind)).toEqual(["digest", "read"]);
    expect(version).toMatchObject({ timestamp: value.record.timestamp, content: undefined });
  });

  test("return a newer tombstone instead of the coordinator's stale value", async () => {
    const cluster = await VirtualCluster.open();
    const key = cluster.keyReplicatedOn(...cluster.nodes);
    await cluster.run(cluster.node(1).put(key, "v", { w: 3 }));
    await cluster.time.advance(100);
    cluster.deliveryPolicy = ({ leg, to }) =>
      leg === "request" && cluster.requests.at(-1)?.kind === "write" && to === "n1"
        ? []
        : [LATENCY_MS];
    await cluster.run(cluster.node(2).delete(key));
    cluster.deliveryPolicy = () => [LATENCY_MS];
    const { version } = await cluster.run(cluster.node(1).get(key));
    expect(version).toMatchObject({ content: undefined });
  });
});

describe("reads of a bucket that repairs in the background (N=3 R=W=2)", () => {
  test("return before the read repair, which completes later", async () => {
    const cluster = await VirtualCluster.open({ bucket: { readRepair: "background" } });
    const key = cluster.keyReplicatedOn(...cluster.nodes);
    const n1 = cluster.node(1);
    await cluster.run(cluster.node(2).put(key, "old", { w: 3 }));
    cluster.deliveryPolicy = ({ leg, to }) =>
      leg === "request" && cluster.requests.at(-1)?.kind === "write" && to === n1.id
        ? []
        : [LATENCY_MS];
    await cluster.run(cluster.node(2).put(key, "new"));
    await cluster.time.advance(1_000);
    // The write-back takes half a second at each replica.
    cluster.deliveryPolicy = ({ leg }) => [
      leg === "request" && cluster.requests.at(-1)?.kind === "repair" ? 500 : LATENCY_MS,
    ];
    n1.disk.pause = () => new Promise((resolve) => void cluster.time.after(500, () => resolve()));
    expect(valueOf(await cluster.run(n1.get(key)))).toBe("new");
    expect(valueOf({ version: n1.record(key)?.version })).toBe("old");
    await cluster.time.advance(3_000);
    expect(valueOf({ version: n1.record(key)?.version })).toBe("new");
  });

  test("skip repairs beyond backgroundRepairsMax and still succeed", async () => {
    const cluster = await VirtualCluster.open({
      bucket: { readRepair: "background" },
      options: { backgroundRepairsMax: 2 },
    });
    const n1 = cluster.node(1);
    const keys = Array.from({ length: 5 }, (_, i) => `key-${i}`);
    cluster.deliveryPolicy = ({ leg, to }) =>
      leg === "request" && cluster.requests.at(-1)?.kind === "write" && to === n1.id
        ? []
        : [LATENCY_MS];
    for (const key of keys) await cluster.run(cluster.node(2).put(key, "v"));
    cluster.deliveryPolicy = ({ leg }) => [
      leg === "request" && cluster.requests.at(-1)?.kind === "repair" ? 500 : LATENCY_MS,
    ];
    n1.disk.pause = (work) =>
      work === "batch"
        ? new Promise((resolve) => void cluster.time.after(500, () => resolve()))
        : Promise.resolve();
    const reads = await cluster.run(Promise.all(keys.map((key) => n1.get(key))));
    expect(reads.map(valueOf)).toEqual(keys.map(() => "v"));
    // 5 stale keys, of which 2 are repaired.
    expect(n1.telemetry.count("refused", "backgroundRepairsMax")).toBe(3);
  });
});
