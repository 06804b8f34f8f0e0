// A member returns on an old disk with an unacknowledged write that no other replica has seen. The other site's
// inbound fence has passed that write by then. It must take effect at both sites, or at neither.

import { describe, expect, test } from "vitest";
import { mirroredRegister } from "../../../../../src/coordinator/sequencer/strong/mirrored-register.ts";
import type { Prepared } from "../../../../../src/coordinator/sequencer/strong/prepared.ts";
import { DEFAULT_BUCKET, type Mode } from "../../../../../src/core/buckets/bucket.ts";
import { latin1Text, utf8Text } from "../../../../../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../../../../../src/core/hlc.ts";
import { decodeSiteRequest } from "../../../../../src/core/messages/mirror.ts";
import type { InboundFence } from "../../../../../src/core/mirror/mirror.ts";
import type { StrongRecord } from "../../../../../src/core/version/strong/strong-record.ts";
import type { SiteName } from "../../../../support/virtual/site-network.ts";
import { TwoSites } from "../../../../support/virtual/two-sites.ts";
import { valueOf, VirtualCluster } from "../../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../../../../support/virtual/virtual-node.ts";
import { differingKeys, MODES } from "./support.ts";

const FAST_GC = {
  forgetAfterMs: 4_000,
  requestTimeoutMaxMs: 2_000,
  antiEntropyKeysPerSecond: 1_000_000,
  antiEntropyEveryMs: 2_000,
  clockOffsetMaxMs: 500,
};
const COLLECTION_MS = 15_000;

interface LateWrite {
  readonly mode: Mode;
  readonly twoWay: boolean;
  /** undefined: the key is absent. */
  readonly before: string | undefined;
  /** undefined: a delete. */
  readonly late: string | undefined;
}

async function returnOldDisk({ mode, twoWay, before, late }: LateWrite): Promise<TwoSites> {
  const sites = await TwoSites.open({
    bucket: { mode, ...(mode === "siblings" && { blindWrites: "sibling" }) },
    options: FAST_GC,
    b: { nodes: 1 },
  });
  const { a, b, time } = sites;
  const [n1, n2, key] = [a.node(1), a.node(2), storageKeyOf("k")];
  await sites.mirror({ twoWay });
  // A two-way site reports its uncapped watermark only once its first fence is settled.
  await time.advance(COLLECTION_MS);
  if (before !== undefined) await a.run(n2.put("k", before));
  await sites.caughtUp("b");
  sites.network.cut();
  await time.advance(1_000);

  const stored = a.nodes.map(({ disk }) => disk.get(key));
  const { context } = await a.run(n2.get("k"));
  await a.run(late === undefined ? n1.delete("k", { context }) : n1.put("k", late, { context }));
  await time.advance(100);
  const lateAt = timestampOfMs(n1.clock.wallMs());
  const oldDisk = n1.disk.copy();
  for (const [at, node] of a.nodes.entries()) {
    node.kill();
    node.disk.overwrite(key, stored[at]);
  }
  for (const node of a.nodes) await a.run(node.start());
  await a.untilConnected();
  await a.untilInSync();
  await a.run(n2.sourcesChecked());
  await a.run(n2.put("other", "v"));
  // Only b pulls, which holds back the bucket's watermark at a two-way site a.
  sites.network.heal();
  sites.network.cut(["a"]);
  const inbound = (): InboundFence | undefined =>
    b.node(1).clusterConfig.mirrors?.get(DEFAULT_BUCKET)?.inbound;
  await sites.until("b", () => (inbound()?.settled ?? 0) > lateAt);

  n1.kill();
  n1.disk = oldDisk;
  await a.run(n1.start());
  await a.untilConnected();
  await time.advance(500);
  expect(n1.resync).toBeDefined();
  await a.untilInSync();
  sites.network.heal();
  await time.advance(COLLECTION_MS);
  return sites;
}

async function valuesAt(sites: TwoSites, site: SiteName): Promise<string> {
  const read = await sites[site].run(sites[site].node(1).get("k"));
  if (read.siblings.length < 2) return valueOf(read) ?? "";
  const values = read.siblings.flatMap(({ content }) => (content && utf8Text(content.value)) ?? []);
  return values.toSorted().join();
}

describe.each([
  { mode: "siblings", twoWay: true },
  { mode: "siblings", twoWay: false },
  { mode: "lww", twoWay: true },
  { mode: "lww", twoWay: false },
  { mode: "strong", twoWay: false },
] as const)("a $mode mirror (two-way: $twoWay)", (mirror) => {
  test.each([
    { what: "overwrite", before: "old", late: "late" },
    { what: "first write", before: undefined, late: "late" },
    { what: "delete", before: "old", late: undefined },
  ])("converges after an old disk returns with an unacknowledged $what", async (write) => {
    const sites = await returnOldDisk({ ...mirror, ...write });
    const values = await valuesAt(sites, "a");
    expect([write.before ?? "", write.late ?? ""]).toContain(values);
    expect(await valuesAt(sites, "b")).toBe(values);
    expect(await differingKeys(sites, "b")).toEqual([]);
  });
});

test("the peer of a siblings mirror gets no discard without the value that caused it", async () => {
  const sites = await returnOldDisk({
    mode: "siblings",
    twoWay: true,
    before: "old",
    late: "late",
  });
  await sites.a.run(sites.a.node(2).put("k", "concurrent"));
  await sites.caughtUp("b");
  expect(await valuesAt(sites, "b")).toBe("concurrent,late");
});

test.each(MODES)(
  "a page that arrives after its value was deleted and collected does not count as a late write (%s)",
  async (mode) => {
    const bucket = { mode, deletesKeptSeconds: 3_600 };
    const sites = await TwoSites.open({ nodes: 1, bucket, options: FAST_GC });
    const [a, b] = [sites.a.node(1), sites.b.node(1)];
    await sites.mirror();
    let stale: Uint8Array | undefined;
    const serve = a.mirrors.serve.bind(a.mirrors);
    sites.network.delayOf = ({ bytes }) => {
      if (latin1Text(bytes).includes("doomed")) stale = bytes;
      return 10;
    };
    await sites.a.run(a.put("k", "doomed"));
    await sites.caughtUp("b");
    await sites.a.run(a.delete("k"));
    await sites.caughtUp("b");
    for (const node of [a, b]) node.wallOffsetMs += 3_600_000;
    await sites.until("b", () => b.disk.get(storageKeyOf("k")) === undefined);

    // The old page stands for the response to a worker that has waited since then.
    const pages = stale === undefined ? [] : [stale];
    expect(pages).toHaveLength(1);
    a.mirrors.serve = async (name, request) =>
      (decodeSiteRequest(request).kind === "changes" ? pages.pop() : undefined) ??
      serve(name, request);
    // The peer would soon send the tombstone again, so every moment counts.
    for (let step = 0; step < 400; step++) {
      await sites.time.advance(5);
      expect(latin1Text(b.disk.get(storageKeyOf("k")) ?? new Uint8Array())).not.toContain("doomed");
    }
    expect(pages).toEqual([]);
  },
);

test.each([
  { older: "value", isStored: true },
  { older: "tombstone", isStored: false },
])(
  "a strong value below the fence over an older $older: stored is $isStored",
  async ({ older, isStored }) => {
    const cluster = await VirtualCluster.open({ nodes: 1, bucket: { mode: "strong" } });
    const node = cluster.node(1);
    await cluster.run(node.put("k", "first"));
    if (older === "tombstone") await cluster.run(node.delete("k"));
    const prepared = { registerValue: node.register("k")?.registerValue } as Prepared;
    await cluster.run(node.put("k", "second"));
    const received = node.register("k") as StrongRecord;
    const batch = mirroredRegister(received, () => received.timestamp);
    expect(!batch.changesNothing(prepared, undefined)).toBe(isStored);
  },
);
