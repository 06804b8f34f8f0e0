import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import { hasCode } from "../../../src/core/errors.ts";
import { SimulatedDisk } from "../../../src/simulation/adapters/simulated-disk.ts";
import { FeedSubscriber } from "../../support/virtual/feed-subscriber.ts";
import type { VirtualNode } from "../../support/virtual/virtual-node.ts";
import type { Schedule } from "./schedule.ts";
import { Stage, valueIn } from "./stage.ts";

/** Watermarks advance quickly, and tombstones are garbage-collected as early as allowed. */
const FAST_GC = {
  antiEntropyKeysPerSecond: 100_000,
  antiEntropyEveryMs: 300,
  forgetAfterMs: 1_000,
  requestTimeoutMaxMs: 2_000,
} as const;

interface Subscription {
  readonly stage: Stage;
  readonly subscriber: FeedSubscriber;
}

/** A subscriber that has received the value "1", which all replicas store. */
async function openWithSubscriber(
  antiEntropyEveryMs: number = FAST_GC.antiEntropyEveryMs,
  nodes = 3,
): Promise<Subscription> {
  const stage = await Stage.open({ nodes, options: { ...FAST_GC, antiEntropyEveryMs } });
  const { a, cluster, key } = stage;
  const enableFeed = {
    kind: "put",
    name: DEFAULT_BUCKET,
    properties: { changes: "on" },
    expect: "any",
  } as const;
  await cluster.run(a.change(enableFeed));
  const subscriber = new FeedSubscriber(cluster);
  await cluster.run(stage.put(a, key, "1", { w: 3 }));
  await stage.advance(10_000);
  await subscriber.follow([a]);
  stage.expect(subscriber.values.get(key) === "1", "The subscriber received the existing value.");
  return { stage, subscriber };
}

async function replaceDisk({ cluster }: Stage, node: VirtualNode): Promise<void> {
  node.kill();
  node.disk = new SimulatedDisk();
  await cluster.run(node.start());
  await cluster.untilConnected();
  await cluster.untilInSync();
}

/** A subscriber that is reported as caught up must have received the last write. */
async function expectDelivered(
  { stage, subscriber }: Subscription,
  by: VirtualNode,
  value: string,
): Promise<void> {
  try {
    await subscriber.follow([by]);
  } catch (error) {
    if (hasCode(error, "read-unavailable")) return;
    throw error;
  }
  stage.expect(subscriber.values.get(stage.key) === value, `The subscriber received ${value}.`);
}

/** Schedules in which a subscriber could permanently miss the last change of a key. */
export const SUBSCRIBERS: readonly Schedule[] = [
  {
    name: "a subscriber misses no change if its cursor refers to a replaced data directory",
    catches: ["feed-position-of-lost-disk-accepted"],
    run: async () => {
      const { stage, subscriber } = await openWithSubscriber();
      const { a, b, c, cluster, key } = stage;
      // The old position must lie between the key's entry in the new log and that log's end. So there are many more
      // writes than keys, which the resync may log again.
      const others = Array.from({ length: 30 }, (_, at) => `other-${at % 5}`);
      for (const other of others) await cluster.run(stage.put(a, other, "1", { w: 3 }));
      await stage.advance(10_000);
      await subscriber.follow([a]);
      await replaceDisk(stage, a);
      const toC = stage.hold({ kind: ["write", "repair"], leg: "request", to: c.id });
      // Anti-entropy would fetch the key too, and put it into the log of c.
      const byC = stage.hold({ kind: "read-many", leg: "request", from: c.id });
      await cluster.run(stage.put(a, key, "2"));
      for (const other of [...others, ...others]) await cluster.run(stage.put(a, other, "2"));
      cluster.cut([b], [a, c]);
      await expectDelivered({ stage, subscriber }, c, "2");
      toC.release();
      byC.release();
      cluster.heal([b], [a, c]);
      return stage.end();
    },
  },
  {
    name: "a subscriber misses no change that the reachable replicas received by resync",
    catches: ["copies-not-logged"],
    run: async () => {
      const { stage, subscriber } = await openWithSubscriber();
      const { a, b, c, cluster, key } = stage;
      const toC = stage.hold({ kind: ["write", "repair"], leg: "request", to: c.id });
      await cluster.run(stage.put(a, key, "2"));
      toC.release();
      for (const node of [b, c]) await replaceDisk(stage, node);
      cluster.cut([a], [b, c]);
      await expectDelivered({ stage, subscriber }, c, "2");
      cluster.heal([a], [b, c]);
      return stage.end();
    },
  },
  {
    name: "a subscriber misses no change if it shares a page with one that is behind it",
    catches: ["shared-page-goes-by-first-entry"],
    run: async () => {
      const { stage, subscriber } = await openWithSubscriber();
      const { a, cluster, key } = stage;
      const behind = subscriber.cursor;
      await cluster.run(stage.put(a, key, "2", { w: 3 }));
      await subscriber.follow([a]);
      await cluster.run(stage.put(a, key, "3", { w: 3 }));
      const [, page] = await cluster.run(
        Promise.all([
          a.changes({ since: behind, withValues: true }),
          a.changes({ since: subscriber.cursor, withValues: true }),
        ]),
      );
      subscriber.take(page);
      await expectDelivered({ stage, subscriber }, a, "3");
      return stage.end();
    },
  },
  {
    name: "a subscriber is not reported as caught up if too few members responded",
    catches: ["feed-quorum-too-small"],
    run: async () => {
      const { stage, subscriber } = await openWithSubscriber();
      const { a, b, c, cluster, key } = stage;
      const toC = stage.hold({ kind: ["write", "repair"], leg: "request", to: c.id });
      await cluster.run(stage.put(a, key, "2"));
      const fromC = stage.hold({ kind: "log", leg: "request", from: c.id, to: [a.id, b.id] });
      await expectDelivered({ stage, subscriber }, c, "2");
      fromC.release();
      toC.release();
      return stage.end();
    },
  },
  {
    name: "a subscriber gets a change that a partial page has skipped, although only one log has it",
    catches: ["partial-page-passes-skipped-entry"],
    run: async () => {
      const { stage, subscriber } = await openWithSubscriber(3_600_000, 5);
      const { a, b, c, cluster, key } = stage;
      const others = cluster.nodes.filter((node) => node !== b && node !== c);
      // Neither the write, nor a hint, nor anti-entropy may put the key into the log of c.
      const toC = stage.hold({ kind: ["write", "repair"], leg: "request", to: c.id });
      const byC = stage.hold({ kind: "read-many", leg: "request", from: c.id });
      for (const hold of [toC, byC]) hold.drop();
      await cluster.run(stage.put(b, key, "2"));
      cluster.cut([b, c], others);
      const request = { since: subscriber.cursor, withValues: true, acceptsPartial: true };
      const page = await cluster.run(a.changes(request));
      stage.expect(page.partial !== undefined, "The subscriber received a partial page.");
      subscriber.take(page);
      cluster.heal([c], others);
      await stage.advance(5_000);
      for (const hold of [toC, byC]) hold.release();
      await subscriber.follow([a]);
      stage.expect(subscriber.values.get(key) === "2", "The subscriber received 2.");
      cluster.heal([b], others);
      return stage.end();
    },
  },
  {
    name: "a delivered change survives the loss of the only replica that had received it",
    catches: ["feed-delivers-unreplicated-write"],
    run: async () => {
      // Anti-entropy must not replicate the delete before the feed does.
      const { stage, subscriber } = await openWithSubscriber(3_600_000);
      const { a, b, c, cluster, key } = stage;
      stage.hold({ kind: ["write", "repair"], leg: "request", from: a.id, to: [b.id, c.id] });
      await cluster.run(stage.delete(a, key));
      await subscriber.follow([b]);
      stage.expect(!subscriber.values.has(key), "The subscriber received the delete.");
      await replaceDisk(stage, a);
      const read = await cluster.run(stage.get(b, key));
      stage.expect(
        read.outcome === "ok" && valueIn(read) === undefined,
        "A read agrees with the subscriber.",
      );
      return stage.end();
    },
  },
  {
    name: "a subscriber still receives a delete after every data directory has been replaced",
    catches: ["tombstone-collected-before-delivery"],
    run: async () => {
      const { stage, subscriber } = await openWithSubscriber();
      const { b, cluster, key } = stage;
      await cluster.run(stage.delete(b, key));
      await stage.advance(10_000);
      for (const node of cluster.nodes) await replaceDisk(stage, node);
      await subscriber.follow([b]);
      stage.expect(!subscriber.values.has(key), "The subscriber received the delete.");
      return stage.end();
    },
  },
];
