// `put` validates a request before it calls back for the value, so that the HTTP server need not read
// the body of a request that will fail.

import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey } from "../../../src/core/ids.ts";
import type { Received, ValueLimits } from "../../../src/ports/operations.ts";
import { failureOf, valueOf, VirtualCluster } from "../../support/virtual/virtual-cluster.ts";

const BUCKET = parseBucketName("late");
const CONTENT = { value: utf8("v"), contentType: undefined, contentEncoding: undefined };
const REQUEST = {
  bucket: DEFAULT_BUCKET,
  key: parseKey(utf8("k")),
  w: undefined,
  timeoutMs: 500,
  durability: undefined,
  ttlSeconds: undefined,
  writeId: undefined,
  attempt: 2,
};

function neverReceive(): Promise<Received> {
  throw new Error("the value should not have been requested");
}

test("put passes the size limit and timeout to the callback that reads the request body, then stores the value", async () => {
  const cluster = await VirtualCluster.open();
  const seen: ValueLimits[] = [];
  const receive = async (limits: ValueLimits): Promise<Received> => {
    seen.push(limits);
    return { content: CONTENT, timeoutMs: limits.timeoutMs };
  };
  await cluster.run(cluster.node(1).operations.put(REQUEST, receive));
  // `refused` is the outcome to report on a rejection: unknown, because REQUEST is a retry.
  expect(seen).toEqual([{ bytesMax: 1024 * 1024, timeoutMs: 500, refused: "unknown" }]);
  expect(valueOf(await cluster.run(cluster.node(2).get("k")))).toBe("v");
});

test.each([
  ["the bucket does not exist", { bucket: BUCKET }, "bucket-not-found"],
  ["the bucket does not support conditions", { condition: {} }, "conditional-needs-strong"],
])("put fails without reading the request body if %s", async (_, overrides, code) => {
  const cluster = await VirtualCluster.open();
  const written = cluster.node(1).operations.put({ ...REQUEST, ...overrides }, neverReceive);
  expect((await failureOf(cluster.run(written))).code).toContain(code);
});

test("put fails if the bucket is removed while the value is being received", async () => {
  const cluster = await VirtualCluster.open();
  const node = cluster.node(1);
  await cluster.run(node.change({ kind: "put", name: BUCKET, properties: {}, expect: "absent" }));
  const receive = async (): Promise<Received> => {
    await node.change({ kind: "remove", name: BUCKET });
    return { content: CONTENT, timeoutMs: undefined };
  };
  const written = node.operations.put({ ...REQUEST, bucket: BUCKET }, receive);
  expect((await failureOf(cluster.run(written))).code).toBe("bucket-not-found");
});
