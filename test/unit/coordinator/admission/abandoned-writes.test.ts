import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseKey } from "../../../../src/core/ids.ts";
import type { BatchItem } from "../../../../src/ports/operations.ts";
import { put } from "../batching/support.ts";
import { MODES, open } from "../retries/attempts-cluster.ts";

/** The close is read only if the node waits for it. */
function closingArrival() {
  const arrival = {
    receivedAt: 0,
    showsDelay: false,
    isAbandoned: false,
    awaitClose: async (): Promise<void> => {
      await Promise.resolve();
      arrival.isAbandoned = true;
    },
  };
  return arrival;
}

test.each(MODES)("in a %s bucket, a write whose client has given up is dropped", async (mode) => {
  const t = await open(mode);
  const errorOf = (attempt: number) =>
    t.cluster.errorOf(t.n2.put(t.key, "old", { arrival: closingArrival(), attempt }));
  expect(await errorOf(1)).toMatchObject({ code: "write-unavailable", outcome: "not-applied" });
  expect((await errorOf(2)).outcome).toBe("unknown");
  expect(await t.values()).toEqual([]);
});

test("a batch's second write of a key is dropped if its client has given up during the first", async () => {
  const t = await open("lww");
  const closing = closingArrival();
  const items = [put(t.key, "first"), { ...put(t.key, "second"), arrival: closing }];
  await t.cluster.run(t.n2.operations.batch({ items, timeoutMs: undefined }));
  expect(await t.values()).toEqual(["first"]);
});

test.each(["single", "grouped"])(
  "a %s forward that arrives after its deadline, on an open connection, never starts",
  async (kind) => {
    const t = await open("strong");
    const { cluster, key, n1, n2 } = t;
    const timeoutMs = 100;
    await cluster.run(n1.put(key, "old"));
    const held = kind === "single" ? "forward" : "forward-many";
    const deliver = t.hold((request) => request.kind === held);
    if (kind === "single") await cluster.errorOf(n2.delete(key, { timeoutMs }));
    else await cluster.run(n2.operations.batch({ items: [key, "other"].map(deleteOf), timeoutMs }));
    await cluster.run(n1.put(key, "new"));
    deliver();
    expect(await t.values()).toEqual(["new"]);
  },
);

function deleteOf(key: string): BatchItem {
  const unset = { content: undefined, w: undefined, durability: undefined, ttlSeconds: undefined };
  const address = { bucket: DEFAULT_BUCKET, key: parseKey(utf8(key)) };
  return { kind: "write", ...address, ...unset, writeId: undefined, attempt: 1 };
}
