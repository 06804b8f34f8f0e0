// A promotion makes a mirror's target the writable source. A forced one does not wait for the old
// source. A reseed replaces one cluster's copy of the bucket with the other's.

// Clusters a and b start as source and target. `sites.until` waits for a condition on one cluster's mirror status.
import { describe, expect, test } from "vitest";
import { TwoSites } from "../../../../support/virtual/two-sites.ts";
import { differingKeys, MODES, reseed, valuesAt, writeAt } from "./support.ts";
import { msOfTimestamp } from "../../../../../src/core/hlc.ts";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";

const KEYS = ["k1", "k2"];
const HOUR_MS = 3_600_000;

describe("a planned promotion of a mirror's target", () => {
  test.each(MODES)(
    "copies the source's last writes, and then reverses the direction of replication (%s)",
    async (mode) => {
      const sites = await TwoSites.open({ bucket: { mode } });
      // Mirrors the bucket from cluster a to cluster b, and waits for the initial copy.
      await sites.mirror();
      await sites.apply("b", { action: "promote" });
      await writeAt(sites, "a", { last: "1" });
      await sites.until("a", ({ role }) => role === "target");
      await writeAt(sites, "b", { first: "2" });
      await sites.caughtUp("a");

      expect(await valuesAt(sites, "b", "last")).toEqual(["1"]);
      expect(await valuesAt(sites, "a", "first")).toEqual(["2"]);
      expect(await sites.status("a")).toMatchObject({ writable: false, receivedRecords: 1 });
    },
  );

  test("leaves the source writable while one of its members is down, and names that member", async () => {
    const sites = await TwoSites.open();
    await sites.mirror();
    sites.a.node(3).kill();
    await sites.apply("b", { action: "promote" });
    await sites.until("b", ({ problem }) => problem?.includes("every member, but n3") === true);

    expect((await sites.status("a")).writable).toBe(true);
    expect((await sites.apply("b", { action: "cancel-promotion" })).state).toBe("active");
  });

  test.each(MODES)("finishes once a crashed source node returns (%s, N=1)", async (mode) => {
    const sites = await TwoSites.open({ bucket: { mode, n: 1, r: 1, w: 1 } });
    await sites.mirror();
    await writeAt(sites, "a", { k: "1", l: "2", m: "3" });
    sites.a.node(3).kill();
    await sites.apply("b", { action: "promote" });
    await sites.time.advance(5_000);
    await sites.a.run(sites.a.node(3).start());
    await sites.until("a", ({ role }) => role === "target");
    expect(await valuesAt(sites, "b", "k", "l", "m")).toEqual(["1", "2", "3"]);
    expect(await differingKeys(sites, "b")).toEqual([]);
  });

  test("makes the source writable again if it is cancelled midway", async () => {
    const sites = await TwoSites.open({ nodes: 1 });
    await sites.mirror();
    await sites.apply("b", { action: "promote" });
    // Slows the link between the clusters, so that the promotion can be caught midway.
    sites.network.delayOf = () => 200;
    await sites.until("a", ({ state }) => state === "demoting");
    // Drops b's requests, so that it cannot finish the promotion. Those of a still get through.
    sites.network.cut(["b"]);
    await sites.apply("b", { action: "cancel-promotion" });

    expect(await sites.until("a", ({ writable }) => writable)).toMatchObject({ role: "source" });
  });
});

describe("a forced promotion of a mirror's target", () => {
  test.each(MODES)(
    "leaves unreplicated writes on the old source until its data is replaced with the new source's (%s)",
    async (mode) => {
      const sites = await TwoSites.open({
        bucket: { mode },
        options: { requestTimeoutMaxMs: 2_000 },
      });
      await writeAt(sites, "a", { changed: "1", deleted: "1", same: "1" });
      await sites.mirror();
      sites.network.cut();
      const cutMs = sites.a.node(1).clock.wallMs();
      // Writing undefined deletes the key.
      await writeAt(sites, "a", { changed: "2", created: "2", deleted: undefined });
      // `completeUpToMs` is the time up to which b has all of a's writes.
      const { completeUpToMs } = await sites.apply("b", { action: "promote", force: true });
      sites.network.heal();
      const old = await sites.until("a", ({ state }) => state === "diverged");

      expect(completeUpToMs).toBeLessThanOrEqual(cutMs);
      expect(old).toMatchObject({ writable: false, completeUpToMs });
      expect(await differingKeys(sites, "a")).toEqual(["changed", "created", "deleted"]);
      await reseed(sites, "a");
      expect(await valuesAt(sites, "a", "changed", "created", "deleted")).toEqual([
        "1",
        undefined,
        "1",
      ]);
    },
  );
});

test.each([false, true])(
  "fencing tokens keep increasing after a mirror failover from a cluster whose clock was ahead (forced: %s)",
  async (force) => {
    const sites = await TwoSites.open({
      nodes: 1,
      bucket: { mode: "strong" },
      options: { clockOffsetMaxMs: 500 },
    });
    const { a, b } = sites;
    a.node(1).wallOffsetMs = HOUR_MS;
    await sites.mirror();
    if (force) sites.network.cut();
    await sites.time.advance(10_000);
    const before = await a.run(a.node(1).put("lock", "east"));
    // A planned promotion needs clocks that agree. The timestamps of a stay ahead.
    if (!force) a.node(1).wallOffsetMs = 0;
    await sites.apply("b", { action: "promote", force });
    await sites.until("b", ({ writable }) => writable);

    const after = await b.run(b.node(1).put("other-lock", "west"));
    expect(after.fencingToken).toBeGreaterThan(before.fencingToken ?? Infinity);
  },
);

test("after a mirror failover, timestamps are unaffected by one fast clock in the old source cluster", async () => {
  const sites = await TwoSites.open({ options: { clockOffsetMaxMs: 500 } });
  const { a, b } = sites;
  await sites.mirror();
  a.node(3).wallOffsetMs = HOUR_MS;
  await sites.time.advance(10_000);
  await sites.apply("b", { action: "promote" });
  await sites.until("b", ({ writable }) => writable);

  const { version } = await b.run(b.node(1).put("k", "1"));
  expect(msOfTimestamp(version.timestamp)).toBeLessThanOrEqual(b.node(1).clock.wallMs());
});

test("after a mirrored bucket is replaced with the other cluster's copy, a node writes under a new version vector id", async () => {
  const sites = await TwoSites.open({
    nodes: 1,
    bucket: { mode: "siblings" },
    options: { requestTimeoutMaxMs: 2_000 },
  });
  await sites.mirror({ twoWay: true });
  await writeAt(sites, "b", { before: "1" });
  await reseed(sites, "b");
  await writeAt(sites, "b", { after: "1" });

  const versions = ["before", "after"].flatMap(
    (key) => sites.b.node(1).siblings(key)?.versions ?? [],
  );
  expect(new Set(versions.map(({ actor }) => actor)).size).toBe(2);
});

describe("reseeding a mirror's target (replacing its data with a full copy of the source's)", () => {
  // Starts a reseed of b, and returns just before b deletes its copy.
  async function openClearing(): Promise<TwoSites> {
    const sites = await TwoSites.open({ nodes: 1, options: { requestTimeoutMaxMs: 2_000 } });
    await writeAt(sites, "a", Object.fromEntries(KEYS.map((key) => [key, key])));
    await sites.mirror();
    const { revision } = await sites.apply("b", { action: "freeze" });
    await sites.apply("b", { action: "reseed", revision });
    await sites.until("b", ({ state }) => state === "clearing");
    return sites;
  }

  test("waits while the source is unreachable, and finishes when it returns", async () => {
    const sites = await openClearing();
    sites.network.cut();
    // b returns to the state before "clearing", so that it does not block repairs while it waits.
    await sites.until("b", ({ state }) => state === "joining");
    sites.network.heal();
    await sites.until("b", ({ state }) => state === "active");

    expect(await valuesAt(sites, "b", ...KEYS)).toEqual(KEYS);
  });

  test("keeps the target's data if the source becomes unreachable before that data is deleted", async () => {
    const sites = await openClearing();
    sites.network.cut();
    await sites.time.advance(20_000);
    await sites.b.run(sites.b.node(1).mirrors.remove(DEFAULT_BUCKET));

    expect(await valuesAt(sites, "b", ...KEYS)).toEqual(KEYS);
  });
});

test("a member on a disk from before a promotion reports no mirror until a majority confirms its configuration", async () => {
  const sites = await TwoSites.open({ b: { nodes: 1 } });
  const { a } = sites;
  const [n1, n2, n3] = [a.node(1), a.node(2), a.node(3)];
  await sites.mirror();
  const oldDisk = n3.disk.copy();
  await sites.apply("b", { action: "promote" });
  await sites.until("a", ({ role }) => role === "target");
  n3.kill();
  n3.disk = oldDisk;
  a.cut([n3], [n1, n2]);
  await a.run(n3.start());
  await sites.time.advance(1_000);
  expect(n3.mirrors.latest()).toEqual([]);

  a.heal([n3], [n1, n2]);
  await sites.time.advance(10_000);
  expect(n3.mirrors.latest()).toMatchObject([{ role: "target", writable: false }]);
});

test("a member that has lost its configuration lease still reports its mirror, but not as writable", async () => {
  const sites = await TwoSites.open({ b: { nodes: 1 } });
  const [n1, n2, n3] = [sites.a.node(1), sites.a.node(2), sites.a.node(3)];
  await sites.mirror();
  sites.a.cut([n3], [n1, n2]);
  await sites.time.advance(10_000);
  expect(n3.mirrors.latest()).toMatchObject([{ role: "source", writable: false }]);
  expect(n1.mirrors.latest()).toMatchObject([{ role: "source", writable: true }]);
});
