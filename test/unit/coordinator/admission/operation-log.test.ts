// The cluster has 3 nodes by default and runs on virtual time, at 1 ms per message.
// `cluster.requests` logs the requests between nodes. `cut` breaks the connections between two
// groups of nodes.
import { describe, expect, test } from "vitest";
import { keyHash, partitionOfRecordKey } from "../../../../src/core/record-key.ts";
import type { LogLine } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { failureOf, LATENCY_MS, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf, type VirtualNode } from "../../../support/virtual/virtual-node.ts";

const SLOW_THRESHOLD_MS = 500;

/** The node's log lines about slow or failed operations. */
function operationLines({ telemetry }: VirtualNode): readonly LogLine[] {
  return telemetry.lines.filter(({ message }) => message.startsWith("an operation "));
}

async function openCluster(options = {}) {
  const cluster = await VirtualCluster.open(options);
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  await cluster.run(n1.put("warm-up", "v"));
  await cluster.time.advance(100);
  return { cluster, n1, n2, n3, key: cluster.keyReplicatedOn(n1, n2, n3) };
}

describe("the operation log (N=3 R=W=2, slow threshold 500 ms)", () => {
  test("does not log a fast, successful operation", async () => {
    const { cluster, n1, key } = await openCluster();
    await cluster.run(n1.put(key, "v"));
    await cluster.run(n1.get(key));
    await cluster.run(n1.get("absent"));
    expect(operationLines(n1)).toEqual([]);
  });

  test("does not log the counter's value that the error of a slow increment quotes", async () => {
    const cluster = await VirtualCluster.open({
      bucket: { mode: "strong" },
      options: { slowOperationMs: 1 },
    });
    const n1 = cluster.node(1);
    await cluster.run(n1.increment("k", { delta: 987_654 }));
    const error = await cluster.run(failureOf(n1.increment("k", { max: 5 })));
    expect(error.message).toContain("987654");
    const lines = cluster.nodes.flatMap(operationLines);
    expect(lines.map(({ fields }) => fields["result"])).toContain("counter-limit");
    expect(JSON.stringify(lines)).not.toContain("987654");
  });

  test("logs a slow operation with its duration and the time spent in each phase", async () => {
    const { cluster, n1, n2, n3, key } = await openCluster();
    // Delay the write responses of both peers, as if their disks were slow. n3 is the slowest.
    cluster.deliveryPolicy = ({ from, leg }) => {
      const isResponse = leg === "response" && n1.id !== from;
      if (!isResponse || cluster.requests.at(-1)?.kind !== "write") return [LATENCY_MS];
      return [from === n2.id ? SLOW_THRESHOLD_MS : SLOW_THRESHOLD_MS + 100];
    };
    const traced = { requestId: "r-1", traceparent: "00-a-b-01" };
    await cluster.run(n1.put(key, "a secret value", { ...traced, timeoutMs: 2_000 }));
    const [line, ...others] = operationLines(n1);
    expect(others).toEqual([]);
    expect(line).toEqual({
      level: "info",
      message: "an operation was slow",
      fields: {
        op: "write",
        mode: "lww",
        bucket: "default",
        partition: partitionOfRecordKey(storageKeyOf(key)),
        keyHash: keyHash(storageKeyOf(key)),
        ...traced,
        traceId: "a",
        spanId: "b",
        // 2 ms for the timestamp query, 1 ms to send the write, and 500 ms for n2's response.
        durationMs: 503,
        result: "ok",
        slowReplicas: [n2.id, n3.id],
        // "learn" is the timestamp query phase, and "met" means that a phase reached its quorum.
        phases: [
          { phase: "learn", ms: 2, end: "met", replicas: { n1: 0, n2: 2 } },
          {
            phase: "write",
            ms: 501,
            end: "met",
            replicas: { n1: expect.any(Number), n2: 501, [n3.id]: "silent" },
          },
        ],
      },
    });
  });

  test("logs an operation that takes 500 ms, but not one that takes 499 ms", async () => {
    for (const [ms, count] of [
      [SLOW_THRESHOLD_MS - 1, 0],
      [SLOW_THRESHOLD_MS, 1],
    ] as const) {
      const { cluster, n1, key } = await openCluster();
      cluster.deliveryPolicy = ({ leg }) => [leg === "response" ? ms - LATENCY_MS : LATENCY_MS];
      await cluster.run(n1.get(key));
      expect(operationLines(n1)).toHaveLength(count);
    }
  });

  test("logs a failed operation as a warning, with each replica's failure reason", async () => {
    const { cluster, n1, n2, n3, key } = await openCluster();
    cluster.cut([n1], [n2]);
    // `silence` drops all messages to and from these nodes without closing connections.
    cluster.silence([n3]);
    await cluster.errorOf(n1.get(key, { timeoutMs: 200 }));
    const [line] = operationLines(n1);
    expect(line).toMatchObject({ level: "warn", message: "an operation failed" });
    expect(line?.fields).toMatchObject({
      op: "read",
      result: "read-timeout",
      durationMs: 200,
      detail: expect.stringContaining("n2 cannot be reached"),
      phases: [
        {
          phase: "read",
          ms: 200,
          end: "deadline",
          replicas: { n1: 0, n2: "not-sent", n3: "silent" },
        },
      ],
    });
  });

  test("lists the phases of a read with a read repair in order", async () => {
    const { cluster, n1, n2, n3, key } = await openCluster();
    cluster.cut([n1, n2], [n3]);
    await cluster.run(n2.put(key, "v"));
    cluster.heal([n1, n2], [n3]);
    await cluster.untilConnected();
    await cluster.time.advance(1_000);
    cluster.deliveryPolicy = () => [200];
    await cluster.run(n3.get(key, { r: 3, timeoutMs: 5_000 }));
    const phases = operationLines(n3).at(-1)?.fields["phases"] as { phase: string }[];
    // Compare digests, fetch the newer record, and repair the stale replica.
    expect(phases.map(({ phase }) => phase)).toEqual(["read", "read", "write-back"]);
  });

  test("does not log a client error", async () => {
    const { cluster, n1, key } = await openCluster();
    const [writeId, attempt] = ["w" as never, 1];
    await cluster.run(n1.put(key, "v", { writeId, attempt }));
    expect((await cluster.errorOf(n1.put(key, "other", { writeId, attempt }))).code).toBe(
      "write-id-reused",
    );
    expect(operationLines(n1)).toEqual([]);
  });

  test("logs a failed write to a siblings bucket both as coordinator and as the replica that runs the write", async () => {
    const { cluster, n1, n2, n3, key } = await openCluster({ bucket: { mode: "siblings" } });
    cluster.silence([n2, n3]);
    await cluster.errorOf(n1.put(key, "v", { timeoutMs: 200 }));
    await cluster.time.advance(1_000);
    const fields = operationLines(n1).map((line) => line.fields);
    // "mint" is the step in which one replica creates the new version.
    expect(new Set(fields.map(({ op }) => op))).toEqual(new Set(["mint", "write"]));
    expect(fields.find(({ op }) => op === "write")).toMatchObject({
      mode: "siblings",
      phases: [
        // The round that n1 ran as the sequencer.
        { phase: "learn", end: "deadline" },
        { phase: "mint", replicas: { n1: "not-minted" } },
        { phase: "mint", end: "deadline" },
      ],
    });
    expect(fields.find(({ op }) => op === "mint")).toMatchObject({
      mode: "siblings",
      keyHash: keyHash(storageKeyOf(key)),
      phases: [{ phase: "learn", end: "deadline" }],
    });
  });

  test("logs the time that a write spent queued behind another write of the same key", async () => {
    const { cluster, n1, n2, n3 } = await openCluster({ bucket: { mode: "siblings" } });
    cluster.silence([n2, n3]);
    const writes = [500, 200].map((timeoutMs) => failureOf(n1.put("k", "v", { timeoutMs })));
    await cluster.run(Promise.all(writes));
    expect(operationLines(n1).map(({ fields }) => fields)).toContainEqual(
      expect.objectContaining({
        op: "mint",
        outcome: "not-applied",
        // "turn" is the wait for the key's lock, which is abandoned after half of the timeout.
        phases: [{ phase: "turn", ms: 100 }],
      }),
    );
  });

  test("logs a burst of at most 50 lines, and later reports how many were suppressed", async () => {
    const { cluster, n1, n2, n3 } = await openCluster();
    cluster.silence([n2, n3]);
    const all = Array.from({ length: 80 }, (_, i) =>
      failureOf(n1.get(`k${i}`, { timeoutMs: 100 })),
    );
    await cluster.run(Promise.all(all));
    expect(operationLines(n1)).toHaveLength(50);
    expect(n1.telemetry.count("refused", "operationLinesMax")).toBe(30);
    await cluster.time.advance(1_000);
    await cluster.errorOf(n1.get("k", { timeoutMs: 100 }));
    expect(operationLines(n1).at(-1)?.fields).toMatchObject({ suppressed: 30 });
  });
});
