import { afterEach, expect, test } from "vitest";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import { parseActorId, parseWriteId } from "../../../../src/core/ids.ts";
import type { HttpApi } from "../../../../src/node/http/http-api.ts";
import { fetchFrom, startApi } from "./api.ts";

let api: HttpApi | undefined;
afterEach(() => api?.drain());

/** Reads a value that was written at this time. */
async function read(atMs: number, since?: string): Promise<Response> {
  const version = {
    timestamp: timestampOfMs(atMs),
    writeId: parseWriteId("w-1"),
    actor: parseActorId("a".repeat(24)),
    content: { value: utf8("v"), contentType: undefined, contentEncoding: undefined },
    expiresAt: undefined,
  };
  const quorum = { needed: 2, acked: 2, epoch: 1 };
  const result = { version, expired: false, siblings: [], context: undefined, quorum };
  await api?.drain();
  api = await startApi({ operations: { read: () => Promise.resolve(result) } });
  const headers = since === undefined ? {} : { "if-modified-since": since };
  return fetchFrom(api, "/v1/kv/default/k", { headers });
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
