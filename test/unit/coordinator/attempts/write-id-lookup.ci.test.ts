// Which id a write with an Idempotency-Key takes around the upgrade from 0.9.0. N=3 and R=W=2 throughout.
import { expect, test } from "vitest";
import {
  CANONICAL_ID_PREFIX,
  DERIVED_ID_PREFIX,
} from "../../../../src/core/attempts/derived-id.ts";
import { parseWriteId, type WriteId } from "../../../../src/core/ids.ts";
import { FORMAT_RELEASE } from "../../../../src/core/releases/features.ts";
import { etagOf } from "../../../../src/core/version/etag.ts";
import type { WriteIdLookup } from "../../../../src/ports/operations.ts";
import { MemoryDisk } from "../../../../src/simulation/adapters/memory-storage.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";
import { at } from "../transactions/support.ts";
import { MODES, open } from "./attempts-cluster.ts";

const verbatimId = parseWriteId(`${DERIVED_ID_PREFIX}1`);
const canonicalId = parseWriteId(`${CANONICAL_ID_PREFIX}1`);

function lookUp(
  node: VirtualNode,
  key: string,
  more: Partial<WriteIdLookup> = {},
): Promise<WriteId | undefined> {
  const write = { ...at(key), attempt: 1, timeoutMs: undefined };
  return node.operations.requiredWriteId({
    ...write,
    verbatimId,
    canonicalId,
    releases: [],
    ...more,
  });
}

test.each(MODES)(
  "in a %s bucket, a verbatim id is needed only if it was used, and looking it up writes nothing",
  async (mode) => {
    const t = await open(mode);
    const { cluster, key, n1, n2 } = t;
    const required = () => cluster.run(lookUp(n1, key));
    await cluster.run(n2.put(key, "before"));
    expect(await cluster.run(lookUp(n2, key))).toBeUndefined();
    expect([await required(), await t.values()]).toEqual([undefined, ["before"]]);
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
    n3.disk = new MemoryDisk();
    await cluster.run(n3.start());
    await cluster.untilInSync();
    await cluster.time.advance(3_000);
    await t.isolate(n2);
    expect(await cluster.run(lookUp(n1, key))).toBeUndefined();
    const retry = (more = {}) => lookUp(n1, key, { attempt: 2, ...more });
    expect((await cluster.errorOf(retry())).outcome).toBe("unknown");
    // Only a strong bucket has If-Match, with which a write needs no history.
    const conditional = retry({ condition: { ifMatch: [etagOf(version)] } }).catch(() => "failed");
    expect(await cluster.run(conditional)).toBe(mode === "strong" ? undefined : "failed");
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

test("a cluster that was never finalised keeps verbatim ids unless it is new", async () => {
  const cluster = VirtualCluster.stopped();
  const [n1, n2] = [cluster.node(1), cluster.node(2)];
  n1.handshakeOverrides = { release: "0.9.0" };
  await cluster.run(Promise.all(cluster.nodes.map((node) => node.start())));
  await cluster.untilConnected();
  await cluster.untilInSync();
  expect(n2.clusterConfig.finalisation).toBeUndefined();
  const beside = (release: string | undefined, since: number | undefined) =>
    cluster.run(
      lookUp(n2, "k", { releases: [{ id: n1.id, release, since, identity: undefined }] }),
    );
  expect(await beside("0.9.0", 0)).toBe(verbatimId);
  expect(await beside(FORMAT_RELEASE, 1)).toBe(verbatimId);
  expect(await beside(FORMAT_RELEASE, 0)).toBeUndefined();
  expect(await beside(undefined, undefined)).toBeUndefined();
});

test("a new cluster is not finalised as an upgrade, so it looks no ids up", async () => {
  const { n1 } = await open("lww");
  expect(n1.clusterConfig.finalisation).not.toHaveProperty("upgradedAtMs");
});
