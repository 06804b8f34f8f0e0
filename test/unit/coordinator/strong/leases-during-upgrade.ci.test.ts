// TTLs of strong keys during an upgrade. A touch renews a TTL; like a delete, it is a write
// without a value, so the tests send it through `delete`.

import { describe, expect, test } from "vitest";
import { finaliseChange } from "../../../../src/core/layout/finalisation.ts";
import { Node } from "../../../../src/node/wiring/node.ts";
import { previousReleaseNode } from "../../../support/previous-release/node.ts";
import { needsPreviousReleases, RELEASE_0_5_0 } from "../../../support/previous-release/release.ts";
import { restartAllOn } from "../../../support/previous-release/restart-all.ts";
import { valueOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

const TOUCH = { update: { kind: "touch" }, ttlSeconds: 30 } as const;

describe.skipIf(!needsPreviousReleases())("after an upgrade from release 0.5.0", () => {
  async function openUpgradedCluster(): Promise<VirtualCluster> {
    const oldRelease = await previousReleaseNode(RELEASE_0_5_0);
    const cluster = await VirtualCluster.open({
      bucket: { mode: "strong" },
      options: { finaliseAfterMs: 0 },
      programs: { 1: oldRelease, 2: oldRelease, 3: oldRelease },
    });
    await cluster.untilFinalised();
    // `Node` is the current release.
    await restartAllOn(cluster, Node);
    return cluster;
  }

  test("TTL renewals are rejected, and no lease is stored, until the upgrade is finalised", async () => {
    const cluster = await openUpgradedCluster();
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    const key = cluster.keyReplicatedOn(n2, cluster.node(3), n1);
    await cluster.run(n2.put(key, "a", { ttlSeconds: 30 }));
    expect((await cluster.errorOf(n2.delete(key, TOUCH))).code).toBe("upgrade-incomplete");
    expect(valueOf(await cluster.run(n1.get(key)))).toBe("a");
    expect(n2.register(key)?.version?.lease).toBeUndefined();
    await cluster.run(n2.change(finaliseChange(new Uint8Array(8).fill(7))));
    await cluster.run(n2.delete(key, TOUCH));
    expect(n2.register(key)?.version?.lease).toMatchObject({ ms: 30_000 });
  });
});
