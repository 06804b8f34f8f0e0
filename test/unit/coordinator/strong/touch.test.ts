// A touch changes a key's TTL without rewriting its value, like EXPIRE in Redis.

import { describe, expect, test } from "vitest";
import { decodeRequest } from "../../../../src/core/messages/request.ts";
import { etagOf } from "../../../../src/core/version/etag.ts";
import type { WriteRequest, WriteResult } from "../../../../src/ports/operations.ts";
import {
  LATENCY_MS,
  valueOf,
  VirtualCluster,
  writeIdOf,
} from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

function open(ttlSeconds?: number): Promise<VirtualCluster> {
  return VirtualCluster.open({ bucket: { mode: "strong", ttlSeconds } });
}

function touch(
  node: VirtualNode,
  key: string,
  request: Partial<WriteRequest>,
): Promise<WriteResult> {
  // The `delete` helper sends a write without a value, which `update` turns into a touch.
  return node.delete(key, { update: { kind: "touch" }, ...request });
}

describe("a touch (TTL update)", () => {
  test("keeps the value, changes the ETag and sets the new TTL, or removes the TTL if none is given", async () => {
    // The bucket's default TTL is 2 s.
    const cluster = await open(2);
    const [n1, n2] = [cluster.node(1), cluster.node(2)];
    const written = await cluster.run(n1.put("k", "a"));
    await cluster.time.advance(1_500);
    const touched = await cluster.run(touch(n2, "k", { ttlSeconds: 10 }));
    await cluster.time.advance(9_000);
    const { version } = await cluster.run(n1.get("k"));
    expect([valueOf({ version }), version?.expiresAt]).toEqual(["a", touched.expiresAt]);
    expect(etagOf(touched.version)).not.toBe(etagOf(written.version));
    expect((await cluster.run(touch(n2, "k", {}))).expiresAt).toBeUndefined();
    await cluster.time.advance(11_000);
    expect(valueOf(await cluster.run(n1.get("k")))).toBe("a");
  });

  test("fails with key-not-found on a missing, deleted or expired key, and checks If-Match", async () => {
    const cluster = await open();
    const node = cluster.node(1);
    const { version } = await cluster.run(node.put("deleted", "a"));
    await cluster.run(node.delete("deleted"));
    await cluster.run(node.put("expired", "a", { ttlSeconds: 0.1 }));
    await cluster.run(node.put("other", "a"));
    await cluster.time.advance(200);
    for (const key of ["missing", "deleted", "expired"]) {
      const error = await cluster.errorOf(touch(node, key, { ttlSeconds: 9 }));
      expect([error.code, error.outcome]).toEqual(["key-not-found", "not-applied"]);
      expect(valueOf(await cluster.run(node.get(key)))).toBeUndefined();
    }
    const condition = { ifMatch: [etagOf(version)] };
    for (const key of ["deleted", "other"]) {
      expect((await cluster.errorOf(touch(node, key, { condition }))).code).toBe("condition-unmet");
    }
  });

  describe.each([
    ["replaced", (node: VirtualNode) => node.put("k", "new"), "new"],
    ["deleted", (node: VirtualNode) => node.delete("k"), undefined],
  ])("does not restore a value that was concurrently %s", (_, change, expected) => {
    test.each(["forward", "accept"])("when its %s requests are delayed", async (delayed) => {
      const cluster = await open();
      const [proposer, other] = cluster
        .preferenceList("k")
        .map((id) => cluster.node(Number(id.slice(1))));
      if (proposer === undefined || other === undefined) throw new Error("expected two replicas");
      await cluster.run(proposer.put("k", "old"));
      // A delivery policy returns [delay in ms] for each message, or [] to drop it.
      cluster.deliveryPolicy = ({ leg, payload }) =>
        leg === "request" && decodeRequest(payload).request.kind === delayed ? [300] : [LATENCY_MS];
      const delayedTouch = touch(other, "k", { ttlSeconds: 60 }).catch(() => undefined);
      await cluster.time.advance(10);
      cluster.deliveryPolicy = () => [LATENCY_MS];
      // The change would queue behind the touch at the proposer, so make `other` propose it instead.
      if (delayed === "accept") cluster.cut([other], [proposer]);
      await cluster.time.advance(10);
      await cluster.run(change(delayed === "accept" ? other : proposer));
      cluster.heal([other], [proposer]);
      await cluster.run(delayedTouch);
      await cluster.time.advance(1_000);
      for (const node of cluster.nodes)
        expect(valueOf(await cluster.run(node.get("k")))).toBe(expected);
    });
  });

  test("is idempotent, and a delete cannot reuse its write id", async () => {
    const cluster = await open();
    const [node, writeId] = [cluster.node(1), writeIdOf("once")];
    await cluster.run(node.put("k", "a"));
    const first = await cluster.run(touch(node, "k", { writeId }));
    const again = await cluster.run(touch(cluster.node(2), "k", { writeId, attempt: 2 }));
    expect(again.version).toEqual(first.version);
    expect((await cluster.errorOf(node.delete("k", { writeId }))).code).toBe("write-id-reused");
  });

  test.each(["lww", "siblings"] as const)(
    "is refused in mode %s, and deletes nothing",
    async (mode) => {
      const cluster = await VirtualCluster.open({ bucket: { mode } });
      await cluster.run(cluster.node(1).put("k", "a"));
      const error = await cluster.errorOf(touch(cluster.node(1), "k", { ttlSeconds: 9 }));
      expect([error.code, error.message]).toEqual([
        "bucket-mode-unfit",
        expect.stringContaining("--mode strong"),
      ]);
      expect(valueOf(await cluster.run(cluster.node(1).get("k")))).toBe("a");
    },
  );
});

test("a delete in a strong bucket reports whether it removed a value, but its retry omits that field", async () => {
  const cluster = await open();
  const writeId = writeIdOf("once");
  const removed = async (number: number, request: Partial<WriteRequest> = {}) =>
    (await cluster.run(cluster.node(number).delete("k", request))).removed;
  expect(await removed(1)).toBe(false);
  await cluster.run(cluster.node(1).put("k", "a"));
  expect(await removed(2, { writeId })).toBe(true);
  expect(await removed(2, { writeId, attempt: 2 })).toBeUndefined();
  expect(await removed(3)).toBe(false);
  await cluster.run(cluster.node(1).put("k", "a", { ttlSeconds: 0.05 }));
  await cluster.time.advance(100);
  expect(await removed(1)).toBe(false);
});

test.each(["lww", "siblings", "strong"] as const)(
  "a value with a TTL of 0.25 s expires on time, whichever node wrote it (%s)",
  async (mode) => {
    const cluster = await VirtualCluster.open({ nodes: 4, bucket: { mode } });
    for (const node of cluster.nodes) {
      await cluster.run(node.put("k", node.id, { ttlSeconds: 0.25 }));
      await cluster.time.advance(200);
      expect(await cluster.run(node.get("k"))).toMatchObject({
        expired: false,
        version: { content: expect.anything() },
      });
      await cluster.time.advance(60);
      const found = await cluster.run(node.get("k"));
      expect(found.expired || valueOf(found) === undefined).toBe(true);
    }
  },
);
