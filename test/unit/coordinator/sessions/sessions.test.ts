// A session token gives one client read-your-writes and monotonic reads, even at R=1. Passing
// `session: "new"` starts a session, and each response returns the updated token.
// The cluster has 3 nodes by default and runs on virtual time, at 1 ms per message.
// `cluster.requests` logs the requests between nodes. `cut` breaks the connections between two
// groups of nodes.

import { describe, expect, test } from "vitest";
import type { KvError } from "../../../../src/core/errors.ts";
import { SEEN_MAX } from "../../../../src/core/session/session.ts";
import {
  LATENCY_MS,
  valueOf,
  VirtualCluster,
  writeIdOf,
  type VirtualClusterOptions,
} from "../../../support/virtual/virtual-cluster.ts";

/** Opens a cluster that drops all writes to n3, and picks a key replicated on all three nodes. */
async function openWithStaleReplica(
  opts: VirtualClusterOptions = {},
): Promise<{ cluster: VirtualCluster; key: string }> {
  const cluster = await VirtualCluster.open(opts);
  const n3 = cluster.node(3).id;
  // A delivery policy returns [delay in ms] for each message, or [] to drop it.
  cluster.deliveryPolicy = ({ leg, to }) => {
    const kind = cluster.requests.at(-1)?.kind;
    return leg === "request" && to === n3 && kind === "write" ? [] : [LATENCY_MS];
  };
  return { cluster, key: cluster.keyReplicatedOn(...cluster.nodes) };
}

describe("a session that reads through a replica that missed its writes (N=3 W=2)", () => {
  test("reads its own write at R=1, and queries a second replica only until the first is repaired", async () => {
    const { cluster, key } = await openWithStaleReplica();
    const [n1, , n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const written = await cluster.run(n1.put(key, "v", { session: "new" }));
    expect(valueOf(await cluster.run(n3.get(key, { r: "one" })))).toBeUndefined();
    const { session } = written;
    const read = await cluster.run(n3.get(key, { r: "one", session }));
    expect(valueOf(read)).toBe("v");
    expect(read.quorum.needed).toBe(2);
    expect(n3.telemetry.count("sessionReads")).toBe(1);
    cluster.requests.length = 0;
    const again = await cluster.run(n3.get(key, { r: "one", session: read.session }));
    expect([valueOf(again), again.quorum.needed]).toEqual(["v", 1]);
    expect(cluster.requests).toEqual([]);
  });

  test("at R=W=1, fails a read while the only replica with its write is unreachable", async () => {
    const { cluster, key } = await openWithStaleReplica();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.deliveryPolicy = ({ leg }) =>
      leg === "request" && cluster.requests.at(-1)?.kind === "write" ? [] : [LATENCY_MS];
    const { session } = await cluster.run(n1.put(key, "v", { w: "one", session: "new" }));
    cluster.deliveryPolicy = () => [LATENCY_MS];
    cluster.cut([n1], [n2, n3]);
    const error = await cluster.errorOf(n3.get(key, { r: "one", session }));
    // Only a read of all 3 replicas is sure to include a write that was acknowledged by 1.
    expect([error.code, error.data.needed]).toEqual(["read-unavailable", 3]);
    cluster.heal([n1], [n2, n3]);
    await cluster.untilConnected();
    expect(valueOf(await cluster.run(n3.get(key, { r: "one", session })))).toBe("v");
  });

  test("sees its own delete", async () => {
    const { cluster, key } = await openWithStaleReplica();
    const n3 = cluster.node(3);
    cluster.deliveryPolicy = () => [LATENCY_MS];
    await cluster.run(cluster.node(1).put(key, "v", { w: "all" }));
    cluster.deliveryPolicy = ({ leg, to }) =>
      leg === "request" && to === n3.id && cluster.requests.at(-1)?.kind === "write"
        ? []
        : [LATENCY_MS];
    const { session } = await cluster.run(cluster.node(1).delete(key, { session: "new" }));
    expect(valueOf(await cluster.run(n3.get(key, { r: "one" })))).toBe("v");
    expect(valueOf(await cluster.run(n3.get(key, { r: "one", session })))).toBeUndefined();
  });

  test("sees its own writes in a listing", async () => {
    const { cluster, key } = await openWithStaleReplica();
    const { session } = await cluster.run(cluster.node(1).put(key, "v", { session: "new" }));
    const list = (token: string | undefined) =>
      cluster.run(cluster.node(3).list({ r: "one", session: token }));
    expect((await list(undefined)).keys).toHaveLength(0);
    const listed = await list(session);
    expect([listed.keys.length, listed.quorum.needed]).toEqual([1, 2]);
    expect(listed.session).toBe(session);
  });

  test("reads its own write in a siblings bucket", async () => {
    const { cluster, key } = await openWithStaleReplica({ bucket: { mode: "siblings" } });
    const n3 = cluster.node(3);
    const { session } = await cluster.run(cluster.node(1).put(key, "v", { session: "new" }));
    expect((await cluster.run(n3.get(key, { r: "one" }))).siblings).toHaveLength(0);
    const read = await cluster.run(n3.get(key, { r: "one", session }));
    expect([valueOf(read), read.quorum.needed]).toEqual(["v", 2]);
  });

  test("keeps reading a siblings key after the replica that it first read from fails", async () => {
    const cluster = await VirtualCluster.open({ bucket: { mode: "siblings" } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    await cluster.run(n1.put(key, "v", { w: "all" }));
    const { session } = await cluster.run(n1.get(key, { r: "one", session: "new" }));
    n1.kill();
    expect(valueOf(await cluster.run(n3.get(key, { r: "one", session })))).toBe("v");
  });
});

describe("a session that reads at R=1", () => {
  test("still reads and lists with one node down after reading more keys than its token can track", async () => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    const keys = Array.from({ length: SEEN_MAX + 2 }, (_, i) => `key-${i}`);
    for (const key of keys) await cluster.run(n1.put(key, "v", { w: "all" }));
    let session: string | undefined = "new";
    for (const key of keys) ({ session } = await cluster.run(n1.get(key, { r: "one", session })));
    cluster.node(3).kill();
    for (const key of keys) {
      expect(valueOf(await cluster.run(n1.get(key, { r: "one", session })))).toBe("v");
    }
    expect((await cluster.run(n1.list({ session }))).keys).toHaveLength(keys.length);
  });

  test("reads its write from other replicas after the local one lost it in a power failure", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    const key = cluster.keyReplicatedOn(...cluster.nodes);
    await cluster.run(n1.put(key, "old", { w: "all" }));
    const written = n1.put(key, "v", { w: "all", durability: "async", session: "new" });
    const { session } = await cluster.run(written);
    n3.losePower(() => 0);
    await cluster.run(n3.start());
    await cluster.untilConnected();
    await cluster.untilInSync();
    expect(cluster.valuesOnDisk(key)).toEqual(["v", "v", "old"]);
    expect(valueOf(await cluster.run(n3.get(key, { r: "one", session })))).toBe("v");
  });

  test("keeps seeing a value as expired on a node whose clock is 400 ms behind", async () => {
    const cluster = await VirtualCluster.open({ wallOffsetsMs: [400, 0, 0] });
    const key = cluster.keyReplicatedOn(...cluster.nodes);
    await cluster.run(cluster.node(2).put(key, "v", { w: "all", ttlSeconds: 1 }));
    // The 1 s TTL has then elapsed only on n1, whose clock is 400 ms ahead of the others.
    await cluster.time.advance(700);
    const expiredRead = await cluster.run(cluster.node(1).get(key, { r: "one", session: "new" }));
    const plain = await cluster.run(cluster.node(2).get(key, { r: "one" }));
    const { session } = expiredRead;
    const again = await cluster.run(cluster.node(2).get(key, { r: "one", session }));
    expect([expiredRead.expired, plain.expired, again.expired]).toEqual([true, false, true]);
    cluster.node(1).kill();
    const listings = [undefined, session].map((token) =>
      cluster.node(2).list({ r: "one", session: token }),
    );
    const listed = await cluster.run(Promise.all(listings));
    expect(listed.map(({ keys }) => keys.length)).toEqual([1, 0]);
  });
});

describe("a write in a session", () => {
  test("is ordered after the session's previous write, even if only an unreachable node with a fast clock has that", async () => {
    for (const [w, outcome] of [
      ["one", "acknowledged"],
      ["quorum", "indeterminate"],
    ] as const) {
      const cluster = await VirtualCluster.open({ wallOffsetsMs: [60_000, 0, 0] });
      const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
      const key = cluster.keyReplicatedOn(n1, n2, n3);
      cluster.deliveryPolicy = ({ leg }) =>
        leg === "request" && cluster.requests.at(-1)?.kind === "write" ? [] : [LATENCY_MS];
      // Only n1 stores this write, so it succeeds at w=one and times out at w=quorum. The error,
      // too, has the session token and the timestamp (`stamp`).
      const first = n1.put(key, "v", { w, session: "new", timeoutMs: 200 });
      const { session, stamp = Infinity } = await cluster.run(
        first.then(
          ({ session: token, version }) => ({ session: token, stamp: version.timestamp }),
          ({ data }: KvError) => data,
        ),
      );
      cluster.deliveryPolicy = () => [LATENCY_MS];
      cluster.cut([n1], [n2, n3]);
      await cluster.time.advance(2_000);
      const { version } = await cluster.run(n2.put(key, "w", { w: "one", session }));
      // The fast clock affects other keys only if the first write's outcome is unknown.
      const otherKey = await cluster.run(
        n2.put(cluster.keyReplicatedOn(n1, n3, n2), "w", { session }),
      );
      const isAbove = [version, otherKey.version].map((it) => it.timestamp > stamp);
      expect([outcome, ...isAbove]).toEqual([outcome, true, w !== "one"]);
    }
  });

  test("preserves monotonic reads when it is a retry of an older write", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    const key = cluster.keyReplicatedOn(...cluster.nodes);
    const writeId = writeIdOf("w-a");
    const old = await cluster.run(n1.put(key, "a", { w: "all", writeId, session: "new" }));
    cluster.deliveryPolicy = ({ leg, to }) => {
      const kind = cluster.requests.at(-1)?.kind;
      const writes = kind === "write" || kind === "repair";
      return leg === "request" && to === n3.id && writes ? [] : [LATENCY_MS];
    };
    await cluster.run(n1.put(key, "b"));
    const read = await cluster.run(n1.get(key, { session: old.session }));
    const { session } = read;
    // Retrying "a" must not make the session forget "b", which n3 has missed.
    const again = await cluster.run(n1.put(key, "a", { writeId, attempt: 2, session }));
    const last = n3.get(key, { r: "one", session: again.session });
    expect([valueOf(read), valueOf(await cluster.run(last))]).toEqual(["b", "b"]);
  });

  test("is rejected if the token is invalid: as not-applied on the first attempt, as unknown on a retry", async () => {
    const cluster = await VirtualCluster.open();
    for (const [attempt, outcome] of [
      [1, "not-applied"],
      [2, "unknown"],
    ] as const) {
      const error = await cluster.errorOf(
        cluster.node(1).put("k", "v", { attempt, session: "made-up" }),
      );
      expect([error.code, error.outcome]).toEqual(["session-invalid", outcome]);
    }
  });
});

test("a session whose read overlapped a write still reads with one node down (readRepair=background)", async () => {
  const cluster = await VirtualCluster.open({ bucket: { readRepair: "background" } });
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  const key = cluster.keyReplicatedOn(n1, n2, n3);
  await cluster.run(n1.put(key, "before"));
  // The write has reached n2 alone when the session reads.
  cluster.deliveryPolicy = ({ from, to }) => [from === n2.id && to !== n2.id ? 100 : LATENCY_MS];
  const written = n2.put(key, "v");
  await cluster.time.advance(110);
  const { session } = await cluster.run(n1.get(key, { r: 3, session: "new" }));
  cluster.deliveryPolicy = () => [LATENCY_MS];
  await cluster.run(written);
  await cluster.run(n2.put(key, "later"));
  await cluster.time.advance(1_000);
  n3.kill();
  await cluster.time.advance(3_000);
  expect(valueOf(await cluster.run(n1.get(key, { session })))).toBe("later");
});
