// The cluster has 3 nodes by default and runs on virtual time, at 1 ms per message.
// `cluster.requests` logs the requests between nodes.
import { describe, expect, test } from "vitest";
import { utf8Text } from "../../../../src/core/encoding/bytes.ts";
import type { ListResult } from "../../../../src/ports/operations.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { ListOptions } from "../../../support/virtual/virtual-node.ts";

const KiB = 1024;

/** Key and value of each entry. */
function entriesOf({ keys, values = [] }: ListResult): readonly (readonly unknown[])[] {
  return keys.map((key, at) => [
    utf8Text(key),
    utf8Text(values[at]?.version?.content?.value ?? new Uint8Array([0xff])),
  ]);
}

async function pagesOf(
  cluster: VirtualCluster,
  options: ListOptions,
): Promise<readonly ListResult[]> {
  const pages: ListResult[] = [];
  for (let cursor: string | undefined; pages.length === 0 || cursor !== undefined;) {
    const node = cluster.node((pages.length % 3) + 1);
    const page = await cluster.run(node.list({ ...options, cursor, withValues: true }));
    pages.push(page);
    cursor = page.cursor;
    if (pages.length > 100) throw new Error("the listing does not end");
  }
  return pages;
}

describe("a listing with values (N=3 R=W=2)", () => {
  test("returns each key once with its newest value, and omits deleted keys", async () => {
    const cluster = await VirtualCluster.open();
    const keys = Array.from({ length: 300 }, (_, i) => `key-${String(i).padStart(3, "0")}`);
    await cluster.run(Promise.all(keys.map((key) => cluster.node(1).put(key, "old"))));
    await cluster.run(Promise.all(keys.map((key) => cluster.node(2).put(key, `of ${key}`))));
    await cluster.run(cluster.node(3).delete("key-007"));
    const remaining = keys.filter((key) => key !== "key-007").map((key) => [key, `of ${key}`]);
    for (const limit of [1_000, 70]) {
      const pages = await pagesOf(cluster, { limit });
      expect(pages.flatMap(entriesOf)).toEqual(remaining);
      expect(pages).toHaveLength(Math.ceil(299 / limit));
      expect(pages[0]?.quorum).toEqual({ needed: 2, acked: 2, epoch: 1 });
    }
  });

  test("ends a page before its values exceed 4 MiB, and resumes there on the next page", async () => {
    const cluster = await VirtualCluster.open();
    const sizesKiB = [1, 700, 1_024, 1_024, 1_000, 1_024, 1, 1_024, 1_024, 1_024, 1_024, 5];
    for (const [i, size] of sizesKiB.entries()) {
      await cluster.run(
        cluster.node(1).put(`k${String.fromCharCode(97 + i)}`, "x".repeat(size * KiB)),
      );
    }
    const pages = await pagesOf(cluster, {});
    const found = pages.map(({ values = [] }) =>
      values.map(({ version }) => (version?.content?.value.length ?? 0) / KiB),
    );
    expect(found.flat()).toEqual(sizesKiB);
    expect(found.map((page) => page.reduce((sum, size) => sum + size, 0))).toEqual([
      // KiB per page. One more value would bring the second page to 4,097 KiB.
      3_749,
      4_097 - 1_024,
      2_053,
    ]);
  });
});

describe("small values in a listing of a last-write-wins bucket (N=3 R=W=2)", () => {
  const keys = Array.from({ length: 900 }, (_, i) => `key-${String(i).padStart(3, "0")}`);
  const fill = (cluster: VirtualCluster) =>
    cluster.run(Promise.all(keys.map((key) => cluster.node(1).put(key, "old", { w: 3 }))));

  test("are returned inline in the list responses, without separate reads", async () => {
    const cluster = await VirtualCluster.open();
    await fill(cluster);
    cluster.requests.length = 0;
    expect((await pagesOf(cluster, {})).flatMap(entriesOf)).toEqual(
      keys.map((key) => [key, "old"]),
    );
    expect(cluster.requests.filter(({ kind }) => /^(read|digest)/.test(kind))).toEqual([]);
  });

  test("are read separately and repaired if the replicas disagree", async () => {
    const cluster = await VirtualCluster.open();
    const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    await cluster.run(Promise.all(["a", "b", "c"].map((key) => n1.put(key, "old", { w: 3 }))));
    // `silence` drops all messages to and from these nodes without closing connections.
    cluster.silence([n1]);
    await cluster.run(n2.put("b", "new"));
    cluster.unsilence([n1]);
    cluster.silence([n3]);
    const page = await cluster.run(n1.list({ withValues: true }));
    expect(entriesOf(page).map(([, value]) => value)).toEqual(["old", "new", "old"]);
    expect(cluster.valuesOnDisk("b")).toEqual(["new", "new", "new"]);
  });

  test("reflect writes made after the replicas prefetched the next page", async () => {
    const cluster = await VirtualCluster.open();
    await fill(cluster);
    const node = cluster.node(1);
    const pageAfter = (cursor: string | undefined) =>
      cluster.run(node.list({ cursor, limit: 300, withValues: true }));
    // After two consecutive pages, the replicas prefetch the third, which starts at key 600.
    const second = await pageAfter((await pageAfter(undefined)).cursor);
    const changed = keys.slice(600, 620);
    await cluster.run(Promise.all(changed.map((key) => node.put(key, "new", { w: 3 }))));
    expect(entriesOf(await pageAfter(second.cursor))).toEqual(
      keys.slice(600).map((key) => [key, changed.includes(key) ? "new" : "old"]),
    );
  });
});
