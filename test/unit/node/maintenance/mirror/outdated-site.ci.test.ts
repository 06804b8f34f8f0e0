// Site a is upgraded with all nodes stopped, while site b stays on an earlier release, which derives other write ids.
import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import { finaliseChange } from "../../../../../src/core/layout/finalisation.ts";
import { BASELINE } from "../../../../../src/core/releases/release.ts";
import { encodeSiteRequest } from "../../../../../src/core/messages/mirror.ts";
import { Node } from "../../../../../src/node/wiring/node.ts";
import { previousReleaseNode } from "../../../../support/previous-release/node.ts";
import {
  needsPreviousReleases,
  RELEASE_0_9_0,
} from "../../../../support/previous-release/release.ts";
import { restartAllOn } from "../../../../support/previous-release/restart-all.ts";
import { TwoSites } from "../../../../support/virtual/two-sites.ts";
import { valuesAt } from "./support.ts";

const STEP =
  /not finalised at release 0\.12\.0 or later; upgrade it, and run 'kv upgrade finalise' there/;

async function openOnOldRelease({ twoWay }: { twoWay: boolean }): Promise<TwoSites> {
  const programs = { 1: await previousReleaseNode(RELEASE_0_9_0) };
  const sites = await TwoSites.open({ nodes: 1, programs });
  for (const site of [sites.a, sites.b]) await site.untilFinalised();
  await sites.mirror({ twoWay });
  return sites;
}

describe.skipIf(!needsPreviousReleases())("a site of release 0.9.0", () => {
  test("is refused with the step to take, and its writes arrive once it is finalised at the baseline", async () => {
    const sites = await openOnOldRelease({ twoWay: true });
    await restartAllOn(sites.a, Node);
    const b1 = sites.b.node(1);
    await sites.b.run(b1.stop());
    b1.program = await previousReleaseNode();
    await sites.b.run(b1.start());
    await sites.b.run(sites.b.node(1).put("k", "v"));
    await sites.time.advance(10_000);
    expect(JSON.stringify(await sites.status("a"))).toMatch(STEP);
    expect(await valuesAt(sites, "a", "k")).not.toContain("v");
    await sites.b.run(b1.change(finaliseChange(new Uint8Array(8), BASELINE)));
    await sites.caughtUp("a");
    expect(await valuesAt(sites, "a", "k")).toEqual(["v"]);
    // Otherwise a node of 0.12.0 would derive other write ids: at site b now, and at site a after a rollback.
    for (const site of [sites.a, sites.b]) {
      const mirror = site.node(1).clusterConfig.mirrors?.get(DEFAULT_BUCKET);
      expect(mirror?.upgradedPeerId).toBe(mirror?.peerId ?? "a peer");
    }
  });

  test("that was promoted by force still makes its old source read-only", async () => {
    const sites = await openOnOldRelease({ twoWay: false });
    sites.network.cut();
    await sites.apply("b", { action: "promote", force: true });
    await restartAllOn(sites.a, Node);
    sites.network.heal();
    await sites.time.advance(10_000);
    expect((await sites.a.errorOf(sites.a.node(1).put("k", "v"))).code).toBe("bucket-read-only");
  });
});

test("a site that cannot store the current siblings records gets the state, but no records", async () => {
  const sites = await TwoSites.open({ nodes: 1 });
  await sites.mirror();
  const serve = (kind: "state" | "changes") =>
    sites.a.node(1).mirrors.serve(DEFAULT_BUCKET, encodeSiteRequest({ kind }));
  await sites.a.run(serve("state"));
  expect((await sites.a.errorOf(serve("changes"))).message).toMatch(STEP);
});
