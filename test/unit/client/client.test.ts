// `FakeNode.open(a, b)` handles one request with each handler in turn, and repeats the last.
// `problem(code)` is an error response.
// `storesValues()` simulates a store. Its responses have the ETag "e1" and a quorum of 2 with 3
// acks.
import { describe, expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { FakeNode, WRITTEN, found, storesValues, problem } from "../../support/fakes/fake-node.ts";
import { textOf } from "../../support/reading.ts";
import { errorOf } from "./support.ts";

describe("requests", () => {
  test("a key of any bytes travels as base64url, so '..' and '/' reach the node unchanged", async () => {
    await using node = await FakeNode.open(storesValues());
    const client = new KvClient({ endpoints: [node.url] });
    const keys = ["..", "a/b c", "ü", new Uint8Array([0, 255])];
    for (const key of keys) await client.put(key, `value of ${String(key)}`);
    for (const key of keys) {
      const read = await client.get(key);
      expect(textOf(read)).toBe(`value of ${String(key)}`);
    }
    // "Li4" is ".." in base64url.
    expect(node.requests[0]?.path).toBe("/v1/kv64/default/Li4");
    await client.close();
  });

  test("r, w, durability, TTL and bucket are sent in the URL, and content headers round-trip", async () => {
    await using node = await FakeNode.open(storesValues());
    const client = new KvClient({ endpoints: [node.url] });
    await client.put("k", "v", {
      bucket: "b.1",
      w: "all",
      durability: "async",
      contentType: "text/plain",
      contentEncoding: "gzip",
      ttlSeconds: 60,
    });
    const read = await client.get("k", { bucket: "b.1", r: 1 });
    await client.delete("k", { bucket: "b.1", w: 2 });
    const [put, get, del] = node.requests;
    // "aw" is the key "k" in base64url.
    expect(put?.path).toBe("/v1/kv64/b.1/aw");
    expect(put?.query.get("w")).toBe("all");
    expect(put?.query.get("durability")).toBe("async");
    expect(put?.query.get("ttl")).toBe("60");
    expect(get?.query.get("r")).toBe("1");
    expect(del?.query.get("w")).toBe("2");
    expect(read).toMatchObject({
      contentType: "text/plain",
      contentEncoding: "gzip",
      etag: '"e1"',
      quorum: { needed: 2, acked: 3, epoch: 1 },
    });
    await client.close();
  });

  test("lastModified is ISO 8601, or undefined if the header is not a date", async () => {
    const withTime = (time: string) => () => found("v", { "last-modified": time });
    await using node = await FakeNode.open(
      withTime("Tue, 14 Nov 2023 22:13:20 GMT"),
      withTime("yesterday"),
    );
    await using client = new KvClient({ endpoints: [node.url] });
    expect(await client.get("k")).toMatchObject({ lastModified: "2023-11-14T22:13:20.000Z" });
    expect(await client.get("k")).toMatchObject({ lastModified: undefined });
  });

  test("an empty value is distinguished from an absent key", async () => {
    await using node = await FakeNode.open(storesValues());
    const client = new KvClient({ endpoints: [node.url] });
    await client.put("empty", "");
    expect(textOf(await client.get("empty"))).toBe("");
    expect(await client.get("absent")).toMatchObject({ kind: "absent", deleted: false });
    await client.close();
  });

  test("the timeout sent to the node is shorter than the client's, and at most 30 s", async () => {
    await using node = await FakeNode.open(() => WRITTEN);
    const client = new KvClient({ endpoints: [node.url] });
    await client.put("k", "v", { timeoutMs: 300 });
    await client.put("k", "v", { timeoutMs: 200_000 });
    // The client keeps 10% of the 300 ms for the response to arrive.
    expect(Number(node.requests[0]?.query.get("timeout"))).toBeLessThanOrEqual(270);
    expect(Number(node.requests[0]?.query.get("timeout"))).toBeGreaterThan(200);
    expect(node.requests[1]?.query.get("timeout")).toBe("30000");
    await client.close();
  });

  test("an invalid key, value, bucket name or write id is rejected before anything is sent", async () => {
    await using node = await FakeNode.open(() => WRITTEN);
    const client = new KvClient({ endpoints: [node.url] });
    expect((await errorOf(client.get(""))).code).toBe("key-invalid");
    expect((await errorOf(client.get("k".repeat(1025)))).code).toBe("key-invalid");
    expect((await errorOf(client.get("\ud800"))).code).toBe("key-invalid");
    expect((await errorOf(client.put("k", "\ud800x"))).code).toBe("request-invalid");
    const tooLarge = new Uint8Array(1024 * 1024 + 1);
    expect((await errorOf(client.put("k", tooLarge))).code).toBe("value-too-large");
    expect((await errorOf(client.get("k", { bucket: "No" }))).code).toBe("bucket-name-invalid");
    expect((await errorOf(client.put("k", "v", { writeId: "a b" }))).code).toBe("header-invalid");
    expect(node.requests).toHaveLength(0);
    await client.close();
  });

  test.for(["ftp://h:1", "http://h:1/path", "http://h:1?x", ""])(
    "'%s' is rejected as an endpoint",
    (endpoint) => {
      expect(() => new KvClient({ endpoints: [endpoint] })).toThrow("is not an endpoint");
    },
  );
});

describe("unexpected responses", () => {
  test("an HTML 404 page is an error, not an absent key", async () => {
    await using node = await FakeNode.open(() => ({
      status: 404,
      headers: { "content-type": "text/html" },
      body: "<h1>Not\n found</h1>",
    }));
    const client = new KvClient({ endpoints: [node.url] });
    const error = await errorOf(client.get("k"));
    expect(error.code).toBe("answer-invalid");
    expect(error.message).toBe(
      "get of a key in bucket 'default': status 404, text/html: <h1>Not found</h1>",
    );
    expect(node.requests).toHaveLength(1);
    await client.close();
  });

  test("a JSON 404 without the problem+json content type is an error, not an absent key", async () => {
    await using node = await FakeNode.open(() => ({
      ...problem("key-not-found"),
      headers: { "content-type": "application/json" },
    }));
    const client = new KvClient({ endpoints: [node.url] });
    expect((await errorOf(client.get("k"))).code).toBe("answer-invalid");
    await client.close();
  });

  test("a 200 or 204 without the KV-Quorum header is rejected as answer-invalid", async () => {
    await using node = await FakeNode.open(({ method }) =>
      method === "GET" ? { status: 200, body: "Welcome to nginx" } : { status: 204 },
    );
    const client = new KvClient({ endpoints: [node.url] });
    expect((await errorOf(client.get("k"))).code).toBe("answer-invalid");
    const error = await errorOf(client.put("k", "v"));
    expect(error).toMatchObject({ code: "answer-invalid", outcome: "unknown" });
    await client.close();
  });

  test("a write is retried with the same write id after a proxy's 502 page", async () => {
    await using node = await FakeNode.open(
      () => ({ status: 502, headers: { "content-type": "text/html" }, body: "<h1>502</h1>" }),
      () => WRITTEN,
    );
    const client = new KvClient({ endpoints: [node.url] });
    expect((await client.put("k", "v")).attempts).toBe(2);
    expect(node.requests[1]?.headers["kv-attempt"]).toBe("2");
    const [first, second] = node.requests.map(({ headers }) => headers["kv-write-id"]);
    expect(first).toBeDefined();
    expect(second).toBe(first);
    await client.close();
  });

  test("an unknown error code is thrown as answer-invalid with the node's detail and outcome", async () => {
    await using node = await FakeNode.open(() => ({
      status: 409,
      headers: { "content-type": "application/problem+json; charset=utf-8" },
      body: JSON.stringify({ code: "too-new", detail: "of the future", outcome: "not-applied" }),
    }));
    const client = new KvClient({ endpoints: [node.url] });
    expect(await errorOf(client.put("k", "v"))).toMatchObject({
      code: "answer-invalid",
      message:
        "put of a key in bucket 'default': the response has the unknown error code 'too-new': of the future",
      outcome: "not-applied",
    });
    await client.close();
  });

  test("a response larger than responseBytesMax is rejected", async () => {
    await using node = await FakeNode.open(() => found("x".repeat(10_000)));
    const client = new KvClient({ endpoints: [node.url], responseBytesMax: 1_000, attemptsMax: 1 });
    expect((await errorOf(client.get("k"))).message).toContain("exceeded max size");
    await client.close();
  });
});

describe("node status and shutdown", () => {
  test("cluster() and ready() query only the given endpoint", async () => {
    const status = {
      clusterId: "c",
      node: "n2",
      version: "1",
      state: "ready",
      epoch: 1,
      epochHash: "89abcdef",
      documentVersion: 1,
      partitions: 256,
      members: [],
      buckets: [],
    };
    await using one = await FakeNode.open(() => ({ status: 503, body: "draining\n" }));
    await using two = await FakeNode.open(() => ({ status: 200, body: JSON.stringify(status) }));
    const client = new KvClient({ endpoints: [one.url, two.url] });
    expect(await client.admin.cluster(two.url)).toEqual(status);
    expect(await client.admin.ready(one.url)).toMatchObject({
      ready: false,
      detail: "status 503, no content type: draining",
    });
    expect((await client.admin.ready(two.url)).ready).toBe(true);
    expect((await errorOf(client.admin.cluster(one.url))).code).toBe("answer-invalid");
    expect((await errorOf(client.admin.cluster("http://127.0.0.1:1"))).code).toBe("option-invalid");
    await client.close();
  });

  test("close() completes calls in flight and rejects new ones", async () => {
    await using node = await FakeNode.open(() => WRITTEN);
    const client = new KvClient({ endpoints: [node.url] });
    const inFlight = client.put("k", "v");
    await client.close();
    expect((await inFlight).attempts).toBe(1);
    expect((await errorOf(client.get("k"))).message).toMatch(/: the client is closed$/);
    expect(node.requests).toHaveLength(1);
  });
});

test("a KvError has the response's error code, outcome, replica counts and write id", async () => {
  await using node = await FakeNode.open(() =>
    problem("write-unknown", { needed: 2, acked: 1, writeId: "w1", retry: "no" }),
  );
  const client = new KvClient({ endpoints: [node.url] });
  expect(await errorOf(client.put("k", "v", { writeId: "w1" }))).toMatchObject({
    code: "write-unknown",
    status: 504,
    outcome: "unknown",
    data: { needed: 2, acked: 1, writeId: "w1" },
  });
  await client.close();
});
