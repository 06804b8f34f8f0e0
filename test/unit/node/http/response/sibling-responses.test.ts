// HTTP responses for a key with siblings: concurrent versions, as in Dynamo.
// In JSON, `version` is a sibling's id (`dotText`), and `value` is base64: "MQ==" is "1" and "Mw==" is "3".
import { afterEach, describe, expect, test } from "vitest";
import { utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { DEFAULT_BUCKET, type Mode } from "../../../../../src/core/buckets/bucket.ts";
import { defaultBucketProperties } from "../../../../../src/core/buckets/bucket-properties.ts";
import { timestampOfMs } from "../../../../../src/core/hlc.ts";
import { parseActorId, parseWriteId } from "../../../../../src/core/ids.ts";
import { dotText } from "../../../../../src/core/version/dot.ts";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import type { Version } from "../../../../../src/core/version/version.ts";
import type { ReadResult, WriteRequest } from "../../../../../src/ports/operations.ts";
import { fetchFrom, startApi } from "../api.ts";

const quorum = { needed: 2, acked: 2, epoch: 1 };

// `name` is the write id, and its length gives the timestamp's milliseconds. No value means a tombstone.
function sibling(name: string, value: string | undefined): Version {
  const content = value === undefined ? undefined : { value: utf8(value), contentType: "text/x" };
  return {
    actor: parseActorId("a".repeat(24)),
    timestamp: timestampOfMs(1_700_000_000_000 + name.length),
    writeId: parseWriteId(name),
    content: content && { ...content, contentEncoding: undefined },
    expiresAt: undefined,
  };
}

const TWO_SIBLINGS: ReadResult = {
  version: undefined,
  expired: false,
  siblings: [sibling("one", "1"), sibling("three", "3")],
  context: "the-context",
  quorum,
};
const [FIRST_SIBLING, SECOND_SIBLING] = TWO_SIBLINGS.siblings;
const TOMBSTONE = sibling("the-delete", undefined);

let api: HttpApi | undefined;
const written: WriteRequest[] = [];

afterEach(() => api?.drain());

// Opens an API whose reads return `result`, and sends it one request. `api.drain()` closes it.
async function sendRequest(
  overrides: { result?: ReadResult; mode?: Mode; query?: string },
  init: RequestInit = {},
): Promise<Response> {
  const { result = TWO_SIBLINGS, mode = "siblings", query = "" } = overrides;
  const properties = { ...defaultBucketProperties(3), mode };
  api = await startApi({
    operations: {
      read: () => Promise.resolve(result),
      write: (request) => {
        written.push(request);
        const version = { timestamp: timestampOfMs(5), writeId: parseWriteId("w") };
        return Promise.resolve({ version, context: "the-next", quorum });
      },
    },
    view: { bucket: () => properties },
  });
  return fetchFrom(api, `/v1/kv/${DEFAULT_BUCKET}/k${query}`, init);
}

describe("siblings", () => {
  test("are returned as a 300 with all values and one causal context", async () => {
    const response = await sendRequest({});
    expect([response.status, response.headers.get("kv-context")]).toEqual([300, "the-context"]);
    expect(response.headers.get("content-type")).toBe("application/json");
    expect(await response.json()).toEqual([
      {
        version: FIRST_SIBLING && dotText(FIRST_SIBLING),
        value: "MQ==",
        contentType: "text/x",
        writeId: "one",
        lastModified: "2023-11-14T22:13:20.003Z",
      },
      expect.objectContaining({
        version: SECOND_SIBLING && dotText(SECOND_SIBLING),
        value: "Mw==",
      }),
    ]);
  });

  test("are returned as a 200 if Accept includes the siblings media type", async () => {
    const type = "application/vnd.kv.siblings+json";
    const response = await sendRequest({}, { headers: { accept: `text/html, ${type}` } });
    expect([response.status, response.headers.get("content-type")]).toEqual([200, type]);
  });

  test("share an ETag, which gives 304 until one of them changes", async () => {
    const etag = (await sendRequest({})).headers.get("etag") ?? "";
    await api?.drain();
    const same = await sendRequest({}, { headers: { "if-none-match": etag } });
    expect([same.status, same.headers.get("kv-context")]).toEqual([304, "the-context"]);
    await api?.drain();
    const siblings = [sibling("one", "1"), sibling("others", "3")];
    const changed = await sendRequest(
      { result: { ...TWO_SIBLINGS, siblings } },
      { headers: { "if-none-match": etag } },
    );
    expect(changed.status).toBe(300);
    expect(changed.headers.get("etag")).not.toBe(etag);
  });

  test("are reported to a HEAD as a 300 with the causal context and no body", async () => {
    const response = await sendRequest({}, { method: "HEAD" });
    expect([response.status, response.headers.get("kv-context")]).toEqual([300, "the-context"]);
    expect(await response.text()).toBe("");
  });
});

describe("?version=", () => {
  test("returns only the requested sibling, without a causal context", async () => {
    const response = await sendRequest({
      query: `?version=${FIRST_SIBLING && dotText(FIRST_SIBLING)}`,
    });
    expect([response.status, await response.text()]).toEqual([200, "1"]);
    expect(response.headers.get("kv-context")).toBeNull();
  });

  test("returns 404 for an unknown version, and 409 in a last-write-wins bucket", async () => {
    const query = `?version=${"b".repeat(24)}-1`;
    const none = await sendRequest({ query, result: { ...TWO_SIBLINGS, session: "s" } });
    expect([none.status, none.headers.get("kv-session")]).toEqual([404, "s"]);
    await api?.drain();
    expect((await sendRequest({ query, mode: "lww" })).status).toBe(409);
  });
});

describe("KV-Context", () => {
  test("is set on the 404 for a deleted or absent key", async () => {
    for (const version of [TOMBSTONE, undefined]) {
      const response = await sendRequest({ result: { ...TWO_SIBLINGS, version, siblings: [] } });
      expect([response.status, response.headers.get("kv-context")]).toEqual([404, "the-context"]);
      await api?.drain();
    }
  });

  test("is returned by a GET of a single value, and is both accepted and returned by a PUT", async () => {
    const one = await sendRequest({
      result: { ...TWO_SIBLINGS, version: FIRST_SIBLING, siblings: [] },
    });
    expect([one.status, one.headers.get("kv-context")]).toEqual([200, "the-context"]);
    await api?.drain();
    const init = { method: "PUT", body: "v", headers: { "kv-context": "mine" } };
    const response = await sendRequest({}, init);
    expect([response.status, response.headers.get("kv-context")]).toEqual([204, "the-next"]);
    expect(written.at(-1)?.context).toBe("mine");
  });
});

describe("a key that was deleted", () => {
  const result: ReadResult = {
    ...TWO_SIBLINGS,
    version: TOMBSTONE,
    siblings: [],
    context: undefined,
  };

  test("returns 404 with the delete's write id, unlike a key that never existed", async () => {
    const deleted = await sendRequest({ result, mode: "lww" });
    expect(deleted.status).toBe(404);
    expect(await deleted.json()).toMatchObject({ deleted: true, writeId: "the-delete" });
    await api?.drain();
    const absent = await sendRequest({ result: { ...result, version: undefined }, mode: "lww" });
    const problem = (await absent.json()) as Record<string, unknown>;
    expect([problem["code"], problem["writeId"]]).toEqual(["key-not-found", undefined]);
  });
});
