// A source that was away polls its peer once before it serves writes or strong reads, because the peer may have been
// promoted. Clusters a and b start as source and target.
import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../../../src/core/encoding/bytes.ts";
import type { KvError } from "../../../../../src/core/errors.ts";
import { parseKey } from "../../../../../src/core/ids.ts";
import type { BatchItem } from "../../../../../src/ports/operations.ts";
import { TwoSites } from "../../../../support/virtual/two-sites.ts";
import { valueOf } from "../../../../support/virtual/virtual-cluster.ts";
import { put, transact } from "../../../coordinator/transactions/support.ts";
import { writeAt } from "./support.ts";

const PATIENT = { timeoutMs: 10_000 };

async function openSites(nodes = 1): Promise<TwoSites> {
  const sites = await TwoSites.open({ bucket: { mode: "strong" }, a: { nodes }, b: { nodes: 1 } });
  await sites.mirror();
  sites.network.delayOf = () => 200;
  return sites;
}

test("a source that restarts after a forced promotion diverges before its first write, batch or strong read", async () => {
  const sites = await openSites();
  const node = sites.a.node(1);
  node.kill();
  await sites.apply("b", { action: "promote", force: true });
  await sites.a.run(node.start());
  const content = { value: utf8("old"), contentType: undefined, contentEncoding: undefined };
  const item = {
    kind: "write",
    bucket: DEFAULT_BUCKET,
    key: parseKey(utf8("b")),
    content,
    attempt: 1,
  };
  const batch = node.operations.batch({ items: [item as BatchItem], timeoutMs: undefined });
  const phaseAtRead = node
    .get("k")
    .then(() => node.clusterConfig.mirrors?.get(DEFAULT_BUCKET)?.phase);

  expect((await sites.a.errorOf(node.put("k", "old"))).code).toBe("bucket-read-only");
  expect(await sites.a.run(batch)).toMatchObject([{ error: { code: "bucket-read-only" } }]);
  expect(await sites.a.run(phaseAtRead)).toBe("diverged");
});

test("a source that was frozen during a forced promotion accepts no write when it resumes", async () => {
  const sites = await openSites();
  const node = sites.a.node(1);
  node.clock.pause();
  await sites.apply("b", { action: "promote", force: true });
  await sites.time.advance(6_000);
  node.clock.resume();
  expect((await sites.a.errorOf(node.put("k", "old"))).code).toBe("bucket-read-only");
});

test("a transaction that was queued when its source froze is refused after a forced promotion", async () => {
  const sites = await TwoSites.open({
    bucket: { mode: "strong" },
    a: { nodes: 3, options: { operationsMax: 400 } },
    b: { nodes: 1 },
  });
  await sites.mirror();
  sites.network.delayOf = () => 600;
  const { a, time } = sites;
  const fillsBudget = Array.from({ length: 100 }, (_, at) => put(`k${at}`, "old"));
  const running = transact(a.node(1), fillsBudget, { timeoutMs: 30_000 });
  await time.advance(1);
  const results = Promise.allSettled([
    running,
    transact(a.node(1), [put("queued", "old")], { timeoutMs: 30_000 }),
  ]);
  await time.advance(1);
  for (const node of a.nodes) node.clock.pause();
  await sites.apply("b", { action: "promote", force: true });
  await time.advance(6_000);
  for (const node of a.nodes) node.clock.resume();
  const [, queued] = await a.run(results);
  expect(queued).toMatchObject({ reason: { code: "bucket-read-only" } });
});

test("a coordinator-only node that starts at a replaced source accepts no write", async () => {
  const sites = await openSites();
  sites.network.cut(["a"]);
  await sites.apply("b", { action: "promote", force: true });
  // The member's own poll is now waiting for its timeout.
  await sites.time.advance(700);
  sites.network.heal();
  const coordinator = await sites.a.coordinator();
  expect((await sites.a.errorOf(coordinator.put("k", "old", PATIENT))).code).toBe(
    "bucket-read-only",
  );
});

test("a source whose members were partitioned from each other accepts no write when they reconnect", async () => {
  const sites = await openSites(3);
  const { a, time } = sites;
  for (const node of a.nodes) a.cut([node], a.nodes);
  await sites.apply("b", { action: "promote", force: true });
  await time.advance(10_000);
  sites.network.delayOf = () => 600;
  for (const node of a.nodes) a.heal([node], a.nodes);
  await time.runUntil(() => a.node(1).mirrors.latest()[0]?.writable === true);
  expect((await a.errorOf(a.node(1).put("k", "old", PATIENT))).code).toBe("bucket-read-only");
});

test("writes that are waiting for the configuration lease when it is regained are not accepted either", async () => {
  const sites = await openSites(3);
  const { a, time } = sites;
  const node = a.node(1);
  a.silence(a.nodes);
  await sites.apply("b", { action: "promote", force: true });
  await time.advance(9_000);
  sites.network.delayOf = () => 600;
  a.unsilence(a.nodes);
  const writes: Promise<unknown>[] = [];
  await time.runUntil(() => {
    if (node.mirrors.latest()[0]?.writable === true) return true;
    writes.push(
      node.put(`k${writes.length}`, "old", PATIENT).catch((error: KvError) => error.code),
    );
    return false;
  });
  const codes = (await a.run(Promise.all(writes))).filter(
    (code) => code !== "starting-or-draining",
  );
  expect(new Set(codes)).toEqual(new Set(["bucket-read-only"]));
});

test("a black-holed peer with 16 URLs delays a restarted member's readiness by 3 s, and no request after it", async () => {
  const sites = await openSites(3);
  const { a, time } = sites;
  const peerUrls = Array.from({ length: 16 }, (_, at) => `http://n${at}.b.invalid`);
  await sites.apply("a", { action: "set", peerUrls });
  await writeAt(sites, "a", { k: "1" });
  sites.network.cut();
  const node = a.node(2);
  await a.run(node.stop());
  await a.run(node.start());
  const startedAt = time.now();
  await a.run(node.node?.startupChecked() ?? Promise.resolve());
  await a.run(node.sourcesChecked());
  expect(time.now() - startedAt).toBeLessThan(3_500);
  expect(valueOf(await a.run(node.get("k", { timeoutMs: 100 })))).toBe("1");
  await a.run(node.put("k", "2", { timeoutMs: 100 }));
});

test("a clock step while the peer is unreachable fails no write", async () => {
  const sites = await openSites();
  sites.network.cut();
  sites.a.node(1).wallOffsetMs += 60_000;
  await expect(writeAt(sites, "a", { k: "1" })).resolves.toBeUndefined();
});

test("lww reads do not wait for the poll, and a write that cannot wait is not applied", async () => {
  const sites = await TwoSites.open({ nodes: 1 });
  await sites.mirror();
  sites.network.cut();
  const node = sites.a.node(1);
  node.kill();
  await sites.a.run(node.start());
  await sites.a.run(node.get("k", { timeoutMs: 100 }));
  expect(await sites.a.errorOf(node.put("k", "1", { timeoutMs: 100 }))).toMatchObject({
    code: "starting-or-draining",
    data: { outcome: "not-applied" },
  });
  await sites.a.run(node.put("k", "1", PATIENT));
});
