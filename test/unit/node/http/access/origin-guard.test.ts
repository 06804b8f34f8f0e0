// The origin guard protects a node from cross-site requests and DNS rebinding by web pages.
import type { OutgoingHttpHeaders } from "node:http";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Cors } from "../../../../../src/node/http/access/cors.ts";
import { OriginGuard } from "../../../../../src/node/http/access/origin-guard.ts";
import type { RequestHead } from "../../../../../src/node/http/request/request-head.ts";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import { send } from "../../../../support/http/raw-http.ts";
import { startApi } from "../api.ts";

const KEY = "/v1/kv/default/k";
const BATCH = "/v1/batch";
const PUBLIC_HOST = "kv.example.com:7080";
/** Chromium's headers. It sends the Sec-Fetch ones only over HTTPS or to localhost. */
const BROWSER = { connection: "keep-alive", "accept-language": "en" };
const secFetchHeaders = (site: string) => ({
  ...BROWSER,
  "sec-fetch-site": site,
  "sec-fetch-mode": "cors",
});
/** The `fetch` of Deno and of Node.js. */
const DENO = { "accept-language": "*" };
const NODE = { connection: "keep-alive", "accept-language": "*", "sec-fetch-mode": "cors" };
/** A browser's request as forwarded by nginx.conf, haproxy.cfg or a default nginx. */
const PROXIED = { "accept-language": "en", "kv-request-id": "r-1" };

let api: HttpApi;
beforeAll(async () => {
  api = await startApi({
    options: { publicNames: ["known.example.com"], corsOrigins: ["https://app.example.com"] },
  });
});
afterAll(() => api.drain());

/** Whether the request passes the origin guard. */
async function isAllowed(method: string, target: string, headers: OutgoingHttpHeaders) {
  const body = method === "PUT" ? "v" : method === "POST" ? '{"operations": []}' : undefined;
  const response = await send({
    port: api.address.port,
    method,
    target,
    headers,
    ...(body !== undefined && { body }),
  });
  expect(response.status === 403).toBe(response.body.includes('"forbidden"'));
  return response.status !== 403;
}

describe("non-browser clients", () => {
  test.each([PUBLIC_HOST, "kv1:7080", "anything.example"])(
    "are accepted with Host: %s",
    async (host) => {
      for (const program of [{}, DENO, NODE, { connection: "keep-alive" }]) {
        const headers = { host, ...program };
        for (const type of ["application/x-www-form-urlencoded", "text/plain;charset=UTF-8"]) {
          const withType = { ...headers, "content-type": type };
          expect(await isAllowed("POST", BATCH, withType)).toBe(true);
          expect(await isAllowed("PUT", KEY, withType)).toBe(true);
        }
        expect(await isAllowed("GET", KEY, headers)).toBe(true);
      }
    },
  );
});

describe("a cross-origin page", () => {
  const foreign = [
    { origin: "https://evil.example" },
    { origin: "null" },
    { origin: "http://127.0.0.1:3000" },
    { origin: "http://127.0.0.1:3000", ...secFetchHeaders("same-site") },
    { origin: "https://evil.example", ...secFetchHeaders("cross-site") },
    secFetchHeaders("cross-site"),
  ];
  test.each(foreign)("cannot write: %j", async (headers) => {
    const withType = { ...headers, "content-type": "text/plain" };
    for (const host of ["127.0.0.1:7080", "localhost:7080"]) {
      expect(await isAllowed("POST", BATCH, { ...withType, host })).toBe(false);
      expect(await isAllowed("PUT", KEY, { ...withType, host })).toBe(false);
      expect(await isAllowed("DELETE", KEY, { ...headers, host })).toBe(false);
    }
  });

  test("can POST JSON but not plain text if only its port differs and a proxy strips the port from Host", async () => {
    const headers = { ...PROXIED, host: "kv.example.com", origin: "http://kv.example.com:8080" };
    const withType = (type: string) => ({ ...headers, "content-type": type });
    expect(await isAllowed("POST", BATCH, withType("text/plain"))).toBe(false);
    // JSON is safe to allow, because a browser sends a CORS preflight first.
    expect(await isAllowed("POST", BATCH, withType("application/json; charset=utf-8"))).toBe(true);
  });

  test("can read and write if it is listed in --cors-origins", async () => {
    const headers = {
      origin: "https://app.example.com",
      host: PUBLIC_HOST,
      ...secFetchHeaders("cross-site"),
    };
    for (const method of ["GET", "PUT", "DELETE"]) {
      expect(await isAllowed(method, KEY, headers)).toBe(true);
    }
  });
});

describe("DNS rebinding protection", () => {
  const headers = { ...BROWSER, host: PUBLIC_HOST };
  const origin = `http://${PUBLIC_HOST}`;

  test("blocks a browser's reads and writes under an unknown public host name", async () => {
    expect(await isAllowed("GET", KEY, headers)).toBe(false);
    expect(await isAllowed("GET", "/v1/cluster", headers)).toBe(false);
    expect(await isAllowed("POST", BATCH, { ...headers, origin })).toBe(false);
    expect(await isAllowed("PUT", KEY, { ...headers, origin })).toBe(false);
    expect(await isAllowed("PUT", "/v1/buckets/b", { host: PUBLIC_HOST, origin })).toBe(false);
    // Headers that a page can forge do not bypass the guard.
    expect(await isAllowed("GET", KEY, { ...headers, ...PROXIED, via: "1.1 x" })).toBe(false);
  });

  test.each(["known.example.com:7080", "kv1:7080", "localhost:7080", "h2:7080", "10.0.0.1"])(
    "allows a configured name, a single-label name or an IP address: %s",
    async (host) => {
      expect(await isAllowed("GET", KEY, { ...headers, host })).toBe(true);
      expect(await isAllowed("PUT", KEY, { ...headers, host, origin: `http://${host}` })).toBe(
        true,
      );
    },
  );

  test("allows health checks, and requests with the Sec-Fetch headers that browsers send over TLS", async () => {
    expect(await isAllowed("GET", "/livez", headers)).toBe(true);
    expect(await isAllowed("GET", KEY, { ...secFetchHeaders("none"), host: PUBLIC_HOST })).toBe(
      true,
    );
  });
});

test("the origin guard allows a web page behind the same proxy as the nodes, even if the proxy rewrites Host", async () => {
  const page = { ...PROXIED, origin: "http://app.example.org" };
  for (const host of ["app.example.org", "kv_backend"]) {
    for (const method of ["GET", "PUT", "DELETE"]) {
      expect(await isAllowed(method, KEY, { ...page, host })).toBe(true);
    }
  }
  // Over HTTPS, the browser itself marks the request as same-origin.
  const headers = {
    ...PROXIED,
    ...secFetchHeaders("same-origin"),
    origin: "https://app.example.org",
  };
  expect(await isAllowed("POST", BATCH, { ...headers, host: "kv_backend" })).toBe(true);
});

test("with --proxied-certificates accept, a page under an unknown host name needs a token", () => {
  const guard = new OriginGuard(
    { publicNames: [], proxiedCertificates: "accept" },
    {
      cors: new Cors({ corsOrigins: [] }),
      hasUsers: () => true,
      acceptsPlaintext: false,
      isMember: () => false,
    },
  );
  const headers = { ...PROXIED, host: PUBLIC_HOST, "quorate-proxy": "http keep-alive" };
  const check = (more: object) => (): void =>
    guard.check({ method: "GET", headers: { ...headers, ...more } } as unknown as RequestHead);
  expect(check({})).toThrow("add it to the nodes' --public-names, or send a token");
  expect(check({ authorization: "Bearer t" })).not.toThrow();
});
