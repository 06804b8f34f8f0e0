// Which id a write with an Idempotency-Key takes beside the real code of release 0.9.0.
import { beforeAll, describe, expect, test } from "vitest";
import { finaliseChange } from "../../../../src/core/layout/finalisation.ts";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { Node } from "../../../../src/node/wiring/node.ts";
import type { Program } from "../../../../src/simulation/machine.ts";
import { previousReleaseNode } from "../../../support/previous-release/node.ts";
import { needsPreviousReleases, RELEASE_0_9_0 } from "../../../support/previous-release/release.ts";
import { restartAllOn } from "../../../support/previous-release/restart-all.ts";
import { TwoSites } from "../../../support/virtual/two-sites.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import { canonicalId, lookUp, PROMPT, verbatimId } from "./derived-ids.ts";

const MINUTE_MS = 60_000;
const FINALISE = finaliseChange(new Uint8Array(8).fill(7));

function idOf(cluster: VirtualCluster, key: string) {
  return cluster.run(lookUp(cluster.node(1), key, PROMPT));
}

describe.skipIf(!needsPreviousReleases())("beside release 0.9.0", () => {
  let old: Program;
  beforeAll(async () => {
    old = await previousReleaseNode(RELEASE_0_9_0);
  });

  async function upgrade(cluster: VirtualCluster): Promise<void> {
    await restartAllOn(cluster, Node);
    await cluster.run(cluster.node(1).change(FINALISE));
  }

  test("new writes keep verbatim ids until the attempts from before finalisation have ended", async () => {
    const cluster = await VirtualCluster.open({ programs: { 1: old, 2: old, 3: old } });
    await cluster.untilFinalised();
    await upgrade(cluster);
    await cluster.time.advance(5.5 * MINUTE_MS);
    expect(await idOf(cluster, "early")).toBe(verbatimId);
    await cluster.time.advance(MINUTE_MS);
    expect([await idOf(cluster, "early"), await idOf(cluster, "late")]).toEqual([
      verbatimId,
      canonicalId,
    ]);
  });

  test("a cluster does not count as new while its only old member is down, even after restarts", async () => {
    const cluster = await VirtualCluster.open({ programs: { 3: old } });
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    for (const node of cluster.nodes) node.losePower();
    await cluster.run(Promise.all([n1.start(), n2.start()]));
    await cluster.time.advance(3_000);
    expect(n1.clusterConfig.finalisation).toBeUndefined();
    expect(await idOf(cluster, "k")).toBe(verbatimId);
  });

  test("a site that is finalised first keeps verbatim ids until the other one is", async () => {
    const sites = await TwoSites.open({
      nodes: 1,
      bucket: { mode: "strong" },
      programs: { 1: old },
    });
    const { a, b } = sites;
    for (const site of [a, b]) await site.untilFinalised();
    await sites.mirror();
    await upgrade(a);
    await sites.time.advance(30 * MINUTE_MS);
    expect(await idOf(a, "early")).toBe(verbatimId);
    await a.run(a.node(1).put("early", "v", { writeId: verbatimId }));
    await upgrade(b);
    await sites.time.advance(3 * MINUTE_MS);
    expect([await idOf(a, "early"), await idOf(a, "late")]).toEqual([verbatimId, canonicalId]);
  });

  test("a finalised site goes back to verbatim ids while it has a mirror to an old one", async () => {
    const sites = await TwoSites.open({ nodes: 1, b: { programs: { 1: old } } });
    const { a, b } = sites;
    await b.untilFinalised();
    await sites.mirror();
    // An attempt from before the mirror may be in flight.
    expect(await idOf(a, "first")).toBe(canonicalId);
    await sites.time.advance(30 * MINUTE_MS);
    expect(await idOf(a, "second")).toBe(verbatimId);
    await a.run(a.node(1).put("second", "v", { writeId: verbatimId }));
    await a.run(a.node(1).mirrors.remove(DEFAULT_BUCKET));
    await sites.time.advance(3 * MINUTE_MS);
    expect([await idOf(a, "second"), await idOf(a, "third")]).toEqual([verbatimId, canonicalId]);
  });
});
