// A browser's EventSource stops reconnecting after an error status. So for a change feed the proxy reports a temporary
// failure as 200 with a `problem` event. The nodes here are stubs.
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { describe, expect, test } from "vitest";
import { NGINX } from "../../support/proxy/proxy-programs.ts";
import { expectProblem, startProxyWithStubs } from "../../support/proxy/proxy-with-stubs.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { send, type RawResponse } from "../../support/http/raw-http.ts";
import { needs } from "../../support/needs.ts";

const TARGET = "/v1/changes/b?since=now";
const ORIGIN = "https://app.example.com";
const HEADERS = { accept: "text/event-stream", origin: ORIGIN, "last-event-id": "c7" };

/** Expects a response that makes a cross-origin EventSource reconnect after 1 s with its last event id, "c7". */
function expectProblemEvent({ status, headers, body }: RawResponse, code: string): void {
  expect(status).toBe(200);
  expect(headers).toMatchObject({
    "content-type": "text/event-stream",
    "cache-control": "no-store",
    "access-control-allow-origin": ORIGIN,
    "access-control-allow-credentials": "true",
  });
  const [, data = "null"] =
    /^retry: 1000\nid: c7\nevent: problem\ndata: (.*)\n\n$/.exec(body) ?? [];
  expect(JSON.parse(data), body).toMatchObject({ code, retry: "after" });
}

describeEachProxy("a change feed request for server-sent events", (program) => {
  test("gets 200 with an error event while all nodes are down, whereas a non-streaming request gets 502", async () => {
    const { port, nodes } = await startProxyWithStubs(program, () => "reset");
    const request = { port, target: TARGET, headers: HEADERS };
    expectProblemEvent(await send(request), "gateway-unavailable");
    for (const node of nodes) await node.close();
    expectProblemEvent(await send(request), "gateway-unavailable");
    const read = { outcome: "not-applied", retry: "after" };
    expectProblem(await send({ port, target: TARGET }), "gateway-unavailable", read);
  });

  test("gets 200 with an error event while all nodes hang", async () => {
    const { port } = await startProxyWithStubs(program, () => "hang", { longReadTimeoutMs: 100 });
    expectProblemEvent(await send({ port, target: TARGET, headers: HEADERS }), "gateway-timeout");
  });

  test("gets a node's 410 (cursor too old) unchanged, even if that node is not ready", async () => {
    const tooOld = { status: 410, body: "too old" };
    const { port } = await startProxyWithStubs(program, () => tooOld, { isReady: false });
    const response = await send({ port, target: TARGET, headers: HEADERS });
    expect([response.status, response.body]).toEqual([410, "too old"]);
    expect(response.headers["access-control-allow-origin"]).toBeUndefined();
  });
});

describe.skipIf(!needs("nginx"))("nginx", () => {
  test("closes an open stream when its workers shut down gracefully", async () => {
    // The body is shorter than its Content-Length, so the stream stays open.
    const headers = { "content-length": 1_000, "x-accel-buffering": "no" };
    const { proxy } = await startProxyWithStubs(
      NGINX,
      () => ({ status: 200, headers, body: ":\n" }),
      {
        longReadTimeoutMs: 600_000,
        // An edit of nginx.conf is [text, occurrences, replacement].
        edits: [["worker_shutdown_timeout 602s;", 1, "worker_shutdown_timeout 100ms;"]],
      },
    );
    const request = get(`${proxy.url}${TARGET}`, { headers: HEADERS, agent: false });
    const [stream] = (await once(request, "response")) as [IncomingMessage];
    const aborted = once(stream.resume(), "error");
    await proxy.reload({});
    expect(await aborted).toMatchObject([{ code: "ECONNRESET" }]);
  });
});
