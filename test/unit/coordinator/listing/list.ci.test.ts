// The cluster has 3 nodes by default and runs on virtual time, at 1 ms per message.
// `cluster.requests` logs the requests between nodes. `cut` breaks the connections between two
// groups of nodes.
import { describe, expect, test } from "vitest";
import { utf8, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey } from "../../../../src/core/ids.ts";
import type { ListResult } from "../../../../src/ports/operations.ts";
import {
  failureOf,
  valueOf,
  VirtualCluster,
  type SentRequest,
} from "../../../support/virtual/virtual-cluster.ts";
import type { ListOptions, VirtualNode } from "../../../support/virtual/virtual-node.ts";

const KEYS = Array.from({ length: 120 }, (_, i) => `key-${String(i).padStart(3, "0")}`);

function keysOf({ keys }: ListResult): readonly (string | undefined)[] {
  return keys.map(utf8Text);
}

function putAll(cluster: VirtualCluster, keys: readonly string[] = KEYS): Promise<unknown> {
  const puts = keys.map((key, i) => cluster.node((i % 3) + 1).put(key, "value"));
  return cluster.run(Promise.all(puts));
}

function writeTombstones(cluster: VirtualCluster, count: number): Promise<unknown> {
  const keys = Array.from({ length: count }, (_, i) => `a-${String(i).padStart(3, "0")}`);
  return cluster.run(Promise.all(keys.map((key) => cluster.node(1).delete(key))));
}

/** Fetches all pages, using the nodes round-robin. */
async function pagesOf(
  cluster: VirtualCluster,
  nodes: readonly VirtualNode[],
  options: ListOptions,
): Promise<readonly ListResult[]> {
  const pages: ListResult[] = [];
  for (let cursor: string | undefined; pages.length === 0 || cursor !== undefined;) {
    const node = nodes[pages.length % nodes.length];
    if (node === undefined) throw new Error("no node to ask");
    const page = await cluster.run(node.list({ ...options, cursor }));
    pages.push(page);
    cursor = page.cursor;
    if (pages.length > 200) throw new Error("the listing does not end");
  }
  return pages;
}

describe("a listing (N=3 R=W=2)", () => {
  test("returns every key once and in order when each page comes from a different node", async () => {
    const cluster = await VirtualCluster.open();
    await putAll(cluster);
    for (const limit of [1_000, 120, 50, 7]) {
      const pages = await pagesOf(cluster, cluster.nodes, { limit });
      expect(pages.flatMap(keysOf)).toEqual(KEYS);
      for (const { keys, quorum } of pages) {
        expect(keys.length).toBeLessThanOrEqual(limit);
        expect(quorum).toEqual({ needed: 2, acked: 2, epoch: 1 });
      }
      expect(pages).toHaveLength(Math.ceil(120 / limit));
    }
  });

  test("a first page with only a cursor leads to every key", async () => {
    const cluster = await VirtualCluster.open();
    await putAll(cluster, ["\0\0", "a"]);
    const first = await cluster.run(cluster.node(1).list({ onlyCursor: true }));
    const second = await cluster.run(cluster.node(2).list({ cursor: first.cursor }));
    expect([keysOf(first), typeof first.cursor]).toEqual([[], "string"]);
    expect([keysOf(second), second.cursor]).toEqual([["\0\0", "a"], undefined]);
  });

  test("filters by prefix, and rejects a cursor from another prefix", async () => {
    const cluster = await VirtualCluster.open();
    await putAll(cluster, ["a", "b", "b/1", "b/2", "c"]);
    const first = await cluster.run(cluster.node(1).list({ prefix: "b", limit: 2 }));
    expect(keysOf(first)).toEqual(["b", "b/1"]);
    const { cursor } = first;
    const second = await cluster.run(cluster.node(2).list({ prefix: "b", limit: 2, cursor }));
    expect([keysOf(second), second.cursor]).toEqual([["b/2"], undefined]);
    for (const prefix of ["", "b/", "c"]) {
      const error = await cluster.errorOf(cluster.node(1).list({ prefix, cursor }));
      expect([error.code, error.status]).toEqual(["cursor-invalid", 400]);
    }
  });

  test("begins at the start key, whether or not that key exists", async () => {
    const cluster = await VirtualCluster.open();
    await putAll(cluster, ["a", "b/1", "b/2", "b/3", "c"]);
    const from = (text: string) => ({ prefix: "b/", start: parseKey(utf8(text)), limit: 1 });
    const found = async (text: string) =>
      (await pagesOf(cluster, cluster.nodes, from(text))).flatMap(keysOf);
    expect(await found("b/2")).toEqual(["b/2", "b/3"]);
    expect(await found("b/20")).toEqual(["b/3"]);
    expect(await found("b/")).toEqual(["b/1", "b/2", "b/3"]);
    expect(await found("b/4")).toEqual([]);
  });

  test("omits deleted keys, and includes a key that was written again", async () => {
    const cluster = await VirtualCluster.open();
    await putAll(cluster);
    const deleted = KEYS.filter((_, i) => i % 3 === 0);
    await cluster.run(Promise.all(deleted.map((key) => cluster.node(2).delete(key))));
    await cluster.run(cluster.node(3).put("key-003", "again"));
    const remaining = KEYS.filter((key) => !deleted.includes(key) || key === "key-003");
    for (const limit of [1_000, 10]) {
      const pages = await pagesOf(cluster, cluster.nodes, { limit });
      expect(pages.flatMap(keysOf)).toEqual(remaining);
    }
  });

  test("omits a key once its TTL has elapsed", async () => {
    const cluster = await VirtualCluster.open();
    await cluster.run(cluster.node(1).put("short", "value", { ttlSeconds: 1 }));
    await cluster.run(cluster.node(1).put("stays", "value"));
    expect(keysOf(await cluster.run(cluster.node(2).list()))).toEqual(["short", "stays"]);
    await cluster.time.advance(1_000);
    expect(keysOf(await cluster.run(cluster.node(2).list()))).toEqual(["stays"]);
  });

  test.each([
    ["a bucket", undefined],
    ["one partition key", 1],
  ])("the segments of %s have each key once, on 5 nodes", async (_, partitionSegments) => {
    const cluster = await VirtualCluster.open({ nodes: 5 });
    const [node, bucket] = [cluster.node(1), parseBucketName("parts")];
    const properties = { ...(partitionSegments && { partitionSegments }) };
    await cluster.run(node.change({ kind: "put", name: bucket, properties, expect: "any" }));
    const keys = Array.from({ length: 300 }, (__, at) => `q/${1_000 + at}`);
    await cluster.run(Promise.all(keys.map((key) => node.put(key, "v", { bucket }))));
    const listed: (string | undefined)[] = [];
    for (let index = 0; index < 7; index++) {
      const request = { bucket, prefix: "q/", limit: 20, segment: { index, count: 7 } };
      let cursor: string | undefined;
      do {
        const page: ListResult = await cluster.run(node.list({ ...request, cursor }));
        listed.push(...keysOf(page));
        ({ cursor } = page);
      } while (cursor !== undefined);
    }
    expect(listed.map(String).toSorted()).toEqual(keys);
  });

  test("fails for an unknown bucket, and is empty for an empty bucket", async () => {
    const cluster = await VirtualCluster.open();
    const bucket = parseBucketName("nowhere");
    expect((await cluster.errorOf(cluster.node(1).list({ bucket }))).code).toBe("bucket-not-found");
    expect(await cluster.run(cluster.node(1).list())).toEqual({
      keys: [],
      cursor: undefined,
      work: 1,
      quorum: { needed: 2, acked: 2, epoch: 1 },
    });
  });
});

describe("a listing with stale or failed replicas (N=3 R=W=2)", () => {
  test("is up to date through a node that missed 40 deletes and 40 puts", async () => {
    const cluster = await VirtualCluster.open();
    await putAll(cluster);
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    await cluster.run(Promise.all(KEYS.slice(0, 40).map((key) => n1.delete(key))));
    const late = Array.from({ length: 40 }, (_, i) => `late-${String(i).padStart(2, "0")}`);
    await cluster.run(Promise.all(late.map((key) => n2.put(key, "value"))));
    cluster.heal([n3], [n1, n2]);
    await cluster.untilConnected();
    expect(n3.record("late-00")).toBeUndefined();
    const pages = await pagesOf(cluster, [n3], { limit: 30 });
    expect(pages.flatMap(keysOf)).toEqual([...KEYS.slice(40), ...late]);
  });

  test("succeeds with one node down, and fails with two down instead of returning a partial list", async () => {
    const cluster = await VirtualCluster.open();
    await putAll(cluster);
    cluster.node(3).kill();
    for (const node of [cluster.node(1), cluster.node(2)]) {
      expect(keysOf(await cluster.run(node.list()))).toEqual(KEYS);
    }
    cluster.node(2).kill();
    const error = await cluster.errorOf(cluster.node(1).list());
    expect([error.code, error.status, error.outcome]).toEqual([
      "read-unavailable",
      503,
      "not-applied",
    ]);
    expect(error.data).toMatchObject({ needed: 2 });
    const one = await cluster.run(cluster.node(1).list({ r: "one" }));
    expect(keysOf(one)).toEqual(KEYS);
  });

  test("fails with 504 at its deadline if both peers are unresponsive", async () => {
    const cluster = await VirtualCluster.open();
    await putAll(cluster);
    // `silence` drops all messages to and from these nodes without closing connections.
    cluster.silence([cluster.node(2), cluster.node(3)]);
    const from = cluster.time.now();
    const error = await cluster.errorOf(cluster.node(1).list({ timeoutMs: 250 }));
    expect([error.code, error.status]).toEqual(["read-timeout", 504]);
    expect(cluster.time.now() - from).toBe(250);
  });

  test("on five members, queries two replicas of each partition and tolerates one failure but not two", async () => {
    const cluster = await VirtualCluster.open({ nodes: 5 });
    await putAll(cluster);
    cluster.requests.length = 0;
    const page = await cluster.run(cluster.node(1).list());
    expect(keysOf(page)).toEqual(KEYS);
    // There are ten replica sets, but a node gets only one request. n1 sends none to itself.
    const lists = cluster.requests.filter(({ kind }) => kind === "list");
    expect(new Set(lists.map(({ to }) => to)).size).toBe(lists.length);
    // The listing must succeed after n2 is killed, and fail once n5 is killed too.
    for (const down of [2, 5]) {
      cluster.node(down).kill();
      await cluster.run(cluster.node(1).list()).then(
        (found) => expect([down, keysOf(found)]).toEqual([2, KEYS]),
        (error: unknown) => expect([down, error]).toMatchObject([5, { code: "read-unavailable" }]),
      );
    }
  });

  test("on five members, tolerates corrupt records on two that share no corrupt partition", async () => {
    const cluster = await VirtualCluster.open({ nodes: 5 });
    await putAll(cluster);
    await cluster.time.advance(10);
    const n1 = cluster.node(1);
    cluster.requests.length = 0;
    await cluster.run(n1.list());
    const sizeOf = ({ list }: SentRequest): number => list?.partitions.length ?? 0;
    const [largest] = cluster.requests.toSorted((a, b) => sizeOf(b) - sizeOf(a));
    const peer = cluster.nodes.find(({ id }) => id === largest?.to) ?? n1;
    // Each refuses its whole request, including the partitions that the two share.
    for (const key of KEYS) {
      const [owner, other] = [n1, peer].filter((node) => node.record(key) !== undefined);
      if (other === undefined) owner?.corruptRecord(key);
    }
    expect(keysOf(await cluster.run(n1.list({ withMetadata: true })))).toEqual(KEYS);
  });

  test("uses the other two replicas if one has a corrupt record", async () => {
    const cluster = await VirtualCluster.open();
    await putAll(cluster);
    cluster.node(1).corruptRecord("key-050");
    // A listing of names alone reads no records.
    const page = await cluster.run(cluster.node(1).list({ withMetadata: true }));
    expect(keysOf(page)).toEqual(KEYS);
    const { telemetry } = cluster.node(1);
    expect(telemetry.count("replicaAnswers", "n1", "list", "damaged-record")).toBe(1);
  });
});

describe("listing cost and limits", () => {
  test("on nine members, a page fetches little more than R times its keys", async () => {
    const cluster = await VirtualCluster.open({ nodes: 9 });
    await putAll(cluster, KEYS.slice(0, 9));
    cluster.requests.length = 0;
    await cluster.run(cluster.node(1).list());
    const sizes = cluster.requests.flatMap(({ list }) => list?.entriesMax ?? []);
    expect(sizes.length).toBeLessThanOrEqual(8);
    expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(2 * 1_000);
  });

  test("a page skips 400 tombstones with a single request to another replica", async () => {
    const cluster = await VirtualCluster.open();
    await writeTombstones(cluster, 400);
    await cluster.run(cluster.node(1).put("z", "value"));
    cluster.requests.length = 0;
    expect(keysOf(await cluster.run(cluster.node(2).list({ limit: 1 })))).toEqual(["z"]);
    expect(cluster.requests.filter(({ kind }) => kind === "list")).toHaveLength(1);
  });

  test.each([3, 5])(
    "listing keys on %i members does not read their large values from disk",
    async (nodes) => {
      const cluster = await VirtualCluster.open({ nodes, options: { recordCacheBytes: 0 } });
      const value = "x".repeat(80_000);
      await cluster.run(Promise.all(KEYS.map((key) => cluster.node(1).put(key, value))));
      for (const { disk } of cluster.nodes) disk.read.mostBytes = 0;
      const pages = await pagesOf(cluster, [cluster.node(1)], { limit: 10 });
      expect(pages.flatMap(keysOf)).toEqual(KEYS);
      const most = cluster.nodes.map(({ disk }) => disk.read.mostBytes);
      expect(Math.max(...most)).toBeLessThan(value.length);
    },
  );

  test("a page of maximum-length keys ends at 256 KiB, and the next page has the rest", async () => {
    const cluster = await VirtualCluster.open();
    const long = Array.from({ length: 300 }, (_, i) => `${i}`.padStart(1_024, "0"));
    await putAll(cluster, long);
    const pages = await pagesOf(cluster, cluster.nodes, {});
    expect(pages.flatMap(keysOf)).toEqual(long);
    expect(pages.map(({ keys }) => keys.length)).toEqual([256, 44]);
  });

  test("the 17th concurrent listing is rejected as overloaded", async () => {
    const cluster = await VirtualCluster.open();
    const node = cluster.node(1);
    const inFlight = Array.from({ length: 16 }, () => node.list());
    const error = await failureOf(node.list());
    expect([error.code, error.status, error.outcome]).toEqual(["overloaded", 429, "not-applied"]);
    expect(node.telemetry.count("refused", "listsMax")).toBe(1);
    await cluster.run(Promise.all(inFlight));
    expect(keysOf(await cluster.run(node.list()))).toEqual([]);
  });
});

describe("a listing in which replicas differ", () => {
  test("sends a second request only for the keys that are not live on every queried replica", async () => {
    const cluster = await VirtualCluster.open();
    await putAll(cluster);
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    cluster.cut([n3], [n1, n2]);
    await cluster.run(n1.delete("key-007"));
    await cluster.run(n2.put("late", "value"));
    cluster.heal([n3], [n1, n2]);
    await cluster.untilConnected();
    cluster.requests.length = 0;
    const remaining = [...KEYS.filter((key) => key !== "key-007"), "late"];
    expect(keysOf(await cluster.run(n3.list()))).toEqual(remaining);
    const [first, second, ...further] = cluster.requests.flatMap(({ list }) => list ?? []);
    // The first request asks for all live keys (`aliveAt`), and the second names specific keys.
    expect([first?.aliveAt === undefined, first?.keys]).toEqual([false, undefined]);
    expect(second?.keys?.map(utf8Text)).toEqual(["key-007", "late"]);
    expect(further).toEqual([]);
  });
});

describe("a listing of a siblings bucket", () => {
  test("includes a key if any sibling is a value, and omits it if all are tombstones", async () => {
    const cluster = await VirtualCluster.open({ bucket: { mode: "siblings" } });
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await cluster.run(Promise.all([n1.put("both", "a"), n2.delete("both")]));
    await cluster.run(n1.put("gone", "a"));
    const { context } = await cluster.run(n2.get("gone"));
    await cluster.run(n2.delete("gone", { context }));
    await cluster.run(Promise.all([n1.delete("never"), n2.delete("never")]));
    const both = await cluster.run(n3.get("both"));
    expect(valueOf(both)).toBe("a");
    expect(keysOf(await cluster.run(n3.list()))).toEqual(["both"]);
    await cluster.run(n1.put("one", "value"));
    expect(valueOf(await cluster.run(n3.get("one")))).toBe("value");
    expect(keysOf(await cluster.run(n3.list({ prefix: "o" })))).toEqual(["one"]);
  });
});
