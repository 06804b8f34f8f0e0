// A mirror replicates a bucket from cluster a (the source) to cluster b (the target). One member of each cluster
// runs it, and another takes over after `TAKEOVER_MS` without success.
import { expect, onTestFinished, test, vi } from "vitest";
import {
  LocalSite,
  type SiteSummary,
} from "../../../../../src/node/maintenance/mirror/local-site.ts";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import { TAKEOVER_MS } from "../../../../../src/node/maintenance/mirror/mirror-member.ts";
import { sleep } from "../../../../../src/ports/clock.ts";
import { TwoSites } from "../../../../support/virtual/two-sites.ts";
import { VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import { writeAt } from "./support.ts";

test("an unreachable mirror target is tried by one of four source nodes at first, and by three after the failover delay", async () => {
  const sites = await TwoSites.open({ a: { nodes: 4 }, b: { nodes: 1 } });
  sites.b.node(1).kill();
  await sites.apply("a", { action: "add", direction: "to", peerUrls: sites.urls("b") });
  // Counts the source nodes that have tried to run the mirror.
  const workers = (): number =>
    sites.a.nodes.filter(({ telemetry }) =>
      telemetry.lines.some(({ message }) => message === "a mirror cannot make progress"),
    ).length;
  await sites.time.advance(TAKEOVER_MS / 2);
  expect(workers()).toBe(1);
  await sites.time.advance(2 * TAKEOVER_MS);
  expect(workers()).toBe(3);
});

test("a member without a configuration lease rejects every operator request about mirrors", async () => {
  const cluster = await VirtualCluster.open();
  // Drops all messages to and from n1, so that its lease expires.
  cluster.silence([cluster.node(1)]);
  await cluster.time.advance(10_000);
  const { mirrors } = cluster.node(1);
  const requests = [
    () => mirrors.list(),
    () => mirrors.status(DEFAULT_BUCKET),
    () => mirrors.compare(DEFAULT_BUCKET, undefined),
    () => mirrors.apply(DEFAULT_BUCKET, { action: "pause" }),
    () => mirrors.remove(DEFAULT_BUCKET),
  ];
  for (const request of requests)
    expect((await cluster.errorOf(request())).code).toBe("starting-or-draining");
});

test("a mirror's target cluster counts a record as received only after storing it", async () => {
  const sites = await TwoSites.open({ nodes: 1 });
  // Mirrors the bucket from cluster a to cluster b, and waits for the initial copy.
  await sites.mirror();
  const target = sites.b.node(1);
  // Storing a record begins with a disk read, so this delays it.
  target.disk.pause = (work) =>
    work === "getMany" ? sleep(target.clock, 1_500) : Promise.resolve();
  await writeAt(sites, "a", { k: "1" });
  await sites.until("b", ({ receivedRecords }) => receivedRecords > 0);
  expect(sites.b.valuesOnDisk("k")).toEqual(["1"]);
});

test("an add succeeds if its retry at another member overtakes it", async () => {
  const sites = await TwoSites.open({ a: { nodes: 1 }, b: { nodes: 3 } });
  await sites.apply("a", { action: "add", direction: "to", peerUrls: sites.urls("b") });
  const add = { action: "add", direction: "from", peerUrls: sites.urls("a") } as const;
  const barrier = vi.spyOn(LocalSite.prototype, "barrier");
  onTestFinished(() => barrier.mockRestore());
  // The second barrier precedes the check for keys.
  barrier.mockResolvedValueOnce({} as SiteSummary).mockImplementationOnce(async () => {
    await sites.b.node(2).mirrors.apply(DEFAULT_BUCKET, add);
    return {} as SiteSummary;
  });
  expect((await sites.apply("b", add)).state).toBe("joining");
});
