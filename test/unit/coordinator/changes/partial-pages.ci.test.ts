// With n4 and n5 down, the partitions that both of them store have no quorum (five nodes, N=3 R=W=2).

import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8Text } from "../../../../src/core/encoding/bytes.ts";
import type { ChangesResult } from "../../../../src/ports/operations.ts";
import { previousReleaseNode } from "../../../support/previous-release/node.ts";
import { needsPreviousReleases } from "../../../support/previous-release/release.ts";
import { FeedSubscriber } from "../../../support/virtual/feed-subscriber.ts";
import {
  VirtualCluster,
  type VirtualClusterOptions,
} from "../../../support/virtual/virtual-cluster.ts";
import type { ChangesOptions, VirtualNode } from "../../../support/virtual/virtual-node.ts";

async function open(options: VirtualClusterOptions = {}) {
  const cluster = await VirtualCluster.open({ nodes: 5, ...options });
  const n1 = cluster.node(1);
  const properties = { changes: "on" } as const;
  await cluster.run(n1.change({ kind: "put", name: DEFAULT_BUCKET, properties, expect: "any" }));
  const subscriber = new FeedSubscriber(cluster);
  await subscriber.follow([n1]);
  const request = (extra: ChangesOptions = {}, node = n1): Promise<ChangesResult> =>
    node.changes({ since: subscriber.cursor, withValues: true, acceptsPartial: true, ...extra });
  /** @returns the page's state, and then its keys */
  const poll = async (extra?: ChangesOptions, node?: VirtualNode): Promise<string[]> => {
    const page = await cluster.run(request(extra, node));
    subscriber.take(page);
    const state = page.isCurrent ? "current" : page.partial ? "partial" : "behind";
    return [state, ...page.changes.map(({ key }) => utf8Text(key) ?? "").toSorted()];
  };
  const keysOn = (count: number, test: (replicas: readonly string[]) => boolean): string[] =>
    Array.from({ length: 2_000 }, (_, at) => `k${1_000 + at}`)
      .filter((key) => test(cluster.replicaIdsOf(key)))
      .slice(0, count);
  const isStranded = (ids: readonly string[]): boolean => ids.includes("n4") && ids.includes("n5");
  const put = (keys: readonly string[], value: string): Promise<unknown> =>
    cluster.run(Promise.all(keys.map((key) => n1.put(key, value))));
  const stranded = keysOn(10, isStranded);
  const served = keysOn(100, (ids) => !isStranded(ids));
  return { cluster, subscriber, request, poll, put, keysOn, stranded, served };
}

function kill(cluster: VirtualCluster, ...numbers: readonly number[]): void {
  for (const number of numbers) cluster.node(number).kill();
}

async function start(cluster: VirtualCluster, ...numbers: readonly number[]): Promise<void> {
  await cluster.run(Promise.all(numbers.map((number) => cluster.node(number).start())));
  await cluster.time.advance(3_000);
}

test.each(["dead", "silent"])(
  "changes behind skipped ones arrive at once, and the skipped ones when their replicas are back (%s)",
  async (fault) => {
    const { cluster, subscriber, request, poll, put, stranded, served } = await open();
    const down = [cluster.node(4), cluster.node(5)];
    await put(stranded, "v");
    if (fault === "dead") kill(cluster, 4, 5);
    else cluster.silence(down);
    await cluster.time.advance(2_000);
    await put(served, "1");
    const startedAt = cluster.time.now();
    expect(await poll()).toEqual(["partial", ...served]);
    expect(cluster.time.now() - startedAt).toBeLessThan(100);
    await put(served.slice(0, 1), "2");
    expect(await poll({}, cluster.node(2))).toEqual(["partial", served[0]]);
    // A subscriber that restarts does not wait, and a backup accepts no partial page.
    expect(await poll()).toEqual(["partial"]);
    const error = await cluster.errorOf(request({ acceptsPartial: false }));
    expect(error.code).toBe("read-unavailable");

    if (fault === "dead") await start(cluster, 4, 5);
    else cluster.unsilence(down);
    await cluster.time.advance(3_000);
    await subscriber.follow([cluster.node(1)], { acceptsPartial: true });
    expect([...subscriber.values.keys()].toSorted()).toEqual([...stranded, ...served].toSorted());
    expect(subscriber.values.get(served[0] ?? "")).toBe("2");
  },
);

test("a long poll returns when the feed becomes partial or complete, and waits in between", async () => {
  const { cluster, poll } = await open();
  const timed = async (event: () => unknown): Promise<[string[], number]> => {
    const startedAt = cluster.time.now();
    cluster.time.clock().after(5_000, () => void event());
    return [await poll({ waitMs: 20_000 }), Math.round((cluster.time.now() - startedAt) / 5_000)];
  };
  expect(await timed(() => kill(cluster, 4, 5))).toEqual([["partial"], 1]);
  expect(await timed(() => {})).toEqual([["partial"], 4]);
  expect(await timed(() => cluster.node(4).start())).toEqual([["current"], 1]);
});

test("long polls that alternate between nodes that disagree on the quorum do not spin", async () => {
  const { cluster, poll, put, served } = await open();
  kill(cluster, 5);
  cluster.cut([cluster.node(1)], [cluster.node(4)]);
  await cluster.time.advance(3_000);
  const timed = async (number: number): Promise<[string[], number]> => {
    const startedAt = cluster.time.now();
    const page = await poll({ waitMs: 20_000 }, cluster.node(number));
    return [page, Math.round((cluster.time.now() - startedAt) / 500)];
  };
  expect(await timed(1)).toEqual([["partial"], 1]);
  expect(await timed(2)).toEqual([["current"], 1]);
  // A change is not held back.
  await put(served.slice(0, 1), "v");
  expect(await timed(1)).toEqual([["partial", served[0]], 0]);
});

test("a skipped change arrives when its own replicas are back, while other partitions have no quorum", async () => {
  const { cluster, poll, put, keysOn } = await open();
  // n5 misses the write, so after n4 has failed only n1's log has it.
  const keys = keysOn(1, (ids) => ["n1", "n4", "n5"].every((id) => ids.includes(id)));
  kill(cluster, 5);
  await put(keys, "v");
  kill(cluster, 4);
  expect(await poll()).toEqual(["partial"]);
  await start(cluster, 5);
  kill(cluster, 3);
  expect(await poll()).toEqual(["partial", ...keys]);
});

test("a subscriber in the middle of its snapshot gets new changes, and finishes it afterwards", async () => {
  const { cluster, subscriber, poll, put, stranded, served } = await open();
  await put([...stranded, ...served], "1");
  subscriber.cursor = undefined;
  await poll({ limit: 3 });
  kill(cluster, 4, 5);
  await put(served.slice(-1), "2");
  expect(await poll()).toEqual(["partial", served.at(-1)]);
  await cluster.run(cluster.node(1).delete(served.at(-1) ?? ""));
  await start(cluster, 4, 5);
  await subscriber.follow([cluster.node(1)], { acceptsPartial: true });
  expect([...subscriber.values.keys()].toSorted()).toEqual(
    [...stranded, ...served.slice(0, -1)].toSorted(),
  );
});

test("a long poll gets a change at once that another member logged before the node began to poll it", async () => {
  const { cluster, request, keysOn } = await open();
  const polling = request({ waitMs: 20_000 });
  // The page has read the logs. The first poll of their ends is slow.
  await cluster.time.advance(1.5);
  cluster.deliveryPolicy = ({ from, leg }) => [from === "n1" && leg === "request" ? 100 : 1];
  const [key = ""] = keysOn(1, (ids) => !ids.includes("n1"));
  await cluster.run(cluster.node(2).put(key, "v"));
  const startedAt = cluster.time.now();
  expect((await cluster.run(polling)).changes).toHaveLength(1);
  expect(cluster.time.now() - startedAt).toBeLessThan(1_500);
});

test.skipIf(!needsPreviousReleases())(
  "the previous release serves the logs for a partial page, and resumes its cursor without a gap",
  async () => {
    const { cluster, subscriber, request, poll, put, stranded, served } = await open({
      programs: { 3: await previousReleaseNode() },
    });
    const previous = cluster.node(3);
    await put(stranded, "v");
    kill(cluster, 4, 5);
    await put(served, "v");
    expect(await poll()).toEqual(["partial", ...served]);
    expect((await cluster.errorOf(request({}, previous))).code).toBe("read-unavailable");
    await start(cluster, 4, 5);
    await subscriber.follow([previous]);
    expect(subscriber.values.size).toBe(stranded.length + served.length);
  },
);
