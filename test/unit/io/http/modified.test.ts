import { afterEach, expect, test } from "vitest";
import { KvClient } from "../../../../src/client/client.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import { parseActorId, parseWriteId } from "../../../../src/core/ids.ts";
import type { HttpApi } from "../../../../src/node/http/http-api.ts";
import type { ReadResult } from "../../../../src/ports/operations.ts";
import { fetchFrom, startApi } from "./api.ts";

let api: HttpApi | undefined;
afterEach(() => api?.drain());

const NOON_MS = Date.UTC(2026, 0, 1, 12);

function writtenAt(atMs: number): ReadResult {
  const version = {
    timestamp: timestampOfMs(atMs),
    writeId: parseWriteId("w-1"),
    actor: parseActorId("a".repeat(24)),
    content: { value: utf8("v"), contentType: undefined, contentEncoding: undefined },
    expiresAt: undefined,
  };
  const quorum = { needed: 2, acked: 2, epoch: 1 };
  return { version, expired: false, siblings: [], context: undefined, quorum };
}

/** Starts a node whose value was written at `atMs`. */
async function open(atMs: number, nowMs: number): Promise<HttpApi> {
  await api?.drain();
  api = await startApi({ wallMs: () => nowMs, operations: { read: async () => writtenAt(atMs) } });
  return api;
}

async function read(atMs: number, since?: string, nowMs = Date.now()): Promise<Response> {
  const headers = since === undefined ? {} : { "if-modified-since": since };
  return fetchFrom(await open(atMs, nowMs), "/v1/kv/default/k", { headers });
}

test("Last-Modified is never later than Date, even for a timestamp an hour ahead", async () => {
  const { headers } = await read(Date.now() + 3_600_000);
  const [modified, date] = ["last-modified", "date"].map((it) =>
    Date.parse(String(headers.get(it))),
  );
  expect(modified).toBeLessThanOrEqual(Number(date));
  expect(modified).toBeGreaterThan(Date.now() - 60_000);
});

test("If-Modified-Since returns 304 until the value changes", async () => {
  const atMs = Date.UTC(2026, 0, 1, 12, 0, 0, 300);
  const first = await read(atMs);
  const since = String(first.headers.get("last-modified"));
  expect([first.status, since]).toEqual([200, "Thu, 01 Jan 2026 12:00:00 GMT"]);
  const again = await read(atMs, since);
  expect([again.status, await again.text()]).toEqual([304, ""]);
  expect((await read(atMs + 1_000, since)).status).toBe(200);
  expect((await read(atMs, "nonsense")).status).toBe(200);
});

// The later reads precede a write that is slow, or whose node's clock is behind.
test.each([200, 1_000, 3_999])(
  "the date from a read %i ms after noon does not hide a second write in noon's first second",
  async (readMs) => {
    const first = await read(NOON_MS + 100, undefined, NOON_MS + readMs);
    const since = String(first.headers.get("last-modified"));
    expect((await read(NOON_MS + 900, since, NOON_MS + 60_000)).status).toBe(200);
  },
);

test.each([200, 4_000])(
  "the client reports the second of a write, %i ms after that second began",
  async (readMs) => {
    const { address } = await open(NOON_MS + 100, NOON_MS + readMs);
    await using client = new KvClient({ endpoints: [`127.0.0.1:${address.port}`] });
    expect(await client.get("k")).toMatchObject({ lastModified: "2026-01-01T12:00:00.000Z" });
  },
);

test("a long poll with the date of a new value waits until that date is final", async () => {
  let nowMs = NOON_MS + 200;
  const found = writtenAt(NOON_MS + 100);
  api = await startApi({
    wallMs: () => nowMs,
    operations: {
      read: async () => found,
      watch: async (_, isChanged) => {
        while (!isChanged(found)) nowMs += 1_000;
        return found;
      },
    },
  });
  const since = String((await fetchFrom(api, "/v1/kv/default/k")).headers.get("last-modified"));
  const { headers } = await fetchFrom(api, "/v1/kv/default/k?wait", {
    headers: { "if-modified-since": since },
  });
  expect([headers.get("last-modified"), headers.get("date")]).toEqual([
    "Thu, 01 Jan 2026 12:00:00 GMT",
    "Thu, 01 Jan 2026 12:00:04 GMT",
  ]);
});
