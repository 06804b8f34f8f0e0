// `checkPut` validates a request before its value has arrived, so that the HTTP server need not read
// the body of a request that will fail.

import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey } from "../../../src/core/ids.ts";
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

test("checkPut returns the size limit and timeout for reading the request body, and write then stores the value", async () => {
  const cluster = await VirtualCluster.open();
  const { operations } = cluster.node(1);
  // `refused` is the outcome to report on a rejection: unknown, because REQUEST is a retry.
  const limits = { bytesMax: 1024 * 1024, timeoutMs: 500, refused: "unknown" };
  expect(operations.checkPut(REQUEST)).toEqual(limits);
  await cluster.run(operations.write({ ...REQUEST, content: CONTENT }));
  expect(valueOf(await cluster.run(cluster.node(2).get("k")))).toBe("v");
});

test.each([
  ["the bucket does not exist", { bucket: BUCKET }, "bucket-not-found"],
  ["the bucket does not support conditions", { condition: {} }, "conditional-needs-strong"],
])("checkPut fails if %s", async (_, overrides, code) => {
  const cluster = await VirtualCluster.open();
  const check = async () => cluster.node(1).operations.checkPut({ ...REQUEST, ...overrides });
  expect((await failureOf(cluster.run(check()))).code).toContain(code);
});

test("a put fails if the bucket is removed while the value is being received", async () => {
  const cluster = await VirtualCluster.open();
  const node = cluster.node(1);
  await cluster.run(node.change({ kind: "put", name: BUCKET, properties: {}, expect: "absent" }));
  const request = { ...REQUEST, bucket: BUCKET };
  await cluster.run(Promise.resolve(node.operations.checkPut(request)));
  await cluster.run(node.change({ kind: "remove", name: BUCKET }));
  const written = node.operations.write({ ...request, content: CONTENT, timeoutMs: undefined });
  expect((await failureOf(cluster.run(written))).code).toBe("bucket-not-found");
});
