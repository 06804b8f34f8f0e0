import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { parseKey } from "../../../../src/core/ids.ts";
import type { ReadResult } from "../../../../src/ports/operations.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

const KEY = "k";

/** Resolves once the key's value differs from `known`, or after `timeoutMs`. */
function watch(
  node: VirtualNode,
  { known, timeoutMs = 20_000 }: { known: string | undefined; timeoutMs?: number },
): Promise<ReadResult> {
  const request = { bucket: DEFAULT_BUCKET, key: parseKey(utf8(KEY)), r: undefined, timeoutMs };
  return node.operations.watch(request, (found) => textOf(found) !== known);
}

function textOf({ version }: ReadResult): string | undefined {
  return version?.content === undefined ? undefined : utf8Text(version.content.value);
}

describe("a watch on a key (N=3 R=W=2)", () => {
  test("returns immediately on a replica when another node coordinates a write", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    for (const [known, value] of [
      [undefined, "a"],
      ["a", "b"],
    ] as const) {
      const watched = watch(n1, { known });
      // A watch also polls about once a second. Write midway between two polls.
      await cluster.time.advance(5_500);
      await cluster.run(n2.put(KEY, value));
      const before = cluster.time.now();
      expect(textOf(await cluster.run(watched))).toBe(value);
      expect(cluster.time.now() - before).toBeLessThan(100);
    }
    const deleted = watch(n1, { known: "b" });
    await cluster.run(n2.delete(KEY));
    expect(textOf(await cluster.run(deleted))).toBeUndefined();
  });

  test.each(["lww", "siblings", "strong"] as const)(
    "returns immediately on a replica that stores the write before the others do (%s)",
    async (mode) => {
      const cluster = await VirtualCluster.open({ bucket: { mode } });
      const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
      await cluster.run(n1.put(KEY, "a"));
      for (const { disk, clock } of [n2, n3]) disk.pause = () => sleep(clock, 5);
      const watched = watch(n1, { known: "a" });
      await cluster.time.advance(5_500);
      await cluster.run(n2.put(KEY, "b"));
      const before = cluster.time.now();
      expect(textOf(await cluster.run(watched))).toBe("b");
      expect(cluster.time.now() - before).toBeLessThan(100);
    },
  );

  test("returns the unchanged value at its timeout, even if the final read times out", async () => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    await cluster.run(n1.put(KEY, "a"));
    const watched = watch(n1, { known: "a", timeoutMs: 3_000 });
    await cluster.time.advance(2_500);
    // `silence` drops all messages to and from these nodes without closing connections.
    cluster.silence(cluster.nodes);
    expect(textOf(await cluster.run(watched))).toBe("a");
  });

  test("returns within about a second on a node that is not a replica", async () => {
    const cluster = await VirtualCluster.open({ nodes: 5 });
    const nonReplica = cluster.nodes.find(({ id }) => !cluster.replicaIdsOf(KEY).includes(id));
    if (nonReplica === undefined) throw new Error("expected a node that is not a replica");
    const watched = watch(nonReplica, { known: undefined });
    await cluster.time.advance(5_500);
    await cluster.run(cluster.node(1).put(KEY, "a"));
    const before = cluster.time.now();
    expect(textOf(await cluster.run(watched))).toBe("a");
    expect(cluster.time.now() - before).toBeLessThan(1_100);
  });

  test.each(["lww", "strong"] as const)(
    "polls about once a second and returns the unchanged value at its timeout (%s)",
    async (mode) => {
      const cluster = await VirtualCluster.open({ bucket: { mode } });
      const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
      await cluster.run(n1.put(KEY, "a"));
      // Only two of the three replicas remain to confirm the value.
      n3.kill();
      const [requests, startedAt] = [cluster.requests.length, cluster.time.now()];
      const watched = await cluster.run(
        Promise.all([n1, n2].map((it) => watch(it, { known: "a" }))),
      );
      expect(watched.map(textOf)).toEqual(["a", "a"]);
      expect(cluster.time.now() - startedAt).toBeGreaterThan(19_500);
      expect(cluster.time.now() - startedAt).toBeLessThan(20_000);
      // Two watches poll about 20 times each.
      expect(cluster.requests.length - requests).toBeLessThan(100);
    },
  );

  test.each(["lww", "siblings", "strong"] as const)(
    "shares its reads among 50 watchers, even with one replica slow and another dead (%s)",
    async (mode) => {
      const cluster = await VirtualCluster.open({ bucket: { mode } });
      const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
      const key = KEY;
      await cluster.run(n1.put(key, "a"));
      n3.kill();
      n2.disk.pause = () => sleep(n2.clock, 20);
      const watched = Promise.all(Array.from({ length: 50 }, () => watch(n1, { known: "a" })));
      await cluster.time.advance(2_500);
      cluster.requests.length = 0;
      await cluster.run(n1.put(key, "b"));
      expect(new Set((await cluster.run(watched)).map(textOf))).toEqual(new Set(["b"]));
      await cluster.time.advance(500);
      expect(cluster.requests.length).toBeLessThan(20);
    },
  );

  test("returns immediately when the node drains", async () => {
    const cluster = await VirtualCluster.open();
    const watched = watch(cluster.node(1), { known: undefined });
    await cluster.time.advance(2_500);
    const before = cluster.time.now();
    cluster.node(1).endWatches();
    expect(textOf(await cluster.run(watched))).toBeUndefined();
    expect(cluster.time.now() - before).toBeLessThan(100);
  });
});
