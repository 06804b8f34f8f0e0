// Which id a write with an Idempotency-Key takes around the upgrade from 0.9.0. N=3 and R=W=2 throughout.
import { expect, test } from "vitest";
import { idPolicyOf } from "../../../../src/core/attempts/id-policy.ts";
import { parseNodeId } from "../../../../src/core/ids.ts";
import { FORMAT_RELEASE } from "../../../../src/core/releases/features.ts";
import { etagOf } from "../../../../src/core/version/etag.ts";
import { SimulatedDisk } from "../../../support/virtual/simulated-disk.ts";
import { TwoSites } from "../../../support/virtual/two-sites.ts";
import { LATENCY_MS } from "../../../support/virtual/virtual-cluster.ts";
import { at } from "../transactions/support.ts";
import { MODES, open } from "./attempts-cluster.ts";
import { canonicalId, lookUp, PROMPT, verbatimId } from "./derived-ids.ts";

/** The attempt prefers the verbatim id, as on a node whose clock or configuration is behind. */
const SWAPPED = { verbatimId: canonicalId, canonicalId: verbatimId };

test.each(MODES)(
  "in a %s bucket, a repeat takes the id of an attempt that has not reached the replicas",
  async (mode) => {
    const { cluster, key, n1, n2 } = await open(mode);
    expect(await cluster.run(lookUp(n1, key, SWAPPED))).toBe(verbatimId);
    for (const node of [n1, n2]) expect(await cluster.run(lookUp(node, key))).toBe(verbatimId);
  },
);

test.each(MODES)("in a %s bucket, concurrent attempts never get different ids", async (mode) => {
  const { cluster, n1, n2 } = await open(mode);
  const outcomes = new Set<string>();
  for (let lead = 0; lead < 12; lead++) {
    const key = `k${lead}`;
    const first = lookUp(n1, key, SWAPPED).catch(() => undefined);
    await cluster.time.advance(lead * LATENCY_MS);
    const both = await cluster.run(Promise.all([first, lookUp(n2, key).catch(() => undefined)]));
    expect(new Set(both.filter(Boolean)).size).toBeLessThanOrEqual(1);
    outcomes.add(both.includes(undefined) ? "conflict" : "agreement");
  }
  expect(outcomes.size).toBe(2);
});

test("a siblings write does not take its own announcement for a rival", async () => {
  const { cluster, key, n1 } = await open("siblings");
  // Replicas cannot rule a rival out just after their start.
  await cluster.time.advance(130_000);
  const writeId = await cluster.run(lookUp(n1, key));
  cluster.requests.length = 0;
  await cluster.run(n1.put(key, "v", { writeId }));
  expect(cluster.requests.filter(({ kind }) => kind === "repair")).toEqual([]);
});

test("a node that is cut off does not take its configuration for current", async () => {
  const t = await open("lww");
  expect(t.n1.operations.hasCurrentConfig()).toBe(true);
  await t.isolate(t.n1);
  await t.cluster.time.advance(10_000);
  expect(t.n1.operations.hasCurrentConfig()).toBe(false);
});

test("a mirror between finalised sites needs no check", async () => {
  const sites = await TwoSites.open({ nodes: 1 });
  await sites.mirror();
  for (const site of [sites.a, sites.b]) {
    const { clusterConfig, clock } = site.node(1);
    const circumstances = { buckets: [at("k").bucket], releases: [], ...PROMPT };
    expect(idPolicyOf(clusterConfig, circumstances, clock.wallMs())).toEqual({
      preferred: "canonicalId",
      mustCheck: false,
    });
  }
});

test.each(MODES)(
  "in a %s bucket, a verbatim id is needed only if it was used, and looking it up writes nothing",
  async (mode) => {
    const t = await open(mode);
    const { cluster, key, n1, n2 } = t;
    const required = () => cluster.run(lookUp(n1, key));
    await cluster.run(n2.put(key, "before"));
    expect(await cluster.run(lookUp(n2, key))).toBe(canonicalId);
    expect([await required(), await t.values()]).toEqual([canonicalId, ["before"]]);
    await cluster.run(n2.put(key, "old", { writeId: verbatimId }));
    await t.overwrite(n2);
    expect([await required(), await t.values()]).toEqual([verbatimId, ["later 40"]]);
  },
);

test.each(MODES)(
  "in a %s bucket whose history is too short, a numbered retry takes only an id that the key knows",
  async (mode) => {
    // A resync waits for this timeout, and the retry must come within a minute.
    const t = await open(mode, { options: { requestTimeoutMaxMs: 2_000 } });
    const { cluster, key, n1, n2, n3 } = t;
    const { version } = await cluster.run(n2.put(key, "first"));
    await t.overwrite(n2, 17);
    n3.kill();
    n3.disk = new SimulatedDisk();
    await cluster.run(n3.start());
    await cluster.untilInSync();
    await cluster.time.advance(3_000);
    await t.isolate(n2);
    expect(await cluster.run(lookUp(n1, key))).toBe(canonicalId);
    const retry = (more = {}) => lookUp(n1, key, { attempt: 2, ...more });
    expect((await cluster.errorOf(retry())).outcome).toBe("unknown");
    // Only a strong bucket has If-Match, with which a write needs no history.
    const conditional = retry({ condition: { ifMatch: [etagOf(version)] } }).catch(() => "failed");
    expect(await cluster.run(conditional)).toBe(mode === "strong" ? canonicalId : "failed");
    await cluster.run(n1.put(key, "new", { writeId: canonicalId }));
    expect(await cluster.run(retry())).toBe(canonicalId);
  },
);

test("a verbatim id that the replicas hold in doubt is not taken for absent", async () => {
  const t = await open("strong");
  const { cluster, key, n1, n2, n3 } = t;
  // n3 never sees the id. n2 misses its eviction by the 16th write, and so does not know that it was decided.
  cluster.silence([n3]);
  await cluster.run(n1.put(key, "old", { writeId: verbatimId }));
  await t.overwrite(n1, 15);
  cluster.unsilence([n3]);
  cluster.silence([n2]);
  await t.overwrite(n1, 20);
  await t.isolate(n1);
  cluster.unsilence([n2]);
  expect((await cluster.errorOf(lookUp(n2, key))).outcome).toBe("unknown");
});

test.each(["lww", "siblings"] as const)(
  "in a %s bucket, an attempt that reached only an unreachable replica keeps its verbatim id",
  async (mode) => {
    const t = await open(mode);
    const { cluster, key, n1, n2 } = t;
    t.hold(({ kind }) => kind === "write");
    await cluster.errorOf(n1.put(key, "old", { writeId: verbatimId, timeoutMs: 100 }));
    await t.isolate(n1);
    expect(await cluster.run(lookUp(n2, key))).toBe(verbatimId);
  },
);

test("a new cluster has canonical ids even before its finalisation", () => {
  const releases = [
    { id: parseNodeId("n1"), release: FORMAT_RELEASE, since: 0, identity: undefined },
  ];
  expect(idPolicyOf({}, { buckets: [], releases, ...PROMPT }, 0).preferred).toBe("canonicalId");
});

test("a new cluster is not finalised as an upgrade, so it looks no ids up", async () => {
  const { n1 } = await open("lww");
  expect(n1.clusterConfig.finalisation).not.toHaveProperty("upgradedAtMs");
});
