// Subscribers must not stall the cluster, or each other. A message takes 1 ms of virtual time, and CPU time is free, so
// these tests count the requests between nodes and the time that is spent waiting.

import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8Text } from "../../../../src/core/encoding/bytes.ts";
import type { KvError } from "../../../../src/core/errors.ts";
import { decodeRequest, type PeerRequest } from "../../../../src/core/messages/request.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import type { ChangesResult } from "../../../../src/ports/operations.ts";
import type { Message } from "../../../../src/simulation/adapters/in-process-network.ts";
import { previousReleaseNode } from "../../../support/previous-release/node.ts";
import { needsPreviousReleases } from "../../../support/previous-release/release.ts";
import { FeedSubscriber } from "../../../support/virtual/feed-subscriber.ts";
import {
  VirtualCluster,
  type VirtualClusterOptions,
} from "../../../support/virtual/virtual-cluster.ts";
import type { ChangesOptions } from "../../../support/virtual/virtual-node.ts";

async function open(options: VirtualClusterOptions = {}): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.open(options);
  const properties = { changes: "on" } as const;
  const change = { kind: "put", name: DEFAULT_BUCKET, properties, expect: "any" } as const;
  await cluster.run(cluster.node(1).change(change));
  return cluster;
}

async function now(cluster: VirtualCluster, prefix = ""): Promise<string> {
  return (await cluster.run(cluster.node(1).changes({ since: "now", prefix }))).cursor;
}

/** Writes the keys to all replicas. */
async function write(cluster: VirtualCluster, keys: readonly string[], value = "v"): Promise<void> {
  await cluster.run(Promise.all(keys.map((key) => cluster.node(1).put(key, value, { w: 3 }))));
}

function names(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}${1_000 + at}`);
}

function keysOf({ changes }: ChangesResult): string[] {
  return changes.map(({ key }) => utf8Text(key) ?? "").toSorted();
}

function requestOf({ leg, payload }: Message): PeerRequest | undefined {
  return leg === "request" ? decodeRequest(payload).request : undefined;
}

/** Records when n1 requests a page of n2's log, and how many entries. */
function recordPages(cluster: VirtualCluster, delayMs = 1): { at: number; entriesMax: number }[] {
  const pages: { at: number; entriesMax: number }[] = [];
  cluster.deliveryPolicy = (message) => {
    const request = requestOf(message);
    if (request?.kind !== "log" || !request.log.withMetadata) return [1];
    if (message.to === cluster.node(2).id)
      pages.push({ at: cluster.time.now(), entriesMax: request.log.entriesMax });
    return [delayMs];
  };
  return pages;
}

function requestAll(
  cluster: VirtualCluster,
  requests: readonly ChangesOptions[],
): Promise<ChangesResult[]> {
  return cluster.run(Promise.all(requests.map((request) => cluster.node(1).changes(request))));
}

/** @returns the time from the start of a write until a waiting subscriber has it */
async function delayOfChange(cluster: VirtualCluster, since: string, key: string): Promise<number> {
  const waiting = cluster.node(1).changes({ since, waitMs: 10_000 });
  await cluster.time.advance(500);
  const startedAt = cluster.time.now();
  const put = cluster.node(1).put(key, "v");
  expect(keysOf(await cluster.run(waiting))).toEqual([key]);
  const delayMs = cluster.time.now() - startedAt;
  await cluster.run(put);
  return delayMs;
}

describe("subscribers near one position", () => {
  test("share one page, from which each gets exactly the changes after its own cursor", async () => {
    const cluster = await open();
    const [early, late] = [names("early", 20), names("late", 200)];
    const cursors: string[] = [];
    for (const key of early) {
      cursors.push(await now(cluster));
      await write(cluster, [key]);
    }
    await write(cluster, late);
    const pages = recordPages(cluster);
    // The first request is not the one that is furthest behind.
    const results = await requestAll(
      cluster,
      cursors.toReversed().map((since) => ({ since, withValues: true })),
    );
    expect(results.toReversed().map(keysOf)).toEqual(
      early.map((_, at) => [...early.slice(at), ...late]),
    );
    expect(pages.map(({ entriesMax }) => entriesMax)).toEqual([64, 1_000]);
    expect(new Set(results.map(({ cursor }) => cursor)).size).toBe(1);
    // They are the same objects, so each is serialised once.
    expect(new Set(results.flatMap(({ changes }) => changes)).size).toBe(220);
    // Small values come with the local log.
    expect(cluster.requests.filter(({ kind }) => kind.startsWith("read"))).toEqual([]);
  });

  /** Subscribers have just shared a large page. A page takes 52 ms. */
  async function sharePage(count = 20) {
    const cluster = await open();
    const since = await now(cluster);
    await write(cluster, names("k", 100));
    const pages = recordPages(cluster, 51);
    /** @returns how long it takes to serve `count` requests that arrive `gapMs` apart */
    const comeBack = async (count: number, gapMs: number, waitMs = 0): Promise<number> => {
      const startedAt = cluster.time.now();
      const requests = Array.from({ length: count }, async (_, at) => {
        if (gapMs > 0) await sleep(cluster.time.clock(), gapMs * at);
        return cluster.node(1).changes({ since, waitMs });
      });
      await cluster.run(Promise.all(requests));
      return cluster.time.now() - startedAt;
    };
    await comeBack(count, 0);
    pages.length = 0;
    const largePages = (): number => pages.filter(({ entriesMax }) => entriesMax > 64).length;
    return { comeBack, largePages };
  }

  test("share the next page too if they come back one by one, even after a page for a straggler", async () => {
    const { comeBack, largePages } = await sharePage();
    await comeBack(6, 60);
    await comeBack(1, 0);
    await comeBack(6, 60);
    expect(largePages()).toBe(3);
  });

  test.each([
    [25_000, 1],
    [0, 2],
  ])("that come back over 1.5 s and may wait %i ms need %i more pages", async (waitMs, count) => {
    const { comeBack, largePages } = await sharePage(50);
    await comeBack(50, 30, waitMs);
    expect(largePages()).toBe(count);
  });

  test("wait no longer once all are back, and not long for those that stay away", async () => {
    const { comeBack } = await sharePage();
    // A live page finds that they are behind, and a large one follows.
    expect(await comeBack(20, 0)).toBeLessThanOrEqual(2 * 53);
    expect(await comeBack(10, 0)).toBeLessThanOrEqual(8 * 53);
  });

  test.skipIf(!needsPreviousReleases())(
    "get their changes from a node of either release while the cluster is upgraded",
    async () => {
      const cluster = await open({ programs: { 3: await previousReleaseNode() } });
      const keys = names("k", 80);
      const cursors = [await now(cluster)];
      await write(cluster, keys.slice(0, 5));
      cursors.push(await now(cluster));
      await write(cluster, keys.slice(5));
      // With n2 away, a page needs the log of the previous release.
      cluster.silence([cluster.node(2)]);
      for (const node of [cluster.node(1), cluster.node(3)]) {
        const requests = cursors.map((since) => node.changes({ since, withValues: true }));
        expect((await cluster.run(Promise.all(requests))).map(keysOf)).toEqual([
          keys,
          keys.slice(5),
        ]);
      }
    },
  );

  test("get a key that changed both before and after the later cursor", async () => {
    const cluster = await open();
    const earlier = await now(cluster);
    await write(cluster, ["once", "twice"]);
    const later = await now(cluster);
    await write(cluster, ["twice"]);
    const pages = recordPages(cluster);
    const results = await requestAll(cluster, [{ since: earlier }, { since: later }]);
    expect([results.map(keysOf), pages.length]).toEqual([[["once", "twice"], ["twice"]], 1]);
  });

  test("get the same object for equal requests, but never one that was built for another user", async () => {
    const cluster = await open();
    const since = await now(cluster);
    await write(cluster, ["k"]);
    const [first, second, other] = await requestAll(
      cluster,
      ["ann", "ann", "bob"].map((user) => ({ since, user })),
    );
    expect(first).toBe(second);
    expect(other?.changes[0]).not.toBe(first?.changes[0]);
  });

  test("do not join a page that has started, which may have an older version than they have seen", async () => {
    const cluster = await open();
    const since = await now(cluster);
    await write(cluster, ["k"], "old");
    // The logs are read at once, but their responses are late.
    cluster.deliveryPolicy = ({ leg }) => [leg === "request" ? 1 : 50];
    const started = cluster.node(1).changes({ since, withValues: true });
    await cluster.time.advance(5);
    cluster.deliveryPolicy = () => [1];
    await write(cluster, ["k"], "new");
    const joining = cluster.node(1).changes({ since, withValues: true });
    const values = (await cluster.run(Promise.all([started, joining]))).map(({ changes }) =>
      utf8Text(changes[0]?.version?.content?.value ?? new Uint8Array()),
    );
    expect(values).toEqual(["old", "new"]);
  });

  test.each([1, 2, 3])(
    "miss nothing and get no older version while they change nodes and messages are delayed (seed %i)",
    async (seed) => {
      const cluster = await open({ seed, nodes: 2 + seed });
      const { time, nodes } = cluster;
      const rng = cluster.rng.fork("subscribers");
      const anyNode = () => cluster.node(1 + rng.below(nodes.length));
      const since = await now(cluster);
      cluster.deliveryPolicy = () => [rng.below(100) === 0 ? 300 : 1 + rng.below(5)];
      const written = new Map<string, string>();
      let isWriting = true;
      const subscribe = async (): Promise<FeedSubscriber> => {
        const subscriber = new FeedSubscriber(cluster);
        subscriber.cursor = since;
        for (;;) {
          const wasWriting = isWriting;
          const before = new Map(subscriber.values);
          const page = await anyNode().changes({
            since: subscriber.cursor,
            limit: 8,
            withValues: true,
          });
          subscriber.take(page);
          for (const [key, value] of before)
            expect(Number(subscriber.values.get(key))).toBeGreaterThanOrEqual(Number(value));
          if (page.isCurrent && !wasWriting) return subscriber;
          await sleep(time.clock(), rng.below(150));
        }
      };
      const subscribers = Promise.all(Array.from({ length: 12 }, subscribe));
      for (let count = 0; count < 60; count++) {
        const key = `k${rng.below(20)}`;
        await cluster.run(cluster.node(1).put(key, String(count)));
        written.set(key, String(count));
      }
      isWriting = false;
      for (const { values } of await cluster.run(subscribers)) expect(values).toEqual(written);
    },
  );
});

describe("subscribers that are behind and cannot share pages", () => {
  /** Each page takes 52 ms. Their limits differ. */
  async function startCatchingUp(cluster: VirtualCluster) {
    const since = await now(cluster);
    await write(cluster, names("k", 150));
    const pages = recordPages(cluster, 51);
    const results = Promise.all(
      Array.from({ length: 8 }, (_, at) => cluster.node(1).changes({ since, limit: 200 + at })),
    );
    const gapsMs = async (): Promise<number[]> => {
      for (const { changes } of await cluster.run(results)) expect(changes).toHaveLength(150);
      const times = pages.filter(({ entriesMax }) => entriesMax > 64).map(({ at }) => at);
      return times.slice(1).map((at, index) => Math.round(at - (times[index] ?? 0)));
    };
    return { gapsMs };
  }

  test("get one page at a time, and take only half of the time while other requests run", async () => {
    const idle = await startCatchingUp(await open());
    expect(await idle.gapsMs()).toEqual(Array.from({ length: 7 }, () => 52));

    const cluster = await open();
    const busy = await startCatchingUp(cluster);
    let isReading = true;
    const read = async (): Promise<void> => {
      while (isReading) await cluster.node(1).get("k1000");
    };
    // Two readers that are out of step, so that one is always in flight.
    const readers = Promise.all([read(), sleep(cluster.time.clock(), 1).then(read)]);
    expect(await busy.gapsMs()).toEqual(Array.from({ length: 7 }, () => 104));
    isReading = false;
    await cluster.run(readers);
  });

  test("delay another user by at most two turns, even if all of their pages hang", async () => {
    const cluster = await open();
    const since = await now(cluster);
    await write(cluster, names("k", 100));
    cluster.deliveryPolicy = (message) => {
      const request = requestOf(message);
      return request?.kind === "log" && request.log.entriesMax > 200 ? [] : [1];
    };
    const request = { since, user: "ann", timeoutMs: 10_000 };
    const hanging = Promise.allSettled(
      Array.from({ length: 6 }, (_, at) =>
        cluster.node(1).changes({ ...request, limit: 201 + at }),
      ),
    );
    await cluster.time.advance(100);
    const startedAt = cluster.time.now();
    const page = await cluster.run(cluster.node(1).changes({ since, user: "bob", limit: 200 }));
    expect(page.changes).toHaveLength(100);
    expect(cluster.time.now() - startedAt).toBeLessThan(2_000);
    await cluster.run(hanging);
  });

  /** Requests for different pages of a snapshot, of which each takes 52 ms. */
  async function openSnapshot(feeds: "one feed" | "a feed each") {
    const cluster = await open();
    await write(cluster, names("k", 21));
    const requests: ChangesOptions[] = [];
    for (let limit = 1; limit <= 20; limit++) {
      const { cursor: since } = await cluster.run(cluster.node(1).changes({ limit }));
      requests.push({ since, limit: feeds === "one feed" ? 100 : 100 + limit });
    }
    const pages = { built: 0 };
    cluster.deliveryPolicy = (message) => {
      if (requestOf(message)?.kind !== "list") return [1];
      if (message.to === cluster.node(2).id) pages.built += 1;
      return [51];
    };
    return { cluster, n1: cluster.node(1), pages, requests };
  }

  test.each([
    ["have too little time left", { timeoutMs: 200 }, 2],
    ["have left", { hasLeft: () => true }, 2],
  ])("get no page once they %s", async (_, ending, served) => {
    const { cluster, n1, pages, requests } = await openSnapshot("one feed");
    const codes = requests.map((request) =>
      n1.changes({ ...request, ...ending }).then(
        () => "served",
        ({ code }: KvError) => code,
      ),
    );
    expect(await cluster.run(Promise.all(codes))).toEqual(
      requests.map((_request, at) => (at < served ? "served" : "overloaded")),
    );
    await cluster.time.advance(2_000);
    expect(pages.built).toBe(served);
  });

  test.each(["one feed", "a feed each"] as const)(
    "keep their place when they ask again after a timeout (%s)",
    async (feeds) => {
      const { cluster, n1, requests } = await openSnapshot(feeds);
      const [impatient, ...others] = requests;
      const ahead = others.slice(0, 4).map((request) => n1.changes(request));
      await cluster.time.advance(1);
      const timedOut = n1.changes({ ...impatient, timeoutMs: 140 });
      await cluster.time.advance(1);
      const behind = others.slice(4).map((request) => n1.changes(request));
      expect((await cluster.errorOf(timedOut)).code).toBe("overloaded");
      // Its turn passes meanwhile.
      await cluster.time.advance(200);
      const startedAt = cluster.time.now();
      await cluster.run(n1.changes(impatient));
      expect(cluster.time.now() - startedAt).toBeLessThanOrEqual(2 * 52);
      await cluster.run(Promise.all([...ahead, ...behind]));
    },
  );

  test("do not delay a subscriber that is up to date", async () => {
    const cluster = await open();
    const { gapsMs } = await startCatchingUp(cluster);
    await cluster.time.advance(60);
    const since = await now(cluster);
    const startedAt = cluster.time.now();
    await cluster.run(cluster.node(1).changes({ since }));
    expect(cluster.time.now() - startedAt).toBeLessThan(60);
    await gapsMs();
  });
});

test.each([
  ["`limit`", "v", 20],
  ["the size of the values", "v".repeat(100_000), 1_000],
])(
  "a member that has missed one page repeats only that page, when pages are cut by %s",
  async (_, value, limit) => {
    const cluster = await open();
    const subscriber = new FeedSubscriber(cluster);
    subscriber.cursor = await now(cluster);
    for (const key of names("k", 100)) await write(cluster, [key], value);
    const [n1, n3] = [cluster.node(1), cluster.node(3)];
    cluster.deliveryPolicy = (message) =>
      message.to === n3.id && requestOf(message)?.kind === "log" ? [] : [1];
    const request = { since: subscriber.cursor, limit, withValues: true };
    subscriber.take(await cluster.run(n1.changes(request)));
    expect(subscriber.deliveredKeys).toHaveLength(20);
    cluster.deliveryPolicy = () => [1];
    await subscriber.follow([n1], { limit });
    expect(subscriber.values.size).toBe(100);
    expect(subscriber.deliveredKeys.length).toBeLessThanOrEqual(125);
  },
);

describe("a lone subscriber", () => {
  test("gets a change one round trip after it is stored", async () => {
    const cluster = await open();
    expect(await delayOfChange(cluster, await now(cluster), "k")).toBeLessThanOrEqual(5);
  });

  test("gets a change once, although the other replicas take longer to store it", async () => {
    const cluster = await open();
    const since = await now(cluster);
    for (const { disk } of cluster.nodes.slice(1))
      disk.pause = () => sleep(cluster.time.clock(), 2);
    const waiting = cluster.node(1).changes({ since, waitMs: 10_000 });
    await cluster.time.advance(500);
    const [page] = await cluster.run(Promise.all([waiting, cluster.node(1).put("k", "v")]));
    await cluster.time.advance(500);
    const [next] = await requestAll(cluster, [{ since: page.cursor }]);
    expect([keysOf(page), next?.changes]).toEqual([["k"], []]);
  });
});

test("a hung member delays no page once the failure detector has noticed it", async () => {
  const cluster = await open();
  const since = await now(cluster);
  cluster.silence([cluster.node(3)]);
  await cluster.time.advance(2_000);
  expect(await delayOfChange(cluster, since, "k")).toBeLessThan(10);
});

test("a subscriber whose page hangs delays another one of its feed by 100 ms, and does not fail it", async () => {
  const cluster = await open();
  const earlier = await now(cluster);
  await write(cluster, ["large"], "v".repeat(2_000));
  const later = await now(cluster);
  await write(cluster, ["small"]);
  // Only the large value needs a read.
  cluster.deliveryPolicy = (message) =>
    /^(read|digest)/.test(requestOf(message)?.kind ?? "") ? [] : [1];
  const startedAt = cluster.time.now();
  const hanging = cluster.node(1).changes({ since: earlier, withValues: true });
  const other = cluster.node(1).changes({ since: later, withValues: true });
  expect(keysOf(await cluster.run(other))).toEqual(["small"]);
  expect(cluster.time.now() - startedAt).toBeLessThan(110);
  expect((await cluster.errorOf(hanging)).code).toBe("read-timeout");
});

test("without a quorum, 50 subscribers at different positions all fail within two timeouts", async () => {
  const cluster = await open();
  const cursors: string[] = [];
  for (const key of names("k", 50)) {
    cursors.push(await now(cluster));
    await write(cluster, [key]);
  }
  cluster.silence(cluster.nodes.slice(1));
  const startedAt = cluster.time.now();
  const results = await cluster.run(
    Promise.allSettled(cursors.map((since) => cluster.node(1).changes({ since }))),
  );
  expect(new Set(results.map(({ status }) => status))).toEqual(new Set(["rejected"]));
  expect(cluster.time.now() - startedAt).toBeLessThan(4_100);
});
