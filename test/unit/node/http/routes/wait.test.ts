// Long polling of a single key. A GET waits while the key matches If-None-Match or, without that header, is absent.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { send, type RawResponse } from "../../../../support/http/raw-http.ts";
import type { Operations, ReadResult } from "../../../../../src/ports/operations.ts";
import { waitFor as until } from "../../../../support/processes/real-kv.ts";
import { fetchFrom, startApi } from "../api.ts";
import { realNode, type TestNode } from "../openapi-worlds.ts";

const LONG_WAIT = "wait&timeout=20000";

const ABSENT: ReadResult = {
  version: undefined,
  expired: false,
  siblings: [],
  context: undefined,
  quorum: { needed: 2, acked: 2, epoch: 1 },
};

let node: TestNode;
beforeAll(async () => {
  node = await realNode();
});
afterAll(() => node[Symbol.asyncDispose]());

const sendToKey = (key: string, method: "GET" | "PUT" | "DELETE", overrides: object = {}) =>
  send({ port: node.port, method, target: `/v1/kv/default/${key}`, ...overrides });

function longPoll(key: string, query: string, etag?: string): Promise<RawResponse> {
  const headers = etag === undefined ? {} : { "If-None-Match": etag };
  return send({ port: node.port, target: `/v1/kv/default/${key}?${query}`, headers });
}

describe("GET …?wait", () => {
  test("returns when the key is created, updated or deleted", async () => {
    const first = longPoll("k", LONG_WAIT);
    await sendToKey("k", "PUT", { body: "a" });
    const { status, body, headers } = await first;
    expect([status, body]).toEqual([200, "a"]);
    const second = longPoll("k", LONG_WAIT, headers.etag);
    await sendToKey("k", "PUT", { body: "b" });
    expect(await second).toMatchObject({ status: 200, body: "b" });
    const third = longPoll("k", LONG_WAIT, "*");
    await sendToKey("k", "DELETE");
    expect(await third).toMatchObject({ status: 404 });
  });

  test("returns immediately if the key already differs from the client's version", async () => {
    await sendToKey("there", "PUT", { body: "a" });
    expect((await longPoll("there", LONG_WAIT)).status).toBe(200);
    expect((await longPoll("there", LONG_WAIT, '"other"')).status).toBe(200);
    expect((await longPoll("nowhere", LONG_WAIT, '"other"')).status).toBe(404);
  });

  test("returns 304 or 404 at the timeout if nothing has changed", async () => {
    const { headers } = await sendToKey("same", "PUT", { body: "a" });
    expect((await longPoll("same", "wait&timeout=300", headers.etag)).status).toBe(304);
    expect((await longPoll("nowhere", "wait&timeout=300")).status).toBe(404);
  });

  test.each(["wait=5", "wait&version=0123456789abcdef01234567-1"])(
    "rejects ?%s with 400",
    async (query) => {
      expect(await longPoll("k", query)).toMatchObject({
        status: 400,
        body: expect.stringContaining("parameter-invalid"),
      });
    },
  );

  test("stops waiting when the client disconnects", async () => {
    // The route's own test of whether a read result ends the wait. An absent key does so only once the client is
    // gone.
    let endsWait: ((found: ReadResult) => boolean) | undefined;
    const watch: Operations["watch"] = (_, predicate) => {
      endsWait = predicate;
      return new Promise(() => {});
    };
    const api = await startApi({ operations: { watch } });
    const client = new AbortController();
    const pending = fetchFrom(api, "/v1/kv/default/k?wait", { signal: client.signal });
    await until("the request arrives", () => endsWait);
    // A round trip, so that the events fired at the end of the first request have been handled.
    expect((await fetchFrom(api, "/livez")).status).toBe(200);
    expect(endsWait?.(ABSENT)).toBe(false);
    client.abort();
    await expect(pending).rejects.toThrow("aborted");
    await until("the disconnect is noticed", () => endsWait?.(ABSENT) || undefined);
    api.abort();
  });

  test("does not delay the node's shutdown", async () => {
    await using other = await realNode();
    const waiting = send({ port: other.port, target: `/v1/kv/default/k?${LONG_WAIT}` });
    // A round trip, so that the long poll has arrived before the shutdown.
    await send({ port: other.port, target: "/livez" });
    await other[Symbol.asyncDispose]();
    expect((await waiting).status).toBe(404);
  });
});
