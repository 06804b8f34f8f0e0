// The parser of the HTTP fast path. It takes only simple requests, and returns undefined to leave the rest to
// node:http. "incomplete" means that the body has not arrived yet.
import { Socket } from "node:net";
import { expect, test } from "vitest";
import { latin1, latin1Text } from "../../../../../src/core/encoding/bytes.ts";
import { RequestReader } from "../../../../../src/node/http/direct/buffered-request.ts";

const GET = "GET /v1/kv/default/k HTTP/1.1\r\n";
const PUT = "PUT /v1/kv/default/k HTTP/1.1\r\n";
const HOST = "Host: n1\r\n";

const parse = (bytes: string) => {
  const request = new RequestReader(new Socket()).read(latin1(bytes));
  return request === "incomplete" ? undefined : request;
};

test("the HTTP fast path parses a simple GET, PUT or DELETE of a key", () => {
  expect(parse(`${GET}${HOST}Kv-Session: s\r\n\r\n`)).toMatchObject({
    method: "GET",
    url: "/v1/kv/default/k",
    headers: { host: "n1", "kv-session": "s" },
    rawHeaders: ["Host", "n1", "Kv-Session", "s"],
  });
  // The 4-byte body looks like the end of a header section.
  const put = parse(`${PUT}${HOST}Content-Length: 4\r\n\r\n\r\n\r\n`);
  expect(put?.method).toBe("PUT");
  expect(latin1Text(put?.takeBody() ?? new Uint8Array())).toBe("\r\n\r\n");
  expect(parse(`DELETE /v1/kv64/b/YQ?w=1 HTTP/1.1\r\n${HOST}\r\n`)?.url).toBe("/v1/kv64/b/YQ?w=1");
});

test("the HTTP fast path parses a small POST /v1/batch, but not similar methods and paths", () => {
  const rest = ` HTTP/1.1\r\n${HOST}Content-Length: 2\r\n\r\n{}`;
  expect(parse(`POST /v1/batch?timeout=9${rest}`)?.takeBody()).toHaveLength(2);
  for (const path of ["/v1/transaction", "/v1/transaction/read"])
    expect(parse(`POST ${path}${rest}`)?.takeBody()).toHaveLength(2);
  for (const line of ["POST /v1/batches", "GET /v1/batch", "POST /v1/kv/b/k"]) {
    expect(parse(line + rest)).toBeUndefined();
  }
});

test("the HTTP fast path parses a request from Java's HttpClient, ignoring its HTTP/2 upgrade offer", () => {
  const offer =
    "Connection: Upgrade, HTTP2-Settings\r\nHTTP2-Settings: AAEAAEAA\r\nUpgrade: h2c\r\n";
  expect(parse(`${GET}${HOST}Content-Length: 0\r\n${offer}\r\n`)?.method).toBe("GET");
  expect(parse(`${PUT}${HOST}Content-Length: 1\r\n${offer}\r\nv`)?.method).toBe("PUT");
});

test.each([
  ["fetch", ["connection: keep-alive", "accept-language: *", "sec-fetch-mode: cors"]],
  ["Python", ["Accept-Encoding: gzip, deflate", "Accept: */*", "Connection: keep-alive"]],
  ["Go", ["User-Agent: Go-http-client/1.1", 'Idempotency-Key: "a b"', "Accept-Encoding: gzip"]],
  ["nginx", ["Quorate-Proxy: http ", "KV-Write-Id: proxy.1", "X-Forwarded-For: ::1, 10.0.0.1"]],
])("the HTTP fast path parses the headers of %s", (_, lines) => {
  const request = parse(`${GET}${lines.join("\r\n")}\r\n\r\n`);
  expect(request?.rawHeaders).toEqual(lines.flatMap((line) => line.trimEnd().split(": ")));
});

test("the HTTP fast path reuses the previous request's parsed headers only if they are identical", () => {
  const reader = new RequestReader(new Socket());
  const headersOf = (more: string) => {
    const request = reader.read(latin1(`${GET}${HOST}${more}\r\n`));
    return request === "incomplete" ? undefined : request?.headers;
  };
  expect(headersOf("KV-Session: 1\r\n")).toBe(headersOf("KV-Session: 1\r\n"));
  expect(headersOf("KV-Session: 2\r\n")).toEqual({ host: "n1", "kv-session": "2" });
  // Headers that the fast path declined are declined again when they are repeated.
  expect(headersOf("Expect: x\r\n")).toBeUndefined();
  expect(headersOf("Expect: x\r\n")).toBeUndefined();
});

test.each([
  ["an incomplete header section", `${GET}${HOST}`],
  ["more than one request", `${GET}${HOST}\r\n${GET}${HOST}\r\n`],
  ["a body without Content-Length", `${PUT}${HOST}\r\nv`],
  ["a GET with a body", `${GET}${HOST}Content-Length: 1\r\n\r\nv`],
  ["two Content-Length headers", `${PUT}${HOST}Content-Length: 1\r\nContent-Length: 1\r\n\r\nv`],
  ["a Content-Length with a plus sign", `${PUT}${HOST}Content-Length: +1\r\n\r\nv`],
  ["a chunked body", `${PUT}${HOST}Transfer-Encoding: chunked\r\n\r\n1\r\nv\r\n0\r\n\r\n`],
  [
    "both Content-Length and Transfer-Encoding",
    `${PUT}${HOST}Content-Length: 1\r\nTransfer-Encoding: x\r\n\r\nv`,
  ],
  ["Expect", `${PUT}${HOST}Content-Length: 1\r\nExpect: 100-continue\r\n\r\nv`],
  ["Connection: close", `${GET}${HOST}Connection: close\r\n\r\n`],
  ["a WebSocket upgrade", `${GET}${HOST}Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n`],
  ["a line folded into the one before", `${GET}${HOST}X: a\r\n b\r\n\r\n`],
  ["a space before the colon", `${GET}${HOST}X : a\r\n\r\n`],
  ["a line that ends with LF", `${GET}Host: n1\nX: a\r\n\r\n`],
  ["a control character", `${GET}${HOST}X: a\x01b\r\n\r\n`],
  ["a character beyond ASCII", `${GET}${HOST}X: \xe4\r\n\r\n`],
  ["no header", `${GET}\r\n`],
  ["HTTP/1.0", `GET /v1/kv/default/k HTTP/1.0\r\n${HOST}\r\n`],
  ["the method HEAD", `HEAD /v1/kv/default/k HTTP/1.1\r\n${HOST}\r\n`],
  ["a non-key route", `GET /v1/buckets HTTP/1.1\r\n${HOST}\r\n`],
  ["a long poll", `GET /v1/kv/default/k?r=1&wait HTTP/1.1\r\n${HOST}\r\n`],
  ["a space in the target", `GET /v1/kv/default/a b HTTP/1.1\r\n${HOST}\r\n`],
  ["over 4 KiB of headers", `${GET}${HOST}X: ${"x".repeat(4_096)}\r\n\r\n`],
  ["a body over 16 KiB", `${PUT}${HOST}Content-Length: 16385\r\n\r\n${"x".repeat(16_385)}`],
])("the HTTP fast path falls back to node:http for input with %s", (_, bytes) => {
  expect(parse(bytes)).toBeUndefined();
});
