// Queued writes of one strong key share a Paxos proposal, and the keys of a batch share messages.
// `put(key, value, writeId)` builds a batch item; a successful one is summarised as its write id.

import { describe, expect, test } from "vitest";
import { decodeRequest } from "../../../../../src/core/messages/request.ts";
import { etagOf } from "../../../../../src/core/version/etag.ts";
import type { BatchItem, BatchResult } from "../../../../../src/ports/operations.ts";
import {
  LATENCY_MS,
  valueOf,
  VirtualCluster,
} from "../../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../../support/virtual/virtual-node.ts";
import { get, put, summaryOf } from "../../batching/support.ts";

const KEYS = Array.from({ length: 32 }, (_, i) => `k${i}`);
const PUTS = KEYS.map((key) => put(key, key, key));
const IF_ABSENT = { condition: { ifNoneMatch: ["*"] } };
const UNMET = ["condition-unmet", "not-applied"];
const UNKNOWN = ["write-unknown", "unknown"];

function open(): Promise<VirtualCluster> {
  return VirtualCluster.open({ bucket: { mode: "strong" } });
}

function proposerOf(cluster: VirtualCluster, key: string): VirtualNode {
  const { bucket, key: name } = get(key);
  const { preferenceList } = cluster.node(1).operations.locate(bucket, name);
  return cluster.node(Number(preferenceList[0]?.id.slice(1)));
}

function runBatch(
  cluster: VirtualCluster,
  items: readonly BatchItem[],
  node = cluster.node(1),
): Promise<readonly BatchResult[]> {
  cluster.requests.length = 0;
  return cluster.run(node.operations.batch({ items, timeoutMs: undefined, ordered: false }));
}

async function outcomes(...args: Parameters<typeof runBatch>): Promise<readonly unknown[]> {
  return (await runBatch(...args)).map(summaryOf);
}

function requestCounts(
  { requests }: VirtualCluster,
  ...kinds: readonly string[]
): readonly number[] {
  return kinds.map((wanted) => requests.filter(({ kind }) => kind === wanted).length);
}

function dropMessages(cluster: VirtualCluster, lost: "request" | "response", kind: string): void {
  // A delivery policy returns [delay in ms] for each message, or [] to drop it.
  cluster.deliveryPolicy = ({ leg, request }) =>
    leg === lost && decodeRequest(request).request.kind === kind ? [] : [LATENCY_MS];
}

function etagIn(result: BatchResult): string | undefined {
  if (result.kind === "failed") return result.error.data.etag;
  return result.result.version && etagOf(result.result.version);
}

describe("operations queued for one key of a strong bucket (N=3)", () => {
  test("32 puts are combined into 4 Paxos proposals, and get ascending fencing tokens", async () => {
    const cluster = await open();
    const results = await runBatch(
      cluster,
      KEYS.map((id) => put("k", id, id)),
    );
    expect(results.map(summaryOf)).toEqual(KEYS);
    // A proposal holds up to 8 puts, and sends an accept request to both peers.
    expect(requestCounts(cluster, "accept")).toEqual([4 * 2]);
    const tokens = results.map((it) => (it.kind === "write" ? (it.result.fencingToken ?? 0) : 0));
    expect(tokens).toEqual([...new Set(tokens)].toSorted((a, b) => a - b));
    expect(await outcomes(cluster, [get("k")])).toEqual(["k31"]);
  });

  test("a conditional put fails against an earlier put in the same Paxos proposal, and reports that put's ETag", async () => {
    const cluster = await open();
    const results = await runBatch(cluster, [
      { ...put("k", "a", "a"), ...IF_ABSENT },
      { ...put("k", "b", "b"), ...IF_ABSENT },
      put("k", "c", "c"),
    ]);
    expect(requestCounts(cluster, "accept")).toEqual([2]);
    expect(results.map(summaryOf)).toEqual(["a", UNMET, "c"]);
    const [created, found] = results.map(etagIn);
    expect(found).toBe(created);
  });

  test("a write is deduplicated against both earlier writes and writes in the same Paxos proposal", async () => {
    const cluster = await open();
    // Fill the key's list of 16 recent write ids, so that the next proposal evicts "k0".
    await runBatch(
      cluster,
      KEYS.slice(0, 16).map((id) => put("k", id, id)),
    );
    // The second "a" and "k0" are retries. The last put reuses write id "b" for a different value.
    const items = [...["a", "b", "a", "k0"].map((id) => put("k", id, id)), put("k", "other", "b")];
    expect(await outcomes(cluster, items)).toEqual([
      "a",
      "b",
      "a",
      "k0",
      ["write-id-reused", "not-applied"],
    ]);
    expect(await outcomes(cluster, [get("k")])).toEqual(["b"]);
  });

  test("all writes in a Paxos proposal fail with write-unknown if the accept responses are lost", async () => {
    const cluster = await open();
    dropMessages(cluster, "response", "accept");
    const proposer = proposerOf(cluster, "k");
    // On a busy node, both writes start together.
    void proposer.get("other");
    const results = Promise.allSettled([proposer.put("k", "a"), proposer.put("k", "b")]);
    await cluster.time.advance(20 * LATENCY_MS);
    cluster.cut(
      [proposer],
      cluster.nodes.filter((node) => node !== proposer),
    );
    const unknown = { reason: { code: "write-unknown" } };
    expect(await cluster.run(results)).toMatchObject([unknown, unknown]);
    expect(proposer.telemetry.count("combinedOperations", "write")).toBe(2);
  });

  test("10 reads of an expired value share the proposal that deletes it", async () => {
    const cluster = await open();
    const proposer = proposerOf(cluster, "k");
    await cluster.run(proposer.put("k", "a", { ttlSeconds: 1 }));
    await cluster.time.advance(1_100);
    const reads = await cluster.run(Promise.all(KEYS.slice(0, 10).map(() => proposer.get("k"))));
    expect(new Set(reads.map(valueOf))).toEqual(new Set([undefined]));
    expect(proposer.telemetry.count("combinedOperations", "read")).toBeGreaterThanOrEqual(9);
  });
});

describe("a batch of writes to a strong bucket (N=3)", () => {
  test("sends one message per Paxos proposer, not per key, and each proposer sends one per replica and phase", async () => {
    const cluster = await open();
    // The "-many" kinds carry several keys; the rest carry one. "promise" is the prepare request.
    const kinds = ["forward-many", "vote-many", "forward", "promise", "accept"];
    expect(await outcomes(cluster, PUTS)).toEqual(KEYS);
    // n1 forwards to 2 other proposers. Votes: 3 proposers × 2 peers × 2 phases.
    expect(requestCounts(cluster, ...kinds)).toEqual([2, 12, 0, 0, 0]);
    await runBatch(
      cluster,
      KEYS.map((key) => put(key, key)),
    );
    // The second batch skips the prepare phase.
    expect(requestCounts(cluster, ...kinds)).toEqual([2, 6, 0, 0, 0]);
    expect(await outcomes(cluster, KEYS.map(get))).toEqual(KEYS);
  });

  test("if a proposer's response is lost, only its writes fail with write-unknown, and they are not resent", async () => {
    const cluster = await open();
    dropMessages(cluster, "response", "forward-many");
    expect(await outcomes(cluster, PUTS)).toEqual(
      KEYS.map((key) => (proposerOf(cluster, key) === cluster.node(1) ? key : UNKNOWN)),
    );
    expect(requestCounts(cluster, "forward")).toEqual([0]);
  });

  test("a key whose Paxos round hangs does not fail the other keys sent to the same proposer", async () => {
    const cluster = await open();
    const [stuck = "", ...rest] = KEYS.filter(
      (key) => proposerOf(cluster, key) === cluster.node(2),
    );
    // This key then skips the prepare phase, so its accept phase runs alone.
    await runBatch(cluster, [put(stuck, "a")]);
    // The second proposer, which gets copies of all the writes, hangs too.
    cluster.deliveryPolicy = ({ from, leg, request }) => {
      const kind = leg === "request" && decodeRequest(request).request.kind;
      const isLost = kind === "accept" || (kind === "vote-many" && from !== cluster.node(2).id);
      return isLost ? [] : [LATENCY_MS];
    };
    const items = [stuck, ...rest].map((key) => put(key, key, key));
    expect(await outcomes(cluster, items)).toEqual([UNKNOWN, ...rest]);
  });

  test("prepare requests are resent individually if their responses together exceed 1 MiB", async () => {
    const cluster = await open();
    const proposer = cluster.node(2);
    const keys = KEYS.filter((key) => proposerOf(cluster, key) === proposer).slice(0, 2);
    await runBatch(
      cluster,
      keys.map((key) => ({ ...put(key, new Uint8Array(600_000)), ttlSeconds: 3_600 })),
    );
    // After 60 s, a key with a TTL needs a prepare phase again, whose responses carry its value.
    await cluster.time.advance(61_000);
    expect(
      await outcomes(
        cluster,
        keys.map((key) => put(key, key, key)),
        proposer,
      ),
    ).toEqual(keys);
    expect(requestCounts(cluster, "vote-many", "promise")).toEqual([2, 2]);
  });
});

test("only a key with a TTL needs another prepare phase after five minutes (N=3)", async () => {
  const cluster = await open();
  const items = [put("plain", "a"), { ...put("expiring", "a"), ttlSeconds: 3_600 }];
  await runBatch(cluster, items);
  await cluster.time.advance(300_000);
  const prepares = [];
  for (const item of items) {
    await runBatch(cluster, [item]);
    prepares.push(...requestCounts(cluster, "promise"));
  }
  expect(prepares).toEqual([0, 2]);
});
