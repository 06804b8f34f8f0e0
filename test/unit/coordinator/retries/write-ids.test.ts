// A write id is an idempotency key. A record lists its last 16 write ids, and replicas remember older ones for 10 minutes.
// A retry that finds its write id replicates the stored record, using "repair" requests.

import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { findRecent } from "../../../../src/core/version/recent-writes.ts";
import { writeIdentity } from "../../../../src/core/version/write-identity.ts";
import {
  failureOf,
  LATENCY_MS,
  valueOf,
  VirtualCluster,
  writeIdOf,
} from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

const writeId = writeIdOf("write-1");

function recordedTimestamp(node: VirtualNode, key: string): number | undefined {
  const record = node.record(key);
  const { idHash } = writeIdentity({ writeId, content: undefined, ttlSeconds: undefined });
  return record && findRecent(record.recent, idHash)?.timestamp;
}

/** Drops write requests to the given nodes. */
function dropWritesTo(cluster: VirtualCluster, lost: readonly VirtualNode[]): void {
  const ids = new Set(lost.map(({ id }) => id));
  // A delivery policy returns [delay in ms] for each message, or [] to drop it.
  cluster.deliveryPolicy = ({ leg, to }) =>
    leg === "request" && cluster.requests.at(-1)?.kind === "write" && ids.has(to)
      ? []
      : [LATENCY_MS];
}

describe("a retry of a write that reached its quorum (N=3 R=W=2)", () => {
  test("returns the original timestamp through another node, and writes nothing", async () => {
    const cluster = await VirtualCluster.open();
    const first = await cluster.run(cluster.node(1).put("k", "v", { writeId }));
    await cluster.time.advance(100);
    const stored = cluster.nodes.map((node) => node.record("k")?.bytes);
    const retried = await cluster.run(cluster.node(2).put("k", "v", { writeId, attempt: 2 }));
    expect(retried.version).toEqual(first.version);
    await cluster.time.advance(100);
    expect(cluster.nodes.map((node) => node.record("k")?.bytes)).toEqual(stored);
    // This metric counts deduplicated retries.
    expect(cluster.node(2).telemetry.count("knownWrites")).toBe(1);
  });

  test("succeeds without overwriting a later write", async () => {
    const cluster = await VirtualCluster.open();
    const first = await cluster.run(cluster.node(1).put("k", "mine", { writeId }));
    const other = await cluster.run(cluster.node(3).put("k", "other"));
    const retried = await cluster.run(cluster.node(2).put("k", "mine", { writeId, attempt: 2 }));
    expect(retried.version).toEqual(first.version);
    for (const node of cluster.nodes) {
      const read = await cluster.run(node.get("k"));
      expect([valueOf(read), read.version?.timestamp]).toEqual(["other", other.version.timestamp]);
    }
  });

  test("does not remove a later value if it repeats a delete", async () => {
    const cluster = await VirtualCluster.open();
    await cluster.run(cluster.node(1).delete("k", { writeId }));
    await cluster.run(cluster.node(2).put("k", "recreated"));
    await cluster.run(cluster.node(3).delete("k", { writeId, attempt: 2 }));
    expect(valueOf(await cluster.run(cluster.node(1).get("k")))).toBe("recreated");
  });

  test("is recognised while any one replica is down", async () => {
    for (const down of [1, 2, 3]) {
      const cluster = await VirtualCluster.open();
      const first = await cluster.run(cluster.node(1).put("k", "v", { writeId }));
      await cluster.time.advance(100);
      cluster.node(down).kill();
      const via = cluster.node((down % 3) + 1);
      const retried = await cluster.run(via.put("k", "v", { writeId, attempt: 2 }));
      expect(retried.version).toEqual(first.version);
    }
  });

  test("is recognised after all nodes lost power", async () => {
    const cluster = await VirtualCluster.open();
    const first = await cluster.run(cluster.node(1).put("k", "v", { writeId }));
    for (const node of cluster.nodes) node.losePower();
    await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
    await cluster.untilConnected();
    const retried = await cluster.run(cluster.node(2).put("k", "v", { writeId, attempt: 2 }));
    expect(retried.version).toEqual(first.version);
  });

  test("is recognised after 100 later writes", async () => {
    const cluster = await VirtualCluster.open();
    const first = await cluster.run(cluster.node(1).put("k", "v", { writeId }));
    for (let i = 0; i < 100; i++) await cluster.run(cluster.node(2).put("k", `${i}`));
    const retried = await cluster.run(cluster.node(3).put("k", "v", { writeId, attempt: 2 }));
    expect(retried.version).toEqual(first.version);
  });

  test("is recognised after a write whose clock was an hour ahead", async () => {
    const cluster = await VirtualCluster.open({ wallOffsetsMs: [0, 0, 3_600_000] });
    const first = await cluster.run(cluster.node(1).put("k", "v", { writeId }));
    await cluster.run(cluster.node(3).put("k", "later"));
    const retried = await cluster.run(cluster.node(2).put("k", "v", { writeId, attempt: 2 }));
    expect(retried.version).toEqual(first.version);
  });
});

describe("a retry of a write whose first attempt has an unknown outcome (N=3 R=W=2)", () => {
  test("replicates the version that one replica stored, instead of creating another", async () => {
    const cluster = await VirtualCluster.open();
    const key = cluster.keyReplicatedOn(...cluster.nodes);
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    dropWritesTo(cluster, [n2, n3]);
    const error = await cluster.errorOf(n1.put(key, "v", { writeId, timeoutMs: 200 }));
    expect(error).toMatchObject({ code: "write-unknown", outcome: "unknown" });
    cluster.deliveryPolicy = () => [LATENCY_MS];
    const retried = await cluster.run(n1.put(key, "v", { writeId, attempt: 2 }));
    // `stamp` is the timestamp that the failed attempt was given.
    expect(retried.version.timestamp).toBe(error.data.stamp);
    await cluster.time.advance(100);
    const timestamps = cluster.nodes.map((node) => recordedTimestamp(node, key));
    expect(timestamps).toEqual([1, 2, 3].map(() => error.data.stamp));
  });

  test("gets a new timestamp if the only replica that stored the first attempt is unreachable", async () => {
    const cluster = await VirtualCluster.open();
    const key = cluster.keyReplicatedOn(...cluster.nodes);
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    dropWritesTo(cluster, [n2, n3]);
    const error = await cluster.errorOf(n1.put(key, "v", { writeId, timeoutMs: 200 }));
    cluster.deliveryPolicy = () => [LATENCY_MS];
    cluster.cut([n1], [n2, n3]);
    const retried = await cluster.run(n2.put(key, "v", { writeId, attempt: 2 }));
    expect(retried.version.timestamp).toBeGreaterThan(Number(error.data.stamp));
  });

  test("fails with write-unknown if it finds the first attempt but cannot replicate it", async () => {
    const cluster = await VirtualCluster.open();
    const key = cluster.keyReplicatedOn(...cluster.nodes);
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    dropWritesTo(cluster, [n2, n3]);
    await cluster.errorOf(n1.put(key, "v", { writeId, timeoutMs: 200 }));
    cluster.deliveryPolicy = ({ leg }) =>
      leg === "request" && cluster.requests.at(-1)?.kind === "repair" ? [] : [LATENCY_MS];
    const error = await cluster.errorOf(n1.put(key, "v", { writeId, attempt: 1, timeoutMs: 200 }));
    expect(error).toMatchObject({ code: "write-unknown", outcome: "unknown" });
  });

  test.each(["lww", "siblings"] as const)(
    "reports an unknown outcome if overloaded replicas reject it but have stored the first attempt (%s bucket)",
    async (mode) => {
      const cluster = await VirtualCluster.open({
        bucket: { mode },
        options: { commitQueueMax: 1 },
      });
      const n1 = cluster.node(1);
      await cluster.run(n1.put("k", "v", { writeId }));
      await cluster.time.advance(100);
      // Overload every replica: one write hangs on the disk, and another fills the commit queue.
      for (const { disk } of cluster.nodes) {
        disk.pause = (work) => (work === "batch" ? new Promise(() => {}) : Promise.resolve());
      }
      for (const other of ["at the disk", "in the queue"]) {
        for (const node of cluster.nodes) void failureOf(node.put(`${other} of ${node.id}`, "v"));
        await cluster.time.advance(20);
      }
      // The request has no `attempt: 2`, so only the stored write id shows that it is a retry.
      const error = await cluster.errorOf(n1.put("k", "v", { writeId, timeoutMs: 200 }));
      expect(error.message).toContain("n3 is overloaded");
      expect(error).toMatchObject({ code: "write-unknown", outcome: "unknown" });
    },
  );
});

test("a failed retry reports the original write's timestamp, not that of a later write", async () => {
  const cluster = await VirtualCluster.open();
  const first = await cluster.run(cluster.node(1).put("k", "mine", { writeId }));
  await cluster.run(cluster.node(1).put("k", "newer"));
  cluster.deliveryPolicy = ({ leg }) =>
    leg === "request" && cluster.requests.at(-1)?.kind === "repair" ? [] : [LATENCY_MS];
  const retry = cluster.node(2).put("k", "mine", { writeId, attempt: 2, timeoutMs: 200 });
  expect((await cluster.errorOf(retry)).data.stamp).toBe(first.version.timestamp);
});

describe("a write id reused with different content", () => {
  test.each([
    ["another value", { content: contentOf("other") }],
    ["a delete", { content: undefined }],
    ["the same value with a time to live", { content: contentOf("v"), ttlSeconds: 60 }],
  ])("is rejected with 422 and changes nothing: %s", async (_, request) => {
    const cluster = await VirtualCluster.open();
    const first = await cluster.run(cluster.node(1).put("k", "v", { writeId }));
    const error = await cluster.errorOf(cluster.node(2).put("k", "v", { writeId, ...request }));
    expect(error).toMatchObject({
      code: "write-id-reused",
      status: 422,
      outcome: "not-applied",
      retry: "no",
      data: { writeId },
    });
    const read = await cluster.run(cluster.node(3).get("k"));
    expect([valueOf(read), read.version?.timestamp]).toEqual(["v", first.version.timestamp]);
  });

  test("has an unknown outcome if the request is a retry", async () => {
    const cluster = await VirtualCluster.open();
    await cluster.run(cluster.node(1).put("k", "v", { writeId }));
    const error = await cluster.errorOf(cluster.node(1).put("k", "w", { writeId, attempt: 2 }));
    expect(error).toMatchObject({ code: "write-id-reused", outcome: "unknown" });
  });

  test("is accepted for a different key", async () => {
    const cluster = await VirtualCluster.open();
    await cluster.run(cluster.node(1).put("k", "v", { writeId }));
    await cluster.run(cluster.node(1).put("other key", "w", { writeId }));
    expect(valueOf(await cluster.run(cluster.node(2).get("other key")))).toBe("w");
  });
});

function contentOf(text: string) {
  return { value: utf8(text), contentType: undefined, contentEncoding: undefined };
}

test.each(["lww", "siblings", "strong"] as const)(
  "a retry is recognised although the bucket's time to live was changed in between (%s)",
  async (mode) => {
    const cluster = await VirtualCluster.open({ bucket: { mode } });
    const node = cluster.node(1);
    const first = await cluster.run(node.put("k", "v", { writeId }));
    const properties = { ttlSeconds: 3_600 };
    await cluster.run(
      node.change({ kind: "put", name: DEFAULT_BUCKET, properties, expect: "any" }),
    );
    const retried = await cluster.run(cluster.node(2).put("k", "v", { writeId, attempt: 2 }));
    expect(retried.version).toEqual(first.version);
  },
);
