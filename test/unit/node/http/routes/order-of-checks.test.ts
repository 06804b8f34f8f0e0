// The API checks the path first, then the method, and then the body.
import { afterAll, beforeAll, expect, test } from "vitest";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import { ROUTES } from "../../../../../src/node/http/routes/routes.ts";
import { send, sendBytes } from "../../../../support/http/raw-http.ts";
import { startApi } from "../api.ts";

const METHODS = ["GET", "HEAD", "PUT", "POST", "DELETE", "PATCH", "OPTIONS", "TRACE"];
/** One body has a Content-Length, the other is chunked. */
const BODIES = [{ "content-length": "1" }, { "transfer-encoding": "chunked" }];

let api: HttpApi;
beforeAll(async () => {
  api = await startApi({});
});
afterAll(() => api.drain());

// Sends the request three times: without a body, and with each of `BODIES`.
async function statuses(method: string, target: string): Promise<readonly number[]> {
  const { port } = api.address;
  const requests = [{ port, method, target }, ...BODIES.map((headers) => requestWithBody(headers))];
  const responses = await Promise.all(requests.map((request) => send(request)));
  return responses.map(({ status }) => status);

  function requestWithBody(headers: Readonly<Record<string, string>>) {
    return { port, method, target, headers, body: "x" };
  }
}

test.each(ROUTES)(
  "$path returns 405 for an unsupported method, with or without a body",
  async (route) => {
    const target = route.path.replaceAll(/\{\w+\}/g, "x");
    const others = METHODS.filter((method) => !route.methods.some((taken) => taken === method));
    for (const method of others) {
      expect([method, await statuses(method, target)]).toEqual([method, [405, 405, 405]]);
    }
  },
);

test("an unknown path returns 404 for every method, with or without a body", async () => {
  for (const method of METHODS) {
    expect([method, await statuses(method, "/nothing")]).toEqual([method, [404, 404, 404]]);
  }
});

test.each(["GET", "HEAD", "DELETE"])("a %s of a key returns 400 if it has a body", async (it) => {
  const [, ...refused] = await statuses(it, "/v1/kv/default/x");
  expect(refused).toEqual([400, 400]);
});

test("every response has a Date header, even for a malformed request", async () => {
  const { port } = api.address;
  const responses = await Promise.all([
    send({ port, target: "/livez" }),
    send({ port, target: "/nothing" }),
    sendBytes({ port, bytes: "nonsense\r\n\r\n" }),
    sendBytes({ port, bytes: `GET / HTTP/1.1\r\nX: ${"x".repeat(20_000)}\r\n\r\n` }),
  ]);
  expect(responses.map(({ status }) => status)).toEqual([200, 404, 400, 431]);
  for (const { headers } of responses) {
    expect(Math.abs(Date.parse(String(headers.date)) - Date.now())).toBeLessThan(60_000);
  }
});
