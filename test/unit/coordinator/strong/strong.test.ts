// In a strong bucket, each key is a linearizable CASPaxos register. Writes are forwarded to the key's
// first replica, the proposer, which skips the prepare phase while it is not preempted.

import { describe, expect, test } from "vitest";
import { KvError } from "../../../../src/core/errors.ts";
import { etagOf } from "../../../../src/core/version/etag.ts";
import type { ReadResult, WriteResult } from "../../../../src/ports/operations.ts";
import {
  LATENCY_MS,
  valueOf,
  VirtualCluster,
  writeIdOf,
  type VirtualClusterOptions,
} from "../../../support/virtual/virtual-cluster.ts";

const IF_ABSENT = { condition: { ifNoneMatch: ["*"] } };

function open(opts: VirtualClusterOptions = {}): Promise<VirtualCluster> {
  return VirtualCluster.open({ ...opts, bucket: { mode: "strong", ...opts.bucket } });
}

function ifMatch({ version }: ReadResult | WriteResult) {
  if (version === undefined) throw new Error("expected a version");
  return { condition: { ifMatch: [etagOf(version)] } };
}

/**
 * The kinds of the peer requests sent since the previous call. "promise" and "accept" are the two
 * Paxos phases, and each goes to both peers. "forward" passes a write to the proposer. "digest" is
 * a quorum read, which needs one peer.
 */
function takeRequestKinds(cluster: VirtualCluster): readonly string[] {
  return cluster.requests.splice(0).map(({ kind }) => kind);
}

describe("a strong (linearizable) bucket (N=3)", () => {
  test("makes a put or delete through one node visible through every node", async () => {
    const cluster = await open();
    await cluster.run(cluster.node(1).put("k", "a"));
    for (const node of cluster.nodes) expect(valueOf(await cluster.run(node.get("k")))).toBe("a");
    await cluster.run(cluster.node(2).delete("k"));
    for (const node of cluster.nodes) {
      const { version } = await cluster.run(node.get("k"));
      expect(version).toMatchObject({ content: undefined });
    }
  });

  test("lets exactly one of ten concurrent clients create a key", async () => {
    const cluster = await open();
    const outcomes = Array.from({ length: 10 }, (_, i) =>
      cluster
        .node((i % 3) + 1)
        .put("lock", `c${i}`, IF_ABSENT)
        .then(
          () => `c${i}`,
          (error: unknown) => (error instanceof KvError ? error.code : error),
        ),
    );
    const observed = await cluster.run(Promise.all(outcomes));
    const winners = observed.filter((outcome) => outcome !== "condition-unmet");
    expect(winners).toHaveLength(1);
    expect(valueOf(await cluster.run(cluster.node(1).get("lock")))).toBe(winners[0]);
  });

  test("applies a write if its ETag matches, and otherwise reports the current ETag", async () => {
    const cluster = await open();
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    const first = await cluster.run(n1.put("k", "a", IF_ABSENT));
    const second = await cluster.run(n2.put("k", "b", ifMatch(first)));
    const error = await cluster.errorOf(n1.put("k", "c", ifMatch(first)));
    expect([error.code, error.outcome, error.data.etag]).toEqual([
      "condition-unmet",
      "not-applied",
      etagOf(second.version),
    ]);
    await cluster.run(n1.delete("k", ifMatch(second)));
    const gone = await cluster.errorOf(n1.put("k", "d", ifMatch(second)));
    expect([gone.code, gone.data.etag]).toEqual(["condition-unmet", undefined]);
    await cluster.run(n1.put("k", "e", IF_ABSENT));
  });

  test("skips the Paxos prepare phase after a key's first write, whichever node receives the next", async () => {
    const cluster = await open();
    // The key's replicas are in this order, so the first is the proposer.
    const key = cluster.keyReplicatedOn(cluster.node(1), cluster.node(2), cluster.node(3));
    await cluster.run(cluster.node(1).put(key, "a"));
    expect(takeRequestKinds(cluster)).toEqual(["promise", "promise", "accept", "accept"]);
    await cluster.run(cluster.node(1).put(key, "b"));
    expect(takeRequestKinds(cluster)).toEqual(["accept", "accept"]);
    await cluster.run(cluster.node(3).put(key, "c"));
    expect(takeRequestKinds(cluster)).toEqual(["forward", "accept", "accept"]);
    // Let the last replica store the write.
    await cluster.time.advance(10);
    await cluster.run(cluster.node(2).get(key));
    expect(takeRequestKinds(cluster)).toEqual(["digest"]);
  });

  test("checks a failing condition with a quorum read instead of a Paxos round, and reports the latest ETag", async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    const first = await cluster.run(n1.put(key, "a"));
    const second = await cluster.run(n1.put(key, "b"));
    await cluster.time.advance(10);
    takeRequestKinds(cluster);
    for (const condition of [IF_ABSENT, ifMatch(first)]) {
      const error = await cluster.errorOf(n1.put(key, "c", condition));
      expect([error.code, error.data.etag]).toEqual(["condition-unmet", etagOf(second.version)]);
      expect(takeRequestKinds(cluster)).toEqual(["digest"]);
    }
    await cluster.run(n1.put(key, "d", ifMatch(second)));
    expect(takeRequestKinds(cluster)).toEqual(["accept", "accept"]);
    // n1 misses a write during a network partition, but must still report that write's ETag.
    cluster.cut([n1], [n2, n3]);
    await cluster.run(n2.put(key, "e"));
    cluster.heal([n1], [n2, n3]);
    await cluster.untilConnected();
    // Give the failure detectors time to see that the peers are back.
    await cluster.time.advance(3_000);
    const { data } = await cluster.errorOf(n1.put(key, "f", IF_ABSENT));
    expect(data.etag).toBe(etagOf((await cluster.run(n3.get(key))).version ?? second.version));
    expect(valueOf(await cluster.run(n3.get(key)))).toBe("e");
  });

  test('re-proposes the current value unchanged on `If-Match: "none"`, even if the replicas agree', async () => {
    const cluster = await open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    const written = await cluster.run(n1.put(key, "a"));
    await cluster.time.advance(10);
    takeRequestKinds(cluster);
    // This special ETag never matches, and forces a Paxos round instead of a quorum read.
    const condition = { ifMatch: ['"none"'] };
    for (const [node, requests] of [
      [n1, ["accept", "accept"]],
      [n2, ["forward", "accept", "accept"]],
    ] as const) {
      const error = await cluster.errorOf(node.put(key, "", { condition }));
      expect([error.code, error.data.etag]).toEqual(["condition-unmet", etagOf(written.version)]);
      expect(takeRequestKinds(cluster)).toEqual(requests);
    }
    expect(valueOf(await cluster.run(n3.get(key)))).toBe("a");
  });

  test("returns the same value through all nodes after a write that only one replica accepted", async () => {
    for (const reader of [1, 2, 3]) {
      const cluster = await open({ options: { requestTimeoutMs: 200 } });
      const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
      const key = cluster.keyReplicatedOn(n1, n2, n3);
      await cluster.run(n1.put(key, "old"));
      // A delivery policy returns [delay in ms] for each message, or [] to drop it.
      cluster.deliveryPolicy = ({ from, leg, to }) =>
        leg === "request" && from === n1.id && to !== n1.id ? [] : [LATENCY_MS];
      const error = await cluster.errorOf(n1.put(key, "new"));
      expect(error.outcome).toBe("unknown");
      cluster.deliveryPolicy = () => [LATENCY_MS];
      // Let the cluster recover. Either value may win, but all later reads must agree with the
      // first.
      await cluster.time.advance(3_000);
      const seen = valueOf(await cluster.run(cluster.node(reader).get(key)));
      for (const node of cluster.nodes) {
        expect(valueOf(await cluster.run(node.get(key)))).toBe(seen);
      }
    }
  });

  test("brings a replica that promised a higher ballot back in sync within two writes", async () => {
    const cluster = await open({ options: { requestTimeoutMs: 200 } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    const key = cluster.keyReplicatedOn(n1, n2, n3);
    await cluster.run(n1.put(key, "a"));
    // `silence` drops all messages to and from these nodes without closing connections.
    cluster.silence([n3]);
    // Once n3 suspects both peers, it becomes a proposer, but its ballot reaches no other node.
    for (const value of ["lost", "alone"]) {
      await cluster.errorOf(n3.put(key, value));
      await cluster.time.advance(1_000);
    }
    cluster.unsilence([n3]);
    await cluster.untilConnected();
    for (const value of ["b", "c"]) {
      await cluster.run(n1.put(key, value));
      await cluster.time.advance(100);
    }
    expect(cluster.divergentKeys([key])).toEqual([]);
  });

  test("never returns a value after any node has reported it expired, despite clock skew", async () => {
    const cluster = await open({ wallOffsetsMs: [0, 400, -400] });
    await cluster.run(cluster.node(1).put("k", "a", { ttlSeconds: 1 }));
    const observed: (string | undefined)[] = [];
    for (let i = 0; i < 60; i++) {
      const { version } = await cluster.run(cluster.node((i % 3) + 1).get("k"));
      observed.push(valueOf({ version }));
      await cluster.time.advance(30);
    }
    const firstExpired = observed.indexOf(undefined);
    expect(firstExpired).toBeGreaterThan(0);
    expect(observed.slice(firstExpired).every((value) => value === undefined)).toBe(true);
  });

  test("returns the original version for a retry of an applied conditional write", async () => {
    const cluster = await open();
    const retry = { writeId: writeIdOf("w"), ...IF_ABSENT };
    const first = await cluster.run(cluster.node(1).put("k", "a", retry));
    const second = await cluster.run(cluster.node(2).put("k", "a", { ...retry, attempt: 2 }));
    expect(second.version).toEqual({
      timestamp: first.version.timestamp,
      writeId: first.version.writeId,
    });
  });

  test("reports a retry with a stale ETag as not-applied, but as unknown after 16 more writes to the key", async () => {
    const cluster = await open();
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    const first = await cluster.run(n1.put("k", "a"));
    await cluster.run(n1.put("k", "b"));
    const retry = { ...ifMatch(first), writeId: writeIdOf("w"), attempt: 2 };
    expect(await cluster.errorOf(n2.put("k", "c", retry))).toMatchObject({
      code: "condition-unmet",
      outcome: "not-applied",
    });
    // A key remembers its last 16 write ids, so these writes would evict an applied first attempt.
    for (let i = 0; i < 16; i++) await cluster.run(n1.put("k", String(i)));
    expect((await cluster.errorOf(n2.put("k", "c", retry))).outcome).toBe("unknown");
  });

  test("reports an unknown outcome for a retried create if the key already exists", async () => {
    const cluster = await open();
    await cluster.run(cluster.node(1).put("k", "a"));
    const retry = { ...IF_ABSENT, writeId: writeIdOf("w"), attempt: 2 };
    const error = await cluster.errorOf(cluster.node(2).put("k", "c", retry));
    expect([error.code, error.outcome]).toEqual(["condition-unmet", "unknown"]);
  });

  test("rejects the r, w and durability options", async () => {
    const cluster = await open();
    const node = cluster.node(1);
    for (const operation of [
      () => node.get("k", { r: 1 }),
      () => node.put("k", "a", { w: 3 }),
      () => node.put("k", "a", { durability: "async" }),
    ]) {
      expect((await cluster.errorOf(operation())).code).toBe("bucket-mode-unfit");
    }
  });

  test("has the explain diagnostic predict a read for R=2 (a majority) only", async () => {
    const cluster = await open();
    await cluster.run(cluster.node(1).put("k", "a"));
    await cluster.time.advance(10);
    const { reads, replicas } = await cluster.run(cluster.node(2).explain("k"));
    expect(reads?.map(({ r, results }) => [r, results.length, results[0]?.repairs])).toEqual([
      // At R=2 there is one possible result, and it needs no read repair.
      [2, 1, false],
    ]);
    expect(replicas.every((replica) => replica.failure === undefined && replica.inSync)).toBe(true);
  });
});
