import { Socket } from "node:net";
import { expect, test } from "vitest";
import { utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { derivedWriteIdOf } from "../../../../../src/node/http/request/idempotency-key.ts";
import { INITIAL_CONFIG } from "../api.ts";

const UUID = "7f3c2a10-5b1e-4c7d-9a44-0e8f6d2b1c55";

function idOf({
  key = "payment-17",
  user = "ann",
  method = "PUT",
  url = "/v1/kv/b/k?ttl=5&lease",
  body = "v",
  more = {},
  clusterConfig = INITIAL_CONFIG,
} = {}) {
  const sent = Object.entries<string>({ "Idempotency-Key": key, ...more });
  const headers = Object.fromEntries(sent.map(([name, value]) => [name.toLowerCase(), value]));
  const head = { method, url, headers, rawHeaders: sent.flat(), httpVersion: "1.1" };
  const request = { ...head, socket: new Socket() };
  return derivedWriteIdOf({ request, user }, { clusterConfig }, utf8(body));
}

test("the derived id never changes, because a retry may reach another release", () => {
  expect(idOf()).toMatchInlineSnapshot(`"idem.7a8c529ac1a67daba3ffc8b459264c89"`);
});

test.for([
  { key: '"payment-17"' },
  { url: "/v1/kv/b/k?lease&timeout=9&w=all&ttl=5" },
  { more: { "KV-Write-Id": "proxy.1", "KV-Attempt": "2" } },
])("%j is the same write", (change) => {
  expect(idOf(change)).toBe(idOf());
});

test.for([
  { key: '"ä, '.repeat(1_000) },
  { user: "bob" },
  { method: "PATCH" },
  { url: "/v1/kv/b/other?ttl=5&lease" },
  { url: "/v1/kv/b/k?ttl=6&lease" },
  { body: "w" },
  { more: { "If-Match": '"1"' } },
  { more: { "Content-Type": "text/plain" } },
])("another key, user or request is another write (%#)", (change) => {
  expect(idOf(change)).toBeDefined();
  expect(idOf(change)).not.toBe(idOf());
});

test.for([
  { key: "" },
  { key: '""' },
  { more: { "KV-Write-Id": UUID } },
  { more: { "KV-Request-Id": "r", "KV-Write-Id": UUID } },
])("the header is ignored with %j", (change) => {
  expect(idOf(change)).toBeUndefined();
});

test("a proxy's id stays while nodes of an earlier release may use it", () => {
  const finalisation = { release: "0.7.0", identity: "0123456789abcdef" };
  const clusterConfig = { ...INITIAL_CONFIG, finalisation };
  expect(idOf({ clusterConfig })).toBe(idOf());
  expect(idOf({ clusterConfig, more: { "KV-Write-Id": "proxy.1" } })).toBeUndefined();
});
