// A change feed cursor holds a position in each member's change log. If a restart invalidated that
// position, the subscriber would receive every key again.

import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { parseBucketName, type BucketName } from "../../../../src/core/ids.ts";
import { FeedSubscriber } from "../../../support/virtual/feed-subscriber.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

const KEYS = ["a", "b", "c"];
const OTHER = parseBucketName("other");

/** The keys are older than the feed, so only a snapshot can replace a lost log position. */
async function open(): Promise<{ cluster: VirtualCluster; subscriber: FeedSubscriber }> {
  const cluster = await VirtualCluster.open();
  for (const key of KEYS) await cluster.run(cluster.node(1).put(key, "v", { w: 3 }));
  await setChanges(cluster, DEFAULT_BUCKET, "on");
  return { cluster, subscriber: new FeedSubscriber(cluster) };
}

async function setChanges(
  cluster: VirtualCluster,
  name: BucketName,
  changes: "on" | "off",
): Promise<void> {
  await cluster.run(
    cluster.node(1).change({ kind: "put", name, properties: { changes }, expect: "any" }),
  );
}

async function startN2(cluster: VirtualCluster): Promise<void> {
  await cluster.run(cluster.node(2).start());
  await cluster.untilConnected();
  await cluster.untilInSync();
}

async function restartN2(cluster: VirtualCluster): Promise<void> {
  await cluster.run(cluster.node(2).stop());
  await startN2(cluster);
}

describe("a change feed subscriber resumes without a new snapshot after a member restarts (N=3 R=W=2)", () => {
  async function expectOnlyNewChange(
    cluster: VirtualCluster,
    subscriber: FeedSubscriber,
  ): Promise<void> {
    const { length } = subscriber.deliveredKeys;
    // With n3 down, the quorum needs the cursor's position in the log of the restarted n2.
    cluster.node(3).kill();
    await cluster.run(cluster.node(1).put("new", "v"));
    // `follow` polls the given nodes until the subscriber has caught up.
    await subscriber.follow([cluster.node(1)]);
    // The feed coalesces changes to a key, so "new" appears once however often it was written.
    // A new snapshot would also deliver a, b and c.
    expect(subscriber.deliveredKeys.slice(length)).toEqual(["new"]);
  }

  test("if the member's log is empty", async () => {
    const { cluster, subscriber } = await open();
    await subscriber.follow([cluster.node(1)]);
    await restartN2(cluster);
    await expectOnlyNewChange(cluster, subscriber);
  });

  test("if the member's last log entry belonged to a feed that has been turned off", async () => {
    const { cluster, subscriber } = await open();
    await setChanges(cluster, OTHER, "on");
    for (const bucket of [DEFAULT_BUCKET, OTHER])
      await cluster.run(cluster.node(1).put("a", "v", { bucket, w: 3 }));
    await subscriber.follow([cluster.node(1)]);
    await setChanges(cluster, OTHER, "off");
    await restartN2(cluster);
    await expectOnlyNewChange(cluster, subscriber);
  });

  test("if the member lost its last log entry in a power failure", async () => {
    const { cluster, subscriber } = await open();
    // The "async" write is not fsynced, so the power failure loses it.
    for (const durability of ["sync", "async"] as const)
      await cluster.run(cluster.node(1).put("new", durability, { durability, w: 3 }));
    await subscriber.follow([cluster.node(1)]);
    cluster.node(2).losePower();
    await startN2(cluster);
    await expectOnlyNewChange(cluster, subscriber);
  });

  test("if the member restarted 6 times while the subscriber was disconnected", async () => {
    const { cluster, subscriber } = await open();
    await subscriber.follow([cluster.node(1)]);
    // A restart skips the reserved entry numbers, which count towards the log limit of 5 million.
    // Reservations were once 1 million each, so 6 restarts got the log trimmed past the cursor.
    for (let restarts = 0; restarts < 6; restarts++) {
      await cluster.run(cluster.node(1).put("new", "v", { w: 3 }));
      await restartN2(cluster);
    }
    // Let the log trimming check, which runs every second, take place.
    await cluster.time.advance(1_500);
    await expectOnlyNewChange(cluster, subscriber);
  });
});

test.each([
  // A first page of 1 key leaves the snapshot of 3 keys unfinished. A page of 10 completes it.
  { phase: "the initial snapshot", limit: 1, fault: "dead" },
  { phase: "the change log", limit: 10, fault: "hanging" },
])(
  "if a member is $fault, a subscriber that was reading $phase from it gets errors for 60 s and then resumes, while other subscribers keep working",
  async ({ limit, fault }) => {
    const { cluster, subscriber } = await open();
    const n1 = cluster.node(1);
    // n2 is down during the first page, so the cursor has positions for n1 and n3 only.
    await cluster.run(cluster.node(2).stop());
    subscriber.take(await cluster.run(n1.changes({ limit, withValues: true })));
    await startN2(cluster);
    if (fault === "dead") cluster.node(3).kill();
    // `silence` drops all messages to and from these nodes without closing connections.
    else cluster.silence([cluster.node(3)]);
    // The subscriber must still receive this delete, which n3 misses.
    await cluster.run(n1.delete("a"));
    // This subscriber starts after the fault, so its cursor does not depend on n3.
    const other = new FeedSubscriber(cluster);
    // The feed waits 60 s for n3 to return, so the polls at 0 s and 30 s fail.
    for (let polls = 0; polls < 2; polls++) {
      expect((await cluster.errorOf(n1.changes({ since: subscriber.cursor }))).code).toBe(
        "read-unavailable",
      );
      await cluster.time.advance(30_000);
      await other.follow([n1]);
    }
    // After 60 s, the feed continues with n1 and n2.
    await subscriber.follow([n1]);
    expect([...subscriber.values.keys()]).toEqual(["b", "c"]);
  },
);

test.each(["dead", "hanging"])(
  "a snapshot that began without n2 continues with it at once when n3 is %s",
  async (fault) => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    await setChanges(cluster, DEFAULT_BUCKET, "on");
    for (const key of KEYS) await cluster.run(n1.put(key, "v", { w: 3 }));
    const subscriber = new FeedSubscriber(cluster);
    await cluster.run(cluster.node(2).stop());
    subscriber.take(await cluster.run(n1.changes({ limit: 1, withValues: true })));
    await startN2(cluster);
    if (fault === "dead") cluster.node(3).kill();
    else cluster.silence([cluster.node(3)]);
    await cluster.run(n1.delete("a"));
    await cluster.time.advance(2_000);
    await subscriber.follow([n1]);
    expect(subscriber.deliveredKeys.slice(0, 3)).toEqual(KEYS);
    expect([...subscriber.values.keys()]).toEqual(["b", "c"]);
  },
);
