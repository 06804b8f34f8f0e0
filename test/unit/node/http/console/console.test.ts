// How a node serves the static pages of the web console.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Console } from "../../../../../src/node/http/console/console.ts";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import type { KnownUsers } from "../../../../../src/node/http/access/known-users.ts";
import { KvError } from "../../../../../src/core/errors.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { fetchFrom, startApi, problemOf } from "../api.ts";

const PAGES = ["/", "/playground/"];

let api: HttpApi;
beforeAll(async () => {
  const userOf: KnownUsers["userOf"] = () => {
    throw new KvError("unauthenticated", "no token was sent");
  };
  api = await startApi({
    console: await Console.open(new RecordingTelemetry().log),
    users: { userOf } as KnownUsers,
  });
});
afterAll(() => api.drain());

/** Fetches the full body with keep-alive: undici fails if the connection closes before a large response is read. */
async function fetchFullBody(path: string, init: RequestInit = {}): Promise<Response> {
  const headers = { connection: "keep-alive", ...(init.headers as Record<string, string>) };
  const response = await fetchFrom(api, path, { ...init, headers });
  const text = await response.text();
  return new Response(text === "" ? null : text, response);
}

/** The paths of the assets that a page loads. */
async function assetsOf(page: string): Promise<readonly string[]> {
  const html = await (await fetchFullBody(page)).text();
  const named = [...html.matchAll(/(?:src|href)="([^"]+)"/g)].map(([, path = ""]) => path);
  return named.map((path) => new URL(path, `http://node${page}`).pathname);
}

describe.each(PAGES)("the web console page at %s", (page) => {
  test("needs no authentication, and its CSP allows only the node's own scripts", async () => {
    const response = await fetchFullBody(`${page}?from=a-link`);
    expect([response.status, response.headers.get("content-type")]).toEqual([
      200,
      "text/html; charset=utf-8",
    ]);
    expect(response.headers.get("cache-control")).toBe("no-cache");
    const policy = response.headers.get("content-security-policy")?.split("; ") ?? [];
    expect(policy).toEqual(
      expect.arrayContaining(["default-src 'none'", "script-src 'self'", "style-src 'self'"]),
    );
    expect(policy).toEqual(expect.arrayContaining(["base-uri 'none'", "frame-ancestors 'none'"]));
    expect(policy.join()).not.toMatch(/unsafe|\*|sandbox/);
    const html = await response.text();
    // No inline scripts, styles or event handlers, which the CSP would block.
    expect(html).not.toMatch(/<script(?![^>]* src=)|<style| style=| on\w+=/);
    // The API of the same node does require authentication.
    expect((await problemOf(await fetchFullBody("/v1/cluster"))).code).toBe("unauthenticated");
  });

  test("has all its assets served, with the content-hashed ones marked immutable", async () => {
    const files = await assetsOf(page);
    expect(files.length).toBeGreaterThanOrEqual(3);
    for (const file of files) {
      const response = await fetchFullBody(file);
      expect([file, response.status]).toEqual([file, 200]);
      const isImmutable = response.headers.get("cache-control")?.includes("immutable") === true;
      expect([file, isImmutable]).toEqual([file, /\.(css|js)$/.test(file)]);
      expect(response.headers.get("x-content-type-options")).toBe("nosniff");
    }
  });

  test("returns 304 for a matching ETag", async () => {
    const etag = (await fetchFullBody(page)).headers.get("etag") ?? "";
    const again = await fetchFullBody(page, { headers: { "if-none-match": etag } });
    expect([again.status, await again.text()]).toEqual([304, ""]);
    const other = await fetchFullBody(page, { headers: { "if-none-match": 'W/"other"' } });
    expect(other.status).toBe(200);
  });
});

test.each([
  ["gzip, deflate, br, zstd", "br"],
  ["gzip, deflate", "gzip"],
  ["GZIP;q=0.5, br;q=0", "gzip"],
  ["identity", null],
  ["br;q=0.000, gzip; q=0", null],
])(
  "a console script requested with Accept-Encoding %j has Content-Encoding %j",
  async (accepted, coding) => {
    const [script = ""] = (await assetsOf("/")).filter((file) => file.endsWith(".js"));
    const plain = await fetchFullBody(script, { headers: { "accept-encoding": "identity" } });
    const sent = await fetchFullBody(script, { headers: { "accept-encoding": accepted } });
    expect(sent.headers.get("content-encoding")).toBe(coding);
    const length = ({ headers }: Response): number => Number(headers.get("content-length"));
    // Compression at least halves the size.
    expect(length(sent) < length(plain) / 2).toBe(coding !== null);
    expect(await sent.text()).toBe(await plain.text());
  },
);

test("the web console redirects aliases such as /console, and rejects unknown paths and POST", async () => {
  for (const [typed, page] of [
    ["/console", "/"],
    ["/console/", "/"],
    ["/playground", "/playground/"],
  ] as const) {
    const { status, headers } = await fetchFullBody(typed);
    const location = new URL(headers.get("location") ?? "", `http://node${typed}`).pathname;
    expect([typed, status, location]).toEqual([typed, 308, page]);
  }
  for (const path of ["/console/index.html", "/console/../package.json", "/playground/x.js"]) {
    expect(await problemOf(await fetchFullBody(path))).toMatchObject({ code: "route-not-found" });
  }
  const posted = await fetchFullBody("/", { method: "POST" });
  expect([posted.status, posted.headers.get("allow")]).toEqual([405, "GET, HEAD"]);
});

test("a node without the console's files logs a warning and returns 404 for /", async () => {
  const telemetry = new RecordingTelemetry();
  expect(await Console.open(telemetry.log, "/nonexistent")).toBeUndefined();
  expect(telemetry.lines).toMatchObject([{ level: "warn" }]);
  const without = await startApi({});
  const response = await problemOf(await fetchFrom(without, "/"));
  expect(response).toMatchObject({ status: 404, code: "route-not-found" });
  await without.drain();
});
