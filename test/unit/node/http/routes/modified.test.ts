import { afterEach, expect, test } from "vitest";
import { utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../../../../../src/core/hlc.ts";
import { parseActorId, parseWriteId } from "../../../../../src/core/ids.ts";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import { fetchFrom, startApi } from "../api.ts";

let api: HttpApi | undefined;
afterEach(() => api?.drain());

/** Reads a value that was written at this time. */
async function read(atMs: number): Promise<Response> {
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
  return fetchFrom(api, "/v1/kv/default/k");
}

test("Last-Modified is never later than Date, even for a timestamp an hour ahead", async () => {
  const { headers } = await read(Date.now() + 3_600_000);
  const [modified, date] = ["last-modified", "date"].map((it) =>
    Date.parse(String(headers.get(it))),
  );
  expect(modified).toBeLessThanOrEqual(Number(date));
  expect(modified).toBeGreaterThan(Date.now() - 60_000);
});

test("Last-Modified is the second of the write, also at once", async () => {
  const atMs = Date.now();
  expect((await read(atMs)).headers.get("last-modified")).toBe(new Date(atMs).toUTCString());
});
