// A coordinator-only node serves strong reads by its own configuration for as long as its lease lasts.
import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import { LEASE_EXPIRY_MS } from "../../../../../src/node/cluster/membership/config-lease.ts";
import { TwoSites } from "../../../../support/virtual/two-sites.ts";

test.each([
  [true, "target"],
  [false, "source"],
])(
  "a planned promotion waits for a coordinator-only node's lease only if it is partitioned (%s)",
  async (isPartitioned, halfway) => {
    const one = { nodes: 1 };
    const sites = await TwoSites.open({ bucket: { mode: "strong" }, a: { nodes: 3 }, b: one });
    await sites.mirror();
    const coordinator = await sites.a.coordinator();
    await sites.a.run(coordinator.put("k", "v", { timeoutMs: 10_000 }));
    if (isPartitioned) sites.a.cut([coordinator], sites.a.nodes);
    const role = () => sites.b.node(1).clusterConfig.mirrors?.get(DEFAULT_BUCKET)?.role;
    await sites.apply("b", { action: "promote" });
    await sites.time.advance(LEASE_EXPIRY_MS / 2);
    expect(role()).toBe(halfway);
    await sites.time.advance(LEASE_EXPIRY_MS);
    expect(role()).toBe("source");
  },
);
