// A site that is rebuilt, added again or replaced, and a third site.
import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import type { MirrorAction, MirrorStatus } from "../../../../../src/core/mirror/status.ts";
import type { SiteName } from "../../../../support/virtual/site-network.ts";
import { TwoSites } from "../../../../support/virtual/two-sites.ts";
import { valueOf, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import { differingKeys, reseed, valuesAt, writeAt } from "./support.ts";

const FREEZE = { action: "freeze" } as const;
const FORCE = { action: "promote", force: true } as const;
const KEEP =
  /not the site that this copy came from.*'kv mirror promote default --force --yes' here/;

interface NewSite {
  readonly peerUrls: readonly string[];
  add(direction: "to" | "from", peer: SiteName, more?: object): Promise<MirrorStatus>;
  status(): Promise<MirrorStatus>;
  remove(): Promise<void>;
  value(): Promise<string | undefined>;
}

/** Mirrors the key k from a to b. */
async function mirrored(twoWay = false): Promise<TwoSites> {
  const sites = await TwoSites.open({ nodes: 1 });
  await writeAt(sites, "a", { k: "v" });
  await sites.mirror({ twoWay });
  await sites.time.advance(2_000);
  return sites;
}

/** An empty cluster, which takes over the address of a or b, or has its own. */
async function newSite(sites: TwoSites, name: SiteName | "c"): Promise<NewSite> {
  const { network, time } = sites;
  const cluster = await VirtualCluster.open({
    nodes: 1,
    seed: `new ${name}`,
    time,
    mirrorLink: (clock) => network.link("a", clock),
  });
  const node = cluster.node(1);
  const urls = (site: SiteName): readonly string[] => sites.urls(site);
  if (name !== "c") sites[name].node(1).kill();
  return {
    peerUrls: [network.expose(name as SiteName, node)],
    add(direction, peer, more) {
      const action: MirrorAction = { action: "add", direction, peerUrls: urls(peer), ...more };
      return time.settled(node.mirrors.apply(DEFAULT_BUCKET, action));
    },
    status: () => time.settled(node.mirrors.status(DEFAULT_BUCKET)),
    remove: () => time.settled(node.mirrors.remove(DEFAULT_BUCKET)),
    value: async () => valueOf(await time.settled(node.get("k"))),
  };
}

function remove(sites: TwoSites, site: SiteName, bucket = DEFAULT_BUCKET): Promise<void> {
  return sites.time.settled(sites[site].node(1).mirrors.remove(bucket));
}

describe("a source that returns empty and is added again", () => {
  async function rebuilt(sites: TwoSites, twoWay = false): Promise<NewSite> {
    const a = await newSite(sites, "a");
    await a.add("to", "b", { twoWay });
    await sites.time.advance(2_000);
    return a;
  }

  test("cannot replace the copy, and the advised commands restore the source", async () => {
    const sites = await mirrored();
    const a = await rebuilt(sites);
    const add = { action: "add", direction: "from", peerUrls: a.peerUrls } as const;
    await expect(sites.apply("b", FREEZE)).rejects.toThrow(KEEP);
    await expect(sites.apply("b", add)).rejects.toThrow(KEEP);
    await expect(differingKeys(sites, "b")).rejects.toThrow(KEEP);
    expect(await sites.status("b")).toMatchObject({
      problem: expect.stringMatching(KEEP) as string,
    });
    expect((await a.status()).problem).toMatch(/^the peer's mirror was not added from this site/);

    await a.remove();
    await expect(a.add("from", "b")).rejects.toThrow("--force --yes' there first");
    await sites.apply("b", FORCE);
    await a.add("from", "b");
    await sites.time.advance(10_000);
    expect(await a.value()).toBe("v");
  });

  test("cannot replace a two-way copy either, and is restored from it", async () => {
    const sites = await mirrored(true);
    const a = await rebuilt(sites, true);
    await expect(sites.apply("b", FREEZE)).rejects.toThrow(
      /rebuilt, run 'kv mirror rm default --yes' and '.* --from URLS --two-way' there/,
    );
    await a.remove();
    await a.add("from", "b", { twoWay: true });
    await sites.time.advance(10_000);
    expect(await a.value()).toBe("v");
  });

  test.each(["diverged", "joining", "clearing"] as const)(
    "deletes nothing if a reseed of the target is already %s",
    async (state) => {
      const sites = await mirrored();
      const { revision } = await sites.apply("b", FREEZE);
      if (state === "joining") sites.network.cut();
      if (state !== "diverged") await sites.apply("b", { action: "reseed", revision });
      await sites.until("b", (status) => status.state === state);
      sites.network.heal();
      await rebuilt(sites);
      await sites.apply("b", { action: "reseed", revision });
      await sites.time.advance(60_000);
      await expect(sites.apply("b", FREEZE)).rejects.toThrow("'kv mirror rm default --yes' and");
      await remove(sites, "b");
      expect(await valuesAt(sites, "b", "k")).toEqual(["v"]);
    },
  );

  test("replaces the copy only after rm and add --replace, which no message advises", async () => {
    const sites = await mirrored();
    const { peerUrls } = await rebuilt(sites);
    await remove(sites, "b");
    const add = { action: "add", direction: "from", peerUrls } as const;
    await expect(sites.apply("b", add)).rejects.toThrow(/none at the peer(?!.*(replace|reseed))/);
    await sites.apply("b", { ...add, replace: true });
    await reseed(sites, "b");
    expect(await valuesAt(sites, "b", "k")).toEqual([undefined]);
  });
});

test("a target can be reseeded after its source's half was removed and added again", async () => {
  const sites = await mirrored();
  await remove(sites, "a");
  await sites.apply("a", { action: "add", direction: "to", peerUrls: sites.urls("b") });
  await sites.until("b", ({ problem }) => /added again.*reseed.* here$/.test(problem ?? ""));
  await sites.until("a", ({ problem }) => /added again.*reseed.* there$/.test(problem ?? ""));
  await reseed(sites, "b");
  expect(await valuesAt(sites, "b", "k")).toEqual(["v"]);
});

test("halves that release 0.7.0 added record their sites, so the source's can be added again", async () => {
  const sites = await mirrored();
  sites.network.cut();
  for (const node of [sites.a.node(1), sites.b.node(1)]) {
    const expected = node.clusterConfig.mirrors?.get(DEFAULT_BUCKET);
    const next = expected && { ...expected, site: undefined, peerSite: undefined };
    await sites.time.settled(node.change({ kind: "mirror", name: DEFAULT_BUCKET, expected, next }));
  }
  sites.network.heal();
  await sites.time.advance(5_000);
  await remove(sites, "a");
  await sites.apply("a", { action: "add", direction: "to", peerUrls: sites.urls("b") });
  await reseed(sites, "b");
  expect(await valuesAt(sites, "b", "k")).toEqual(["v"]);
});

test("a target cannot be reseeded from a bucket that was removed and created again", async () => {
  const sites = await TwoSites.open({ nodes: 1 });
  const name = parseBucketName("orders");
  const node = sites.a.node(1);
  const create = { kind: "put", name, properties: {}, expect: "any" } as const;
  await sites.time.settled(node.change(create));
  await sites.time.settled(node.put("k", "v", { bucket: name }));
  await sites.mirror({ bucket: name });
  await remove(sites, "a", name);
  await sites.time.settled(node.change({ kind: "remove", name }));
  await sites.time.advance(60_000);
  await sites.time.settled(node.change(create));
  await sites.apply("a", { action: "add", direction: "to", peerUrls: sites.urls("b") }, name);
  await expect(sites.apply("b", FREEZE, name)).rejects.toThrow("not the site that this copy came");
});

describe("a third site", () => {
  test("is refused while the source's peer follows it", async () => {
    const sites = await mirrored();
    const c = await newSite(sites, "c");
    await expect(c.add("from", "a")).rejects.toThrow("already follows another site");
  });

  test("replaces a lost target once the source has its address, and says so meanwhile", async () => {
    const sites = await mirrored();
    sites.b.node(1).kill();
    const c = await newSite(sites, "c");
    await c.add("from", "a");
    await sites.time.advance(2_000);
    expect((await c.status()).problem).toMatch(
      /follows another site.*'kv mirror set default --peer/,
    );
    await sites.apply("a", { action: "set", peerUrls: c.peerUrls });
    await sites.time.advance(10_000);
    expect([(await c.status()).problem, await c.value()]).toEqual([null, "v"]);
  });

  test("is not assumed if the target's half is removed and added again at once", async () => {
    const sites = await mirrored();
    await remove(sites, "b");
    const add = { action: "add", direction: "from", peerUrls: sites.urls("a") } as const;
    await expect(sites.apply("b", add)).rejects.toThrow(/To keep them.*To discard them.*--replace/);
    await sites.apply("b", { ...add, replace: true });
    await reseed(sites, "b");
  });
});
