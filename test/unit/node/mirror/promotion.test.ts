import { describe, expect, test } from "vitest";
import { TwoSites } from "../../../support/virtual/two-sites.ts";
import { differingKeys, MODES, reseed, valuesAt, writeAt } from "./support.ts";
import { msOfTimestamp } from "../../../../src/core/hlc.ts";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";

const KEYS = ["k1", "k2"];
const HOUR_MS = 3_600_000;

describe("a planned promotion", () => {
  test.each(MODES)("of a %s bucket drains the source and reverses the direction", async (mode) => {
    const sites = await TwoSites.open({ bucket: { mode } });
    await sites.mirror();
    await sites.apply("b", { action: "promote" });
    await writeAt(sites, "a", { last: "1" });
    await sites.until("a", ({ role }) => role === "target");
    await writeAt(sites, "b", { first: "2" });
    await sites.caughtUp("a");

    expect(await valuesAt(sites, "b", "last")).toEqual(["1"]);
    expect(await valuesAt(sites, "a", "first")).toEqual(["2"]);
    expect(await sites.status("a")).toMatchObject({ writable: false, receivedRecords: 1 });
  });

  test("leaves the source writable while one of its members is down, and names that member", async () => {
    const sites = await TwoSites.open();
    await sites.mirror();
    sites.a.node(3).kill();
    await sites.apply("b", { action: "promote" });
    await sites.until("b", ({ problem }) => problem?.includes("every member, but n3") === true);

    expect((await sites.status("a")).writable).toBe(true);
    expect((await sites.apply("b", { action: "cancel-promotion" })).state).toBe("active");
  });

  test.each(MODES)(
    "of a %s bucket with N = 1 finishes when a dead member returns",
    async (mode) => {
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
    },
  );

  test("makes the source writable again when it is cancelled during the drain", async () => {
    const sites = await TwoSites.open({ nodes: 1 });
    await sites.mirror();
    await sites.apply("b", { action: "promote" });
    sites.network.delayOf = () => 200;
    await sites.until("a", ({ state }) => state === "demoting");
    sites.network.cut(["b"]);
    await sites.apply("b", { action: "cancel-promotion" });

    expect(await sites.until("a", ({ writable }) => writable)).toMatchObject({ role: "source" });
  });
});

describe("a forced promotion", () => {
  test.each(MODES)(
    "of a %s bucket lists the old source's unreplicated writes, which a reseed undoes",
    async (mode) => {
      const sites = await TwoSites.open({
        bucket: { mode },
        options: { requestTimeoutMaxMs: 2_000 },
      });
      await writeAt(sites, "a", { changed: "1", deleted: "1", same: "1" });
      await sites.mirror();
      sites.network.cut();
      const cutMs = sites.a.node(1).clock.wallMs();
      await writeAt(sites, "a", { changed: "2", created: "2", deleted: undefined });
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
  "fencing tokens grow across a promotion although the source's clock is ahead (forced: %s)",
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
    await sites.apply("b", { action: "promote", force });
    await sites.until("b", ({ writable }) => writable);

    const after = await b.run(b.node(1).put("other-lock", "west"));
    expect(after.fencingToken).toBeGreaterThan(before.fencingToken ?? Infinity);
  },
);

test("one member's wrong clock does not raise the new source's timestamps", async () => {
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

test("the members of a siblings bucket write as new actors after a reseed", async () => {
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

describe("a reseed", () => {
  async function openClearing(): Promise<TwoSites> {
    const sites = await TwoSites.open({ nodes: 1, options: { requestTimeoutMaxMs: 2_000 } });
    await writeAt(sites, "a", Object.fromEntries(KEYS.map((key) => [key, key])));
    await sites.mirror();
    const { revision } = await sites.apply("b", { action: "freeze" });
    await sites.apply("b", { action: "reseed", revision });
    await sites.until("b", ({ state }) => state === "clearing");
    return sites;
  }

  test("waits for a lost peer without blocking repairs, and continues when it returns", async () => {
    const sites = await openClearing();
    sites.network.cut();
    await sites.until("b", ({ state }) => state === "joining");
    sites.network.heal();
    await sites.until("b", ({ state }) => state === "active");

    expect(await valuesAt(sites, "b", ...KEYS)).toEqual(KEYS);
  });

  test("keeps the old copy if the peer is lost before the deletion starts", async () => {
    const sites = await openClearing();
    sites.network.cut();
    await sites.time.advance(20_000);
    await sites.b.run(sites.b.node(1).mirrors.remove(DEFAULT_BUCKET));

    expect(await valuesAt(sites, "b", ...KEYS)).toEqual(KEYS);
  });
});
