// An actor id identifies the writer of a version. A node takes a new one whenever it may have lost
// writes.
// `disk.fail("batch")` fails the next disk write. With `applied`, its data reaches the disk anyway.
// The cluster has 3 nodes by default and runs on virtual time, at 1 ms per message. `cut` breaks
// the connections between two groups of nodes.

import { describe, expect, test } from "vitest";
import { LATENCY_MS, valueOf, VirtualCluster } from "../../support/virtual/virtual-cluster.ts";

describe("stopping and starting", () => {
  test("a cleanly restarted node keeps its writer (actor) id and assigns higher timestamps than before", async () => {
    const cluster = await VirtualCluster.open();
    const node = cluster.node(1);
    const { actor } = node;
    const before = await cluster.run(node.put("k", "before"));
    await cluster.run(node.stop());
    await cluster.run(node.start());
    await cluster.untilConnected();
    expect(node.actor).toBe(actor);
    const after = await cluster.run(node.put("k", "after"));
    expect(node.record("k")?.version.actor).toBe(actor);
    expect(after.version.timestamp).toBeGreaterThan(before.version.timestamp);
    expect(valueOf(await cluster.run(cluster.node(2).get("k")))).toBe("after");
  });

  test.each(["kill", "losePower"] as const)(
    "a crashed node (%s) restarts with a new writer (actor) id and assigns higher timestamps than before",
    async (crash) => {
      const cluster = await VirtualCluster.open();
      const node = cluster.node(1);
      const actors = [node.actor];
      let newest = 0;
      for (let run = 0; run < 3; run++) {
        const { version } = await cluster.run(node.put("k", `run ${run}`));
        expect(version.timestamp).toBeGreaterThan(newest);
        newest = version.timestamp;
        node[crash]();
        // Timestamps must keep rising even if the clock goes back an hour.
        node.wallOffsetMs -= 3_600_000;
        await cluster.run(node.start());
        await cluster.untilConnected();
        actors.push(node.actor);
      }
      expect(new Set(actors).size).toBe(4);
    },
  );

  test("writes in flight complete and stay readable when a replica stops", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    const writes = Array.from({ length: 10 }, (_, i) => n1.put(`${key}-${i}`, "v"));
    // The timestamp queries are done, and the writes are just reaching the replicas.
    await cluster.time.advance(3 * LATENCY_MS);
    const stopped = n2.stop();
    await cluster.run(Promise.all([...writes, stopped]));
    await cluster.run(n2.start());
    await cluster.untilConnected();
    for (let i = 0; i < 10; i++) {
      expect(valueOf(await cluster.run(n2.get(`${key}-${i}`)))).toBe("v");
    }
  });

  test("every caller that waits for a node to drain (idle()) resumes once no operation is in flight", async () => {
    const cluster = await VirtualCluster.open();
    const node = cluster.node(1);
    await cluster.run(node.idle());
    // A delivery policy returns [delay in ms] for each message, or [] to drop it.
    cluster.deliveryPolicy = () => [100];
    const write = node.put("k", "v");
    let idle = 0;
    for (const each of [node.idle(), node.idle()]) void each.then(() => (idle += 1));
    // The write takes 400 ms: two round trips at 100 ms per message.
    await cluster.time.advance(399);
    expect(idle).toBe(0);
    await cluster.run(write);
    expect(idle).toBe(2);
  });
});

describe("power loss", () => {
  test("an acknowledged write with the default durability survives a power loss on all nodes (N=3 R=W=2)", async () => {
    // Each disk keeps 0, 1 or 2 of the writes that it had not yet fsynced.
    for (let survivingBatches = 0; survivingBatches < 3; survivingBatches++) {
      const cluster = await VirtualCluster.open();
      const written = await cluster.run(cluster.node(1).put("k", "v"));
      for (const node of cluster.nodes)
        node.losePower((unsynced) => Math.min(survivingBatches, unsynced));
      for (const node of cluster.nodes) await cluster.run(node.start());
      await cluster.untilConnected();
      const read = await cluster.run(cluster.node(3).get("k"));
      expect(read.version?.timestamp).toBe(written.version.timestamp);
    }
  });

  test("a write with durability=async needs no fsync and may be lost in a power loss (N=3 R=W=2)", async () => {
    const cluster = await VirtualCluster.open();
    await cluster.run(cluster.node(1).put("warm-up", "v"));
    await cluster.time.advance(20);
    const syncs = () => cluster.nodes.reduce((sum, { disk }) => sum + disk.calls.sync, 0);
    const before = syncs();
    await cluster.run(cluster.node(1).put("k", "v", { durability: "async" }));
    await cluster.time.advance(20);
    expect(cluster.valuesOnDisk("k")).toEqual(["v", "v", "v"]);
    expect(syncs()).toBe(before);
    for (const node of cluster.nodes) node.losePower();
    for (const node of cluster.nodes) await cluster.run(node.start());
    await cluster.untilConnected();
    expect((await cluster.run(cluster.node(2).get("k"))).version).toBeUndefined();
  });

  test("a write with durability=async survives a power loss once a read has repaired it", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    await cluster.run(n1.put("k", "v", { durability: "async" }));
    cluster.heal([n3], [n1, n2]);
    await cluster.untilConnected();
    const read = await cluster.run(n3.get("k"));
    expect(valueOf(read)).toBe("v");
    for (const node of cluster.nodes) node.losePower();
    for (const node of cluster.nodes) await cluster.run(node.start());
    await cluster.untilConnected();
    const again = await cluster.run(n3.get("k"));
    expect(again.version?.timestamp).toBe(read.version?.timestamp);
  });
});

describe("disk failure", () => {
  test.each([true, false])(
    "a write succeeds on the other replicas when one reports a storage error (data reached its disk: %s)",
    async (applied) => {
      const cluster = await VirtualCluster.open();
      const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
      n2.disk.fail("batch", { applied });
      await cluster.run(n1.put("k", "v"));
      await cluster.time.advance(100);
      expect(n2.storageErrors).toHaveLength(1);
      expect([n1.storageErrors, n3.storageErrors]).toEqual([[], []]);
      expect(n1.telemetry.count("replicaAnswers", "n2", "write", "storage-error")).toBe(1);
      expect(valueOf(await cluster.run(n3.get("k")))).toBe("v");
    },
  );

  test("a write fails with write-unknown if two disks fail, and may be visible after a restart", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    for (const { disk } of [n2, n3]) disk.fail("batch", { applied: true });
    const error = await cluster.errorOf(n1.put(key, "v"));
    expect(error).toMatchObject({ code: "write-unknown", outcome: "unknown" });
    for (const node of [n2, n3]) {
      node.kill();
      await cluster.run(node.start());
    }
    await cluster.untilConnected();
    expect(valueOf(await cluster.run(n3.get(key)))).toBe("v");
  });

  test("after a disk error, a node rejects writes and takes a new writer (actor) id at its next start", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    const { actor } = n2;
    n2.disk.fail("batch");
    await cluster.run(n1.put("k", "v"));
    await cluster.time.advance(100);
    await cluster.run(n1.put("k", "v2"));
    await cluster.time.advance(100);
    expect(n1.telemetry.count("replicaAnswers", "n2", "write", "stopping")).toBe(1);
    await cluster.run(n2.stop());
    await cluster.run(n2.start());
    expect(n2.actor).not.toBe(actor);
    expect(n2.storageErrors).toHaveLength(1);
  });

  test("a coordinator whose own disk fails every write still writes to the other replicas", async () => {
    const cluster = await VirtualCluster.open();
    const node = cluster.node(1);
    node.disk.fail("batch", { times: Number.POSITIVE_INFINITY });
    for (const value of ["v", "w"]) await cluster.run(node.put("k", value));
    expect(node.storageErrors).toHaveLength(1);
    expect(cluster.valuesOnDisk("k")).toEqual([undefined, "w", "w"]);
  });
});
