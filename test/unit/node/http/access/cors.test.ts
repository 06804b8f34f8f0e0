import { afterEach, expect, test } from "vitest";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import { send, type RawRequest, type RawResponse } from "../../../../support/http/raw-http.ts";
import { startApi } from "../api.ts";

const APP = "https://app.example.com";
const PREFLIGHT = {
  "access-control-request-method": "PUT",
  "access-control-request-headers": "authorization,content-type,kv-write-id",
};

let api: HttpApi | undefined;
afterEach(() => api?.drain());

async function sendRequest(
  origin: string | undefined,
  overrides: Partial<RawRequest> = {},
  corsOrigins = [APP],
): Promise<RawResponse> {
  await api?.drain();
  api = await startApi({ options: { corsOrigins } });
  const { port } = api.address;
  const headers = {
    ...(origin !== undefined && { origin }),
    ...overrides.headers,
  };
  return send({ port, target: "/v1/kv/default/k", ...overrides, headers });
}

test("a preflight from an allowed origin permits the write", async () => {
  const { status, headers, body } = await sendRequest(APP, {
    method: "OPTIONS",
    headers: PREFLIGHT,
  });
  expect([status, body]).toEqual([204, ""]);
  expect(headers).toMatchObject({
    "access-control-allow-origin": APP,
    "access-control-allow-credentials": "true",
    "access-control-allow-methods": "GET, HEAD, PUT, DELETE, PATCH, POST",
    "access-control-allow-headers": PREFLIGHT["access-control-request-headers"],
    "access-control-max-age": "600",
    vary: "Origin",
  });
});

test("responses to an allowed origin, including errors, expose ETag, KV-Context and KV-Session", async () => {
  for (const target of ["/v1/kv/default/k", "/nothing", "/livez", "/v1/kv/default/k?x"]) {
    const { headers } = await sendRequest(APP, { target });
    expect([target, headers["access-control-allow-origin"]]).toEqual([target, APP]);
    const exposed = String(headers["access-control-expose-headers"]).split(", ");
    expect(exposed).toEqual(expect.arrayContaining(["ETag", "KV-Context", "KV-Session"]));
  }
});

test("other origins get no CORS headers, and responses have Vary: Origin", async () => {
  for (const origin of [undefined, "https://evil.example", "null", `${APP}.evil.example`]) {
    const { headers } = await sendRequest(origin);
    expect(Object.keys(headers).filter((name) => name.startsWith("access-control"))).toEqual([]);
    expect(headers.vary).toBe("Origin");
  }
  const preflight = await sendRequest("https://evil.example", {
    method: "OPTIONS",
    headers: PREFLIGHT,
  });
  expect(preflight.status).toBe(405);
});

test("CORS is disabled if no origins are configured", async () => {
  const { status, headers } = await sendRequest(APP, { method: "OPTIONS", headers: PREFLIGHT }, []);
  expect(status).toBe(405);
  expect([headers.vary, headers["access-control-allow-origin"]]).toEqual([undefined, undefined]);
});
