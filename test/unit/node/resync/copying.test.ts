// A wiped node resyncs by scanning its peers (the sources). A scan's `hint` lets a source reply with a
// digest instead of a page that the node already has.

import { expect, test } from "vitest";
import { decodeRequest } from "../../../../src/core/messages/request.ts";
import { FEATURES } from "../../../../src/core/releases/features.ts";
import { MemoryDisk } from "../../../../src/simulation/adapters/memory-storage.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

const OPTIONS = { requestTimeoutMaxMs: 1_000, requestTimeoutMs: 500 };

async function wipeN1AndStartResync(cluster: VirtualCluster): Promise<void> {
  const node = cluster.node(1);
  await cluster.time.advance(1_000);
  node.kill();
  node.disk = new MemoryDisk();
  await cluster.run(node.start());
  await cluster.time.runUntil(() => node.resync?.progress !== undefined);
}

test("a resyncing node requests only full pages from a peer that does not support page digests", async () => {
  const cluster = await VirtualCluster.open({ options: OPTIONS });
  cluster.node(3).handshakeOverrides = {
    features: Object.keys(FEATURES).filter((name) => name !== "scan-digests"),
  };
  const scans = new Set<string>();
  // A delivery policy returns the delay of a message as `[ms]`, or `[]` to drop it.
  cluster.deliveryPolicy = (message) => {
    const request = message.leg === "request" ? decodeRequest(message.request).request : undefined;
    if (request?.kind === "scan")
      scans.add(`${message.to} ${request.scan.hint === undefined ? "plain" : "hinted"}`);
    return [1];
  };
  await wipeN1AndStartResync(cluster);
  await cluster.time.runUntil(() => cluster.node(1).isInSync);
  expect([...scans].toSorted()).toEqual(["n2 hinted", "n3 plain"]);
});

test("a resync obeys changes to the transfer rate limit, and slows down while its sources serve reads", async () => {
  const cluster = await VirtualCluster.open({ options: OPTIONS });
  const [n1, n2] = [cluster.node(1), cluster.node(2)];
  const setTransferLimit = (bytesPerSecond: number | null) =>
    cluster.run(n2.change({ kind: "transfer-limit", bytesPerSecond }));
  for (let i = 0; i < 100; i++) await cluster.run(n2.put(`key-${i}`, "v".repeat(1_000)));
  await setTransferLimit(4_096);
  await wipeN1AndStartResync(cluster);
  await cluster.time.advance(5_000);
  // `yielding` means that the resync is slowing down in favour of client requests.
  expect(n1.resync?.progress).toMatchObject({ limitBytesPerSecond: 4_096, yielding: false });
  for (let i = 0; i < 800; i++) await cluster.run(n2.get("key-0"));
  expect(n1.resync?.progress?.yielding).toBe(true);
  await setTransferLimit(null);
  await cluster.time.runUntil(() => n1.isInSync, { withinMs: 5_000 });
});
