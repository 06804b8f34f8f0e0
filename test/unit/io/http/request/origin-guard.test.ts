import type { OutgoingHttpHeaders } from "node:http";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { HttpApi } from "../../../../../src/node/io/http/http-api.ts";
import { send } from "../../../../support/http/raw-http.ts";
import { openApi } from "../api.ts";

const KEY = "/v1/kv/default/k";
const BATCH = "/v1/batch";
const PUBLIC = "kv.example.com:7080";
/** As Chromium sends them: to any server, and only over HTTPS or on the same machine. */
const BROWSER = { connection: "keep-alive", "accept-language": "en" };
const fetched = (site: string) => ({
  ...BROWSER,
  "sec-fetch-site": site,
  "sec-fetch-mode": "cors",
});
/** The `fetch` of Deno and of Node.js. */
const DENO = { "accept-language": "*" };
const NODE = { connection: "keep-alive", "accept-language": "*", "sec-fetch-mode": "cors" };
/** As nginx.conf and haproxy.cfg pass a browser's request on, and as nginx does by itself. */
const PROXIED = { "accept-language": "en", "kv-request-id": "r-1" };

let api: HttpApi;
beforeAll(async () => {
  api = await openApi({
    options: { publicNames: ["known.example.com"], corsOrigins: ["https://app.example.com"] },
  });
});
afterAll(() => api.drain());

/** Whether the request comes as far as those who would do it. */
async function reaches(method: string, target: string, headers: OutgoingHttpHeaders) {
  const body = method === "PUT" ? "v" : method === "POST" ? '{"operations": []}' : undefined;
  const answer = await send({
    port: api.address.port,
    method,
    target,
    headers,
    ...(body !== undefined && { body }),
  });
  expect(answer.status === 403).toBe(answer.body.includes('"forbidden"'));
  return answer.status !== 403;
}

describe("programs", () => {
  test.each([PUBLIC, "kv1:7080", "anything.example"])("may call a node %s", async (host) => {
    for (const program of [{}, DENO, NODE, { connection: "keep-alive" }]) {
      const headers = { host, ...program };
      for (const type of ["application/x-www-form-urlencoded", "text/plain;charset=UTF-8"]) {
        const typed = { ...headers, "content-type": type };
        expect(await reaches("POST", BATCH, typed)).toBe(true);
        expect(await reaches("PUT", KEY, typed)).toBe(true);
      }
      expect(await reaches("GET", KEY, headers)).toBe(true);
    }
  });
});

describe("a page of another origin", () => {
  const foreign = [
    { origin: "https://evil.example" },
    { origin: "null" },
    { origin: "http://127.0.0.1:3000" },
    { origin: "http://127.0.0.1:3000", ...fetched("same-site") },
    { origin: "https://evil.example", ...fetched("cross-site") },
    fetched("cross-site"),
  ];
  test.each(foreign)("writes nothing: %j", async (headers) => {
    const typed = { ...headers, "content-type": "text/plain" };
    for (const host of ["127.0.0.1:7080", "localhost:7080"]) {
      expect(await reaches("POST", BATCH, { ...typed, host })).toBe(false);
      expect(await reaches("PUT", KEY, { ...typed, host })).toBe(false);
      expect(await reaches("DELETE", KEY, { ...headers, host })).toBe(false);
    }
  });

  test("may be one of another port if a proxy leaves the port out: only JSON proves that it asked", async () => {
    const headers = { ...PROXIED, host: "kv.example.com", origin: "http://kv.example.com:8080" };
    const typed = (type: string) => ({ ...headers, "content-type": type });
    expect(await reaches("POST", BATCH, typed("text/plain"))).toBe(false);
    expect(await reaches("POST", BATCH, typed("application/json; charset=utf-8"))).toBe(true);
  });

  test("may do what it likes if --cors-origins names it", async () => {
    const headers = { origin: "https://app.example.com", host: PUBLIC, ...fetched("cross-site") };
    for (const method of ["GET", "PUT", "DELETE"]) {
      expect(await reaches(method, KEY, headers)).toBe(true);
    }
  });
});

describe("a page under a name that its owner has let lead to the node", () => {
  const headers = { ...BROWSER, host: PUBLIC };
  const origin = `http://${PUBLIC}`;

  test("neither reads nor writes", async () => {
    expect(await reaches("GET", KEY, headers)).toBe(false);
    expect(await reaches("GET", "/v1/cluster", headers)).toBe(false);
    expect(await reaches("POST", BATCH, { ...headers, origin })).toBe(false);
    expect(await reaches("PUT", KEY, { ...headers, origin })).toBe(false);
    expect(await reaches("PUT", "/v1/buckets/b", { host: PUBLIC, origin })).toBe(false);
    // What a page can add does not help it.
    expect(await reaches("GET", KEY, { ...headers, ...PROXIED, via: "1.1 x" })).toBe(false);
  });

  test.each(["known.example.com:7080", "kv1:7080", "localhost:7080", "h2:7080", "10.0.0.1"])(
    "is none if the name is %s",
    async (host) => {
      expect(await reaches("GET", KEY, { ...headers, host })).toBe(true);
      expect(await reaches("PUT", KEY, { ...headers, host, origin: `http://${host}` })).toBe(true);
    },
  );

  test("is none where clients log in, speak TLS or ask only for health", async () => {
    expect(await reaches("GET", "/livez", headers)).toBe(true);
    expect(await reaches("GET", KEY, { ...fetched("none"), host: PUBLIC })).toBe(true);
  });
});

test("a page that a proxy serves beside the nodes goes on working, whatever host the proxy names", async () => {
  const page = { ...PROXIED, origin: "http://app.example.org" };
  for (const host of ["app.example.org", "kv_backend"]) {
    for (const method of ["GET", "PUT", "DELETE"]) {
      expect(await reaches(method, KEY, { ...page, host })).toBe(true);
    }
  }
  // Over HTTPS the browser itself says that it is one origin.
  const headers = { ...PROXIED, ...fetched("same-origin"), origin: "https://app.example.org" };
  expect(await reaches("POST", BATCH, { ...headers, host: "kv_backend" })).toBe(true);
});
