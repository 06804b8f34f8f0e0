// Several mirrors of one site: their promotion as a whole, and their bucket properties.
import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET, type BucketProperties } from "../../../../../src/core/buckets/bucket.ts";
import { KvError } from "../../../../../src/core/errors.ts";
import { parseBucketName, type BucketName } from "../../../../../src/core/ids.ts";
import { isWritable } from "../../../../../src/core/mirror/mirror.ts";
import type { PromotionAction } from "../../../../../src/core/mirror/status.ts";
import { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";
import type { SiteName } from "../../../../support/virtual/site-network.ts";
import { TwoSites } from "../../../../support/virtual/two-sites.ts";
import { valueOf } from "../../../../support/virtual/virtual-cluster.ts";
import { MODES } from "./support.ts";

const BUCKETS = MODES.map(parseBucketName);
const [FIRST, SECOND, THIRD] = BUCKETS as [BucketName, BucketName, BucketName];
const PROMOTE = { action: "promote" } as const;

function put(
  sites: TwoSites,
  site: SiteName,
  name: BucketName,
  properties: Partial<BucketProperties>,
): Promise<unknown> {
  const change = { kind: "put", name, properties, expect: "any" } as const;
  return sites.time.settled(sites[site].node(1).change(change));
}

/** Mirrors the buckets from a to b, all at the same time. The modes take turns. */
async function openSites(buckets = BUCKETS, seed = 1): Promise<TwoSites> {
  const sites = await TwoSites.open({ seed });
  for (const [at, name] of buckets.entries())
    await put(sites, "a", name, { mode: MODES[at % MODES.length] ?? "lww" });
  for (const [site, direction, peer] of [
    ["a", "to", "b"],
    ["b", "from", "a"],
  ] as const) {
    const action = { action: "add", direction, peerUrls: sites.urls(peer) } as const;
    const { mirrors } = sites[site].node(1);
    await sites.time.settled(Promise.all(buckets.map((name) => mirrors.apply(name, action))));
  }
  for (const name of buckets) await sites.until("b", ({ state }) => state === "active", name);
  return sites;
}

function act(sites: TwoSites, action: PromotionAction, buckets = BUCKETS): Promise<unknown> {
  return sites.time.settled(sites.b.node(1).mirrors.promote(buckets, action));
}

function phasesAt(sites: TwoSites, site: SiteName): readonly (string | undefined)[] {
  return BUCKETS.map((name) => sites[site].node(1).clusterConfig.mirrors?.get(name)?.phase);
}

function writableAt(sites: TwoSites, site: SiteName, buckets = BUCKETS): number {
  const { mirrors } = sites[site].node(1).clusterConfig;
  return buckets.filter((name) => isWritable(mirrors?.get(name))).length;
}

/** Drops the target's messages about the third bucket while they meet the condition. */
function dropThird(sites: TwoSites, condition: (text: string) => boolean): void {
  sites.network.delayOf = ({ bucket, caller, bytes }) =>
    caller === "b" && bucket === THIRD && condition(Buffer.from(bytes).toString()) ? undefined : 10;
}

describe("a planned promotion of several buckets", () => {
  test("switches 20 buckets in one step, and pauses writes for under 3 s, 80 ms apart", async () => {
    const buckets = Array.from({ length: 20 }, (_, at) => parseBucketName(`b${at}`));
    const sites = await openSites(buckets);
    sites.network.delayOf = () => 40;
    await act(sites, PROMOTE, buckets);
    let pausedMs = 0;
    while (writableAt(sites, "b", buckets) === 0) {
      if (writableAt(sites, "a", buckets) < buckets.length) pausedMs += 10;
      await sites.time.advance(10);
    }
    expect([writableAt(sites, "a", buckets), writableAt(sites, "b", buckets)]).toEqual([0, 20]);
    expect(pausedMs).toBeLessThan(3_000);
  });

  test("starts for no bucket if one fails its check, and names that bucket", async () => {
    const sites = await openSites();
    await sites.apply("a", { action: "pause" }, SECOND);
    await expect(act(sites, PROMOTE)).rejects.toThrow(
      /no bucket was promoted\. 'siblings': .* paused; .* at the source$/,
    );
    expect(phasesAt(sites, "b")).toEqual(["active", "active", "active"]);
  });

  test("keeps every bucket writable at the source while one cannot be drained", async () => {
    const sites = await openSites();
    dropThird(sites, (text) => text.includes('"drain"'));
    await act(sites, PROMOTE);
    await sites.time.advance(5_000);
    expect(writableAt(sites, "a")).toBe(3);
  });

  describe("whose last bucket is stuck in its final drain", () => {
    async function stuck(): Promise<TwoSites> {
      const sites = await openSites();
      dropThird(sites, (text) => text.includes('"demoting"'));
      await act(sites, PROMOTE);
      await sites.time.advance(5_000);
      expect([writableAt(sites, "a"), writableAt(sites, "b")]).toEqual([0, 0]);
      return sites;
    }

    test("finishes by itself when that bucket recovers, also if the request is repeated", async () => {
      const sites = await stuck();
      await act(sites, PROMOTE);
      dropThird(sites, () => false);
      await sites.until("a", ({ role }) => role === "target", FIRST);
      expect(writableAt(sites, "b")).toBe(3);
    });

    test("is cancelled for all buckets by cancelling one", async () => {
      const sites = await stuck();
      await sites.apply("b", { action: "cancel-promotion" }, FIRST);
      expect(phasesAt(sites, "b")).toEqual(["active", "active", "active"]);
      await sites.time.advance(3_000);
      expect([writableAt(sites, "a"), writableAt(sites, "b")]).toEqual([3, 0]);
    });

    test("is cancelled without an operator after 30 s", async () => {
      const sites = await stuck();
      await sites.time.advance(32_000);
      expect([writableAt(sites, "a"), writableAt(sites, "b")]).toEqual([3, 0]);
    });

    test("is cancelled for the others if one bucket is forced at the source", async () => {
      const sites = await stuck();
      await sites.apply("a", { action: "promote", force: true }, THIRD);
      await sites.time.advance(5_000);
      expect([writableAt(sites, "a"), writableAt(sites, "b")]).toEqual([3, 0]);
    });
  });

  test.each([2, 3, 6])(
    "never splits the buckets, has two writers or loses a write, under crashes and cancellations (seed %d)",
    async (seed) => {
      const sites = await openSites(BUCKETS, seed);
      const rng = new SeededRng(seed);
      const chance = (probability: number): boolean => rng.fraction() < probability;
      const acknowledged: (readonly [BucketName, string])[] = [];
      const errors: unknown[] = [];
      const onError = (error: unknown): number => errors.push(error);
      const send = (action: PromotionAction): void =>
        void sites.b.node(1).mirrors.promote(BUCKETS, action).catch(onError);
      sites.network.delayOf = () => (chance(0.02) ? undefined : 200 * rng.fraction());
      for (let step = 0; writableAt(sites, "b") === 0; step++) {
        expect(step).toBeLessThan(5_000);
        if (chance(0.1)) send(PROMOTE);
        // Cancellations must end, because they could by chance hit every attempt.
        if (step < 2_000 && chance(0.01)) send({ action: "cancel-promotion" });
        const node = sites[chance(0.5) ? "a" : "b"].node(2);
        if (step < 200 && chance(0.02) && node.isReady) {
          node.kill();
          void node.start();
        }
        const [bucket, key] = [BUCKETS[step % 3] ?? FIRST, `k${step}`];
        sites.a
          .node(1)
          .put(key, "v", { bucket })
          .then(() => acknowledged.push([bucket, key]), onError);
        await sites.time.advance(50);
      }
      expect([writableAt(sites, "a"), writableAt(sites, "b")]).toEqual([0, 3]);
      await sites.time.advance(5_000);
      const reads = acknowledged.map(([bucket, key]) => sites.b.node(1).get(key, { bucket }));
      const values = (await sites.time.settled(Promise.all(reads))).map(valueOf);
      expect(new Set(values)).toEqual(new Set(["v"]));
      expect(errors.filter((error) => !(error instanceof KvError))).toEqual([]);
    },
  );
});

test("a forced promotion of several buckets makes all of them writable without the source", async () => {
  const sites = await openSites();
  sites.network.cut();
  await act(sites, { action: "promote", force: true });
  expect(writableAt(sites, "b")).toBe(3);
});

test("a coordinator-only node forwards changes of mirrors, with the properties to adopt", async () => {
  const sites = await TwoSites.open({ nodes: 1 });
  await put(sites, "b", DEFAULT_BUCKET, { ttlSeconds: 60 });
  await sites.apply("a", { action: "add", direction: "to", peerUrls: sites.urls("b") });
  const { mirrors } = await sites.b.coordinator();
  const add = { action: "add", direction: "from", peerUrls: sites.urls("a") } as const;
  await sites.time.settled(mirrors.apply(DEFAULT_BUCKET, add));
  await sites.until("b", ({ state }) => state === "active");
  const status = await sites.time.settled(mirrors.apply(DEFAULT_BUCKET, { action: "pause" }));
  expect(status).toMatchObject({ state: "paused", propertyDifferences: [] });
});

test("a site lists the buckets of its peer", async () => {
  const sites = await openSites([FIRST]);
  expect(await sites.time.settled(sites.b.node(1).mirrors.peerBuckets(sites.urls("a")))).toEqual([
    { bucket: "default", role: null },
    { bucket: FIRST, role: "source" },
  ]);
});

test("a bucket that exists at the target gets the source's properties, and later differences are reported", async () => {
  const sites = await TwoSites.open();
  await put(sites, "a", DEFAULT_BUCKET, { valueBytesMax: 1_000 });
  await put(sites, "b", DEFAULT_BUCKET, { ttlSeconds: 60, r: 3 });
  await sites.mirror();
  const { ttlSeconds, valueBytesMax, r } =
    sites.b.node(1).clusterConfig.buckets.get(DEFAULT_BUCKET) ?? {};
  expect([ttlSeconds, valueBytesMax, r]).toEqual([undefined, 1_000, 3]);

  await put(sites, "a", DEFAULT_BUCKET, { ttlSeconds: 5 });
  await sites.time.advance(2_000);
  expect((await sites.status("b")).propertyDifferences).toEqual([
    { name: "ttlSeconds", local: null, peer: 5 },
  ]);
});
