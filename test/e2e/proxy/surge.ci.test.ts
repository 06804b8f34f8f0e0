import { once } from "node:events";
import { connect } from "node:net";
import { assert, describe, expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { send, type RawRequest } from "../../support/http/raw-http.ts";
import { needs } from "../../support/needs.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { HAPROXY, NGINX } from "../../support/proxy/proxy-programs.ts";
import { expectProblem, startProxyWithStubs } from "../../support/proxy/proxy-with-stubs.ts";

const REQUESTS_MAX = 1;
/** More than nginx queues, or HAProxy's budget allows. */
const EXCESS = 20;
/** The proxy waits longer for such a request than this test can take. */
const PATIENT = "timeout=30000";
/** More than HAProxy accepts at a time with that limit. */
const CONNECTIONS = 1_010;
const UNCOUNTED: readonly Omit<RawRequest, "port">[] = [
  { target: `/v1/kv/b/k?${PATIENT}&wait` },
  { target: `/v1/kv/b/k?wait=true&${PATIENT}`, method: "PUT" },
  { target: `/v1/changes/b?${PATIENT}` },
  { target: "/v1/mirrors/b/replication", method: "POST" },
  { target: `/v1/kv/b/k?lease&${PATIENT}`, method: "PUT" },
  { target: `/v1/kv/b/k?${PATIENT}`, method: "PUT", headers: { "Content-Type": "a/b; lease=10" } },
  { target: `/v1/kv/b/k?${PATIENT}`, method: "DELETE", headers: { "If-Match": '"1"' } },
  { target: `/v1/kv/b/k?${PATIENT}`, method: "DELETE", headers: { "If-None-Match": "*" } },
  { target: `/v1/kv/b/k?ttl=60&${PATIENT}`, method: "PATCH", headers: { "If-Match": '"1"' } },
  { target: `/v1/kv/b/k?${PATIENT}`, method: "OPTIONS" },
  { target: "/healthz" },
];

describeEachProxy("a surge", (program) => {
  test.each([1, 3])("is refused beyond the limit, unlike a burst (nodes=%i)", async (size) => {
    const released = Promise.withResolvers<void>();
    const { port, forwarded } = await startProxyWithStubs(
      program,
      async ({ target }) => {
        if (target.includes("held")) await released.promise;
        return { status: 200 };
      },
      {
        size,
        requestsMax: REQUESTS_MAX,
        longReadTimeoutMs: 600_000,
        // A shorter queue empties sooner.
        edits: program === NGINX ? [["burst=15;", 1, "burst=3;"]] : [],
      },
    );
    const many = (length: number, request: Omit<RawRequest, "port">) =>
      Promise.all(Array.from({ length }, () => send({ port, ...request })));
    const statusesOf = async (...args: Parameters<typeof many>) =>
      new Set((await many(...args)).map(({ status }) => status));
    const put = { method: "PUT", target: `/v1/kv/b/k?${PATIENT}` };
    const held = many(REQUESTS_MAX, { ...put, target: `/v1/kv/b/held?${PATIENT}` });
    await eventually(() => expect(forwarded).toHaveLength(REQUESTS_MAX));

    expect(await statusesOf(3 * REQUESTS_MAX, put)).toEqual(new Set([200]));

    const refused = await eventually(async () => {
      const response = (await many(EXCESS, put)).find(({ status }) => status === 429);
      assert(response !== undefined, "a request is refused");
      return response;
    });
    const writeId = refused.headers["kv-write-id"];
    expectProblem(refused, "overloaded", { retryAfterMs: 1_000, writeId });
    expect(refused.headers["retry-after"]).toBe("1");
    expect(forwarded.filter(({ headers }) => headers["kv-write-id"] === writeId)).toEqual([]);
    for (const request of UNCOUNTED)
      expect([request, await statusesOf(EXCESS, request)]).toEqual([request, new Set([200])]);
    // HAProxy could not refuse it without resetting the connection.
    const large = { method: "POST", target: "/v1/batch", body: Buffer.alloc(2 * 1024 * 1024) };
    for (const request of program === HAPROXY ? [large] : [])
      expect(await statusesOf(1, request)).toEqual(new Set([200]));

    released.resolve();
    await held;
    expect(await statusesOf(1, put)).toEqual(new Set([200]));
  });

  test("leaves no idle connections that keep out new clients", async () => {
    const { port } = await startProxyWithStubs(program, () => ({ status: 200 }), {
      requestsMax: REQUESTS_MAX,
    });
    using sockets = new DisposableStack();
    for (let nth = 0; nth < CONNECTIONS; nth++) {
      const socket = sockets.adopt(connect(port, "127.0.0.1"), (it) => it.destroy());
      socket.write("GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n");
      // Well below the 80 s after which the proxy closes an idle connection anyway.
      const [response] = await once(socket, "data", { signal: AbortSignal.timeout(30_000) });
      expect(String(response)).toMatch(/^HTTP\/1.1 200/);
    }
  });
});

describe.skipIf(!needs(NGINX.program))("nginx: a write beyond the limit", () => {
  /** One request holds the only place. The queue's length is as for 1 a second, but it passes `rate`. */
  async function startFull(status: number, rate: string) {
    const started = await startProxyWithStubs(
      NGINX,
      ({ target }) => (target.includes("held") ? "hang" : { status }),
      { requestsMax: 1, longReadTimeoutMs: 600_000, edits: [["rate=1r/s", 1, `rate=${rate}`]] },
    );
    const put = (key: string, query: string) =>
      send({ port: started.port, method: "PUT", target: `/v1/kv/b/${key}?${query}` });
    put("held", PATIENT).catch(() => undefined);
    await eventually(() => expect(started.forwarded).toHaveLength(1));
    return { put, forwarded: started.forwarded };
  }

  test("is refused only if it would wait for most of its timeout", async () => {
    const { put } = await startFull(204, "1r/m");
    expect(await put("k", "timeout=2400")).toMatchObject({ status: 204 });

    // Two may wait, which takes minutes here. A patient write could be the fifteenth.
    const writes = Array.from({ length: 3 }, () => put("k", "timeout=2400"));

    expect(JSON.parse((await Promise.race(writes)).body)).toMatchObject({
      code: "overloaded",
      outcome: "not-applied",
    });
  });

  test("is not retried after a node's 504, because it cannot use the budget", async () => {
    const { put, forwarded } = await startFull(504, "100r/s");
    expect(await put("k", PATIENT)).toMatchObject({ status: 504 });
    expect(forwarded).toHaveLength(2);
  });

  test("is retried after a 503", async () => {
    const { put, forwarded } = await startFull(503, "100r/s");
    expect(await put("k", PATIENT)).toMatchObject({ status: 503 });
    expect(forwarded).toHaveLength(3);
  });
});

test.skipIf(!needs(HAPROXY.program))(
  "HAProxy refuses long polls and streams beyond KV_WAITING_MAX, and serves other requests",
  async () => {
    const released = Promise.withResolvers<void>();
    const { port, forwarded } = await startProxyWithStubs(
      HAPROXY,
      async ({ target }) => {
        if (target.includes("held")) await released.promise;
        return { status: 200 };
      },
      { longReadTimeoutMs: 600_000, edits: [["KV_WAITING_MAX 1213", 1, "KV_WAITING_MAX 2"]] },
    );
    const poll = (key: string) => send({ port, target: `/v1/kv/b/${key}?wait&${PATIENT}` });
    const held = Promise.all([poll("held"), poll("held")]);
    await eventually(() => expect(forwarded).toHaveLength(2));

    expectProblem(await poll("k"), "overloaded", { retryAfterMs: 1_000 });
    const headers = { Accept: "text/event-stream", "Last-Event-ID": "c1" };
    expect(await send({ port, target: "/v1/changes/b", headers })).toMatchObject({
      status: 200,
      body: expect.stringMatching(/^retry: 1000\nid: c1\nevent: problem\ndata: .*"overloaded"/),
    });
    expect(await send({ port, target: "/v1/kv/b/k" })).toMatchObject({ status: 200 });
    expect(await send({ port, method: "PUT", target: "/v1/kv/b/k?lease" })).toMatchObject({
      status: 200,
    });

    released.resolve();
    await held;
    await eventually(async () => expect(await poll("k")).toMatchObject({ status: 200 }));
  },
);
