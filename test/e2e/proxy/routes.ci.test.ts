// Which requests the real proxy forwards to its stub nodes, and with which headers.
// A stub responds, or returns "reset" to reset the connection; `nth` is the attempt number. `expectProblem` expects the
// proxy's own JSON error. /v1/kv64 takes base64 keys, and ?explain is an operator's view of a key's replicas.
import { Agent } from "node:http";
import { describe, expect, test } from "vitest";
import type { ProxyProgram } from "../../support/proxy/proxy.ts";
import { expectProblem, startProxyWithStubs } from "../../support/proxy/proxy-with-stubs.ts";
import { HAPROXY, NGINX } from "../../support/proxy/proxy-programs.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { longestChangesRequest } from "../../support/longest-changes-request.ts";
import { needs } from "../../support/needs.ts";
import { send, sendBytes, type RawResponse } from "../../support/http/raw-http.ts";

const KEY_PATH = "/v1/kv/b/k";
const MiB = 1024 * 1024;
const NO_CONTENT = { status: 204 };
const FOUND = { status: 200, body: "value" };

/** Headers that make the proxy close the connection after its response. */
const HOST = "Host: kv\r\nConnection: close\r\n";
const CHUNKED = `${HOST}Transfer-Encoding: chunked\r\n\r\n`;

/** HAProxy rejects unparsable input before our rules run, so only nginx returns a problem document. */
function expectParseError(program: ProxyProgram, response: RawResponse, members: object): void {
  expect(response.status).toBe(400);
  if (program === NGINX) expectProblem(response, "request-invalid", { ...members });
}

type LabelledCase = readonly [name: string, text: string];

/** nginx decodes a path before routing it. HAProxy does not, and a node treats these paths as keys. */
const PATH_TRAVERSALS: readonly LabelledCase[] = [
  ["dot segments that leave /v1/kv", "/v1/kv/b/../../../metrics"],
  ["encoded dot segments that leave /v1/kv", "/v1/kv/%2e%2e/%2E%2e/metrics"],
  ["dot segments with encoded slashes", "/v1/kv/b/..%2f..%2f..%2fmetrics"],
];

const REJECTED_BY_NGINX: readonly LabelledCase[] = [
  ["NUL in the path", `GET /v1/kv/b/%00 HTTP/1.1\r\n${HOST}\r\n`],
  ["a broken escape", `GET /v1/kv/b/%zz HTTP/1.1\r\n${HOST}\r\n`],
  ["a path above the root", `GET /v1/../../x HTTP/1.1\r\n${HOST}\r\n`],
  ["an unknown version", `GET ${KEY_PATH} HTTP/9.0\r\n${HOST}\r\n`],
];

/** A generated id: 32 hex digits from nginx, a UUID from HAProxy. */
const GENERATED_ID = /^[0-9a-f-]{32,36}$/;

describeEachProxy("forwarded requests", (program) => {
  test.each([
    ["%2F in a key", "/v1/kv/b/a%2Fb"],
    ["doubled slashes", "/v1/kv/b/a//b//"],
    ["an empty segment that .. cancels", "/v1/kv/b//%2e%2e/%2e%2e/k"],
    ["an encoded dot segment that stays below the route", "/v1/kv/b/x/%2e%2E/y"],
    ["a trailing slash", "/v1/kv/b/k/"],
    ["lower and upper case escapes", "/v1/kv/b/%e2%82%AC"],
    ["an unnecessary escape", "/v1/kv/b/%6B"],
    ["a base64 key", "/v1/kv64/b/AP8"],
    ["a change feed request", "/v1/changes/b?prefix=a%2Fb&since=x-_&wait&timeout=250"],
    ["a query", "/v1/kv/b/k?r=1&w=all&timeout=250"],
    ["a key that contains &explain", "/v1/kv/b/a&explain"],
    ["a key of 1,024 bytes, all percent-encoded", `/v1/kv/b/${"%C3".repeat(1024)}`],
  ])("the path and query are forwarded byte for byte: %s", async (_name, target) => {
    // `forwarded` lists the requests that reach a stub node.
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    await send({ port, target });
    await send({ port, method: "PUT", target, body: "v" });
    expect(forwarded.map((received) => received.target)).toEqual([target, target]);
  });

  test("the longest change feed cursor is forwarded, even if it is in both the URL and Last-Event-ID", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    const { target, cursor } = longestChangesRequest();
    await send({ port, target, headers: { "Last-Event-ID": cursor } });
    expect(forwarded).toMatchObject([{ target, headers: { "last-event-id": cursor } }]);
  });

  test("the trace context reaches the node", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    const headers = { traceparent: `00-${"a".repeat(32)}-${"b".repeat(16)}-01` };
    await send({ port, target: KEY_PATH, headers });
    await send({ port, method: "PUT", target: KEY_PATH, headers, body: "v" });
    expect(forwarded).toMatchObject([{ headers }, { headers }]);
  });

  test("the proxy adds a KV-Write-Id to writes that lack one, keeps a client's, and adds none to reads", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    const headers = { "KV-Write-Id": "cart:17.a_b-c" };
    await send({ port, method: "PUT", target: KEY_PATH, body: "v" });
    await send({ port, method: "DELETE", target: KEY_PATH });
    await send({ port, method: "PUT", target: KEY_PATH, headers, body: "v" });
    await send({ port, method: "DELETE", target: KEY_PATH, headers });
    await send({ port, target: KEY_PATH });
    await send({ port, method: "HEAD", target: KEY_PATH });
    const ids = forwarded.map((received) => received.headers["kv-write-id"]);
    const generated = expect.stringMatching(GENERATED_ID);
    const own = headers["KV-Write-Id"];
    expect(ids).toEqual([generated, generated, own, own, undefined, undefined]);
    expect(ids[0]).not.toBe(ids[1]);
  });

  test("the Authorization header reaches the node", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    await send({ port, target: KEY_PATH, headers: { Authorization: "Bearer a.b" } });
    expect(forwarded[0]?.headers.authorization).toBe("Bearer a.b");
  });

  test("the proxy and the node use the same KV-Request-Id, which is the client's if that is valid", async () => {
    const { proxy, port, forwarded } = await startProxyWithStubs(program, () => "reset");
    const instances: unknown[] = [];
    for (const id of ["req-1", 'no"id', ""]) {
      const response = await send({ port, target: KEY_PATH, headers: { "KV-Request-Id": id } });
      expect(response.headers["kv-request-id"]).toMatch(id === "req-1" ? /^req-1$/ : GENERATED_ID);
      instances.push(JSON.parse(response.body).instance);
      await proxy.accessLog(instances.length);
    }
    const delivered = forwarded.map(({ headers }) => headers["kv-request-id"]);
    // Each request is reset and retried, so its id reaches the nodes twice.
    expect(delivered).toEqual(instances.flatMap((instance) => [instance, instance]));
    const logged = (await proxy.accessLog(3)).map((line) => line["request_id"]);
    expect(logged).toEqual(instances);
  });

  test("an ETag, a 4 KiB context and a 4 KiB session token pass unchanged in both directions", async () => {
    const headers = {
      "content-type": "text/html",
      etag: '"0f0f"',
      "kv-context": "c".repeat(4096),
      "kv-session": "s".repeat(4096),
    };
    const { port, forwarded } = await startProxyWithStubs(program, () => ({
      ...FOUND,
      headers,
      body: "v".repeat(999),
    }));
    const response = await send({
      port,
      target: KEY_PATH,
      headers: { "accept-encoding": "gzip", ...headers },
    });
    expect(response.headers).toMatchObject(headers);
    expect(response.headers["content-encoding"]).toBeUndefined();
    expect(response.body).toHaveLength(999);
    expect(forwarded[0]?.headers).toMatchObject(headers);
  });

  test("a listing is forwarded with its query unchanged, and is retried like a read", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () =>
      forwarded.length === 1 ? "reset" : FOUND,
    );
    const target = "/v1/kv/b/?prefix=a%2Fb%00%ff&limit=7&cursor=x-_&start=a%2F1&end=a%2F9&reverse";
    expect((await send({ port, target })).status).toBe(200);
    expect(forwarded.map((received) => received.target)).toEqual([target, target]);
  });

  test("the type URL in the proxy's error response is served by a node", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => FOUND);
    const { type } = JSON.parse((await send({ port, target: "/nowhere" })).body);
    expect(await send({ port, target: type })).toMatchObject(FOUND);
    expect(forwarded.map((received) => received.target)).toEqual(["/v1/errors/route-not-found"]);
  });

  test("90 requests are spread over the nodes and reuse their connections", async () => {
    const { port, nodes, forwarded } = await startProxyWithStubs(program, () => FOUND);
    const agent = new Agent({ keepAlive: true, maxSockets: 1 }); // one client connection, one worker
    for (let nth = 0; nth < 90; nth += 1) await send({ port, target: KEY_PATH, agent });
    agent.destroy();
    for (const { address, connectionsUsed } of nodes) {
      expect(forwarded.filter(({ node }) => node === address).length).toBeGreaterThan(5);
      expect(connectionsUsed()).toBeLessThan(5); // HAProxy closes some idle connections every 5 s
    }
  });
});

describeEachProxy("blocked and locally handled requests", (program) => {
  test.each([
    ["the console", "/"],
    ["the console's files", "/console/icon.svg"],
    ["the playground", "/playground/"],
    ["nodes' health", "/livez"],
    ["nodes' readiness", "/readyz"],
    ["metrics", "/metrics"],
    ["operators' routes", "/v1/cluster"],
    ["the console's node list", "/v1/nodes"],
    ["a profile", "/v1/debug/cpu-profile?seconds=1"],
    ["options and log lines", "/v1/debug/state"],
    ["a route that only starts like /v1/kv", "/v1/kvx/b/k"],
    ["the route without its slash", "/v1/kv"],
    ["a change feed without a bucket", "/v1/changes"],
    ["a doubled slash before the route", "//v1/kv/b/k"],
    ["the proxy's internal error page", "/problem"],
    ["encoded dot segments alone", "/%2e%2e/metrics"],
    ["dot segments that lead into /v1/kv", "/metrics/../v1/kv/b/k"],
    ["encoded dot segments that lead into /v1/kv", "/v1/cluster/%2e%2e/kv/b/k"],
    ["an encoded route", "/%761/kv/b/k"],
    ["the operators' ?explain query", "/v1/kv/b/k?explain"],
    ["?explain among other parameters", "/v1/kv/b/k?r=1&explain&w=1"],
    ["?explain with a value", "/v1/kv/b/k?explain=1"],
    ["percent-encoded explain", "/v1/kv/b/k?%65xpl%61in"],
    ["?explain for a base64 key", "/v1/kv64/b/AP8?explain"],
    ...(program === NGINX ? PATH_TRAVERSALS : []),
  ] satisfies LabelledCase[])("does not forward %s: %s", async (_name, target) => {
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    const response = await send({ port, target });
    // Paths above the root and paths with fragments are malformed targets, not unknown routes.
    if (response.status === 400) expectProblem(response, "request-invalid");
    else expectProblem(response, "route-not-found");
    const put = await send({ port, method: "PUT", target, body: "v" });
    expect(put.status).toBe(response.status);
    expect(forwarded).toHaveLength(0);
  });

  test("forwards a read of the history, but not a purge", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    const target = "/v1/history/b?key=k";
    await send({ port, target });
    expect((await send({ port, method: "DELETE", target })).status).toBe(404);
    expect(forwarded.map(({ method }) => method)).toEqual(["GET"]);
  });

  test("queries that only resemble ?explain, such as ?explanation and ?x=explain, are forwarded", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    for (const query of ["explanation", "x=explain", "x=1?explain2", "unexplain=1"]) {
      await send({ port, target: `${KEY_PATH}?${query}` });
    }
    expect(forwarded).toHaveLength(4);
  });

  test.runIf(program === NGINX)(
    "TRACE is rejected with an Allow header that lists a key's methods",
    async () => {
      const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
      const response = await sendBytes({
        port,
        bytes: `TRACE ${KEY_PATH} HTTP/1.1\r\n${HOST}\r\n`,
      });
      expectProblem(response, "method-not-allowed");
      expect(response.headers["allow"]).toBe("GET, HEAD, PUT, DELETE, PATCH, POST");
      expect(forwarded).toHaveLength(0);
    },
  );

  test("a CORS preflight is forwarded, and the node's CORS and Date headers are returned", async () => {
    const date = "Thu, 01 Jan 2026 12:00:00 GMT";
    const headers = { "access-control-allow-origin": "https://app.example.com", date };
    const { port, forwarded } = await startProxyWithStubs(program, () => ({
      ...NO_CONTENT,
      headers,
    }));
    const preflight = { origin: "https://app.example.com", "access-control-request-method": "PUT" };
    const response = await send({ port, method: "OPTIONS", target: KEY_PATH, headers: preflight });
    expect(response).toMatchObject({ status: 204, headers });
    expect(forwarded).toMatchObject([{ method: "OPTIONS", headers: preflight }]);
  });

  test("the proxy serves /healthz without contacting a node", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    expect(await send({ port, target: "/healthz" })).toMatchObject({ status: 200 });
    expect(forwarded).toHaveLength(0);
  });
});

describeEachProxy("limits and malformed requests", (program) => {
  // nginx enforces only the 4 MiB limit of a batch. The node rejects all other large bodies (releases.slow.test.ts).
  const tooLarge = 4 * MiB + 1;
  const expectTooLarge = (response: RawResponse, forwarded: readonly unknown[]): void => {
    if (program === NGINX) expectProblem(response, "value-too-large", { writeId: "w-1" });
    expect(forwarded).toHaveLength(program === NGINX ? 1 : 2);
  };

  test("a value of 1 MiB is forwarded, and only nginx itself rejects one above 4 MiB", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    const value = Buffer.alloc(MiB, "v");
    const atLimit = await send({ port, method: "PUT", target: KEY_PATH, body: value });
    expect(atLimit.status).toBe(204);
    expect(forwarded[0]?.body.equals(value)).toBe(true);

    const headers = { "KV-Write-Id": "w-1", "Content-Length": tooLarge };
    const overLimit = await send({
      port,
      method: "PUT",
      target: KEY_PATH,
      headers,
      body: Buffer.alloc(tooLarge, "v"),
    });
    expectTooLarge(overLimit, forwarded);
  });

  test("a chunked value of 1 MiB is forwarded, and only nginx itself rejects one above 4 MiB", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    const chunked = (length: number): string =>
      `PUT ${KEY_PATH} HTTP/1.1\r\nKV-Write-Id: w-1\r\n${CHUNKED}` +
      `${length.toString(16)}\r\n${"v".repeat(length)}\r\n0\r\n\r\n`;
    expect(await sendBytes({ port, bytes: chunked(MiB) })).toMatchObject({ status: 204 });
    expect(forwarded[0]?.body).toHaveLength(MiB);
    const overLimit = await sendBytes({ port, bytes: chunked(tooLarge) });
    expectTooLarge(overLimit, forwarded);
  });

  test.each([
    ["no Host", `GET ${KEY_PATH} HTTP/1.1\r\nConnection: close\r\n\r\n`],
    ...(program === NGINX ? REJECTED_BY_NGINX : []),
  ] satisfies LabelledCase[])("a request with %s gets 400", async (_name, bytes) => {
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    expectProblem(await sendBytes({ port, bytes }), "request-invalid");
    expect(forwarded).toHaveLength(0);
  });

  test.each([
    ["text that is not HTTP", "hello\r\n\r\n"],
    ["a fragment", `GET ${KEY_PATH}#f HTTP/1.1\r\n${HOST}\r\n`],
    ["?explain behind a fragment", `GET ${KEY_PATH}#?explain HTTP/1.1\r\n${HOST}\r\n`],
    ["a read with a broken chunk", `GET ${KEY_PATH} HTTP/1.1\r\n${CHUNKED}zz\r\n`],
    ["a broken chunk", `PUT ${KEY_PATH} HTTP/1.1\r\nKV-Write-Id: w-1\r\n${CHUNKED}zz\r\n`],
    [
      "an unknown transfer encoding",
      `PUT ${KEY_PATH} HTTP/1.1\r\nKV-Write-Id: w-1\r\n${HOST}Transfer-Encoding: gzip\r\n\r\n`,
    ],
  ])("an unparsable request gets 400: %s", async (_name, bytes) => {
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    const response = await sendBytes({ port, bytes });
    expectParseError(program, response, bytes.startsWith("PUT") ? { writeId: "w-1" } : {});
    expect(forwarded).toHaveLength(0);
  });

  test("a request line above 8 KiB gets 414, and a header above 16 KiB gets 431", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    const long = "k".repeat(16_384);
    expectProblem(await send({ port, target: `${KEY_PATH}${long}` }), "uri-too-long");
    const headers = { "KV-Context": long };
    expectProblem(await send({ port, target: KEY_PATH, headers }), "headers-too-large");
    expect(forwarded).toHaveLength(0);
  });
});

describe.skipIf(!needs(NGINX.program))("nginx: access log", () => {
  // Node.js gives a child process sockets for its pipes, as systemd does for the journal.
  test("goes to stderr by default, also if that is a socket", async () => {
    const unedited: ProxyProgram = {
      ...NGINX,
      logEdit: () => ["kv_json", "all", "kv_json"],
      accessLog: undefined,
    };
    const { proxy, port } = await startProxyWithStubs(unedited, () => FOUND);
    await send({ port, target: KEY_PATH });
    await expect
      .poll(() => proxy.output(), { timeout: 30_000 })
      .toContain('"path":"/v1/kv/b/","status":"200"');
  });

  test("logs the nodes tried and the write id, but never the key", async () => {
    const { proxy, port, nodes, forwarded } = await startProxyWithStubs(NGINX, (_, nth) =>
      nth === 1 ? "reset" : NO_CONTENT,
    );
    const headers = { "KV-Write-Id": 'a"b' };
    await send({ port, method: "PUT", target: "/v1/kv/b/secret?w=1", headers, body: "v" });
    // accessLog(n) waits for n lines.
    const [put] = await proxy.accessLog(1);
    await send({ port, target: "/metrics" });
    const [, other] = await proxy.accessLog(2);
    expect(put).toMatchObject({
      method: "PUT",
      path: "/v1/kv/b/",
      status: "204",
      write_id: 'a"b',
      attempt: "2",
      upstream_addr: forwarded.map(({ node }) => node).join(" : "),
      upstream_status: "502 : 204",
      duration_s: expect.any(Number),
    });
    expect(JSON.stringify(put)).not.toContain("secret");
    expect(nodes.map(({ address }) => address)).toContain(forwarded[0]?.node);
    expect(other).toMatchObject({ method: "GET", path: "/metrics", status: "404" });
    await send({ port, target: "/v1/changes/b?prefix=secret" });
    expect((await proxy.accessLog(3))[2]).toMatchObject({ method: "GET", path: "/v1/changes/b" });
  });

  test("with the level error, says why an attempt failed, but not its key", async () => {
    const { proxy, port } = await startProxyWithStubs(NGINX, () => "reset", {
      edits: [["stderr crit;", 1, "stderr error;"]],
    });
    await send({ port, method: "PUT", target: "/v1/kv/b/secret" });
    await send({ port, method: "POST", target: "/v1/kv/b/secret/", body: "v".repeat(100_000) });
    await proxy.accessLog(2);
    await expect.poll(() => proxy.output()).toContain("while reading response header");
    expect(await proxy.output()).not.toContain("secret");
  });

  test("logs a write that failed twice with its original method and both upstream statuses", async () => {
    const { proxy, port } = await startProxyWithStubs(NGINX, () => "reset");
    await send({ port, method: "DELETE", target: KEY_PATH });
    const [line] = await proxy.accessLog(1);
    expect(line).toMatchObject({
      method: "DELETE",
      status: "502",
      attempt: "2",
      upstream_status: "502 : 502",
    });
  });
});

describe.skipIf(!needs(HAPROXY.program))("HAProxy: access log", () => {
  test("logs the responding node, the retries and the write id, but never the key", async () => {
    const { proxy, port } = await startProxyWithStubs(HAPROXY, (_, nth) =>
      nth === 1 ? "reset" : NO_CONTENT,
    );
    const headers = { "KV-Write-Id": 'a"b', "KV-Request-Id": "req-1" };
    await send({ port, method: "PUT", target: "/v1/kv/b/secret?w=1", headers, body: "v" });
    // Each HAProxy thread logs after responding, so wait for the line to keep the order.
    const [put] = await proxy.accessLog(1);
    await send({ port, target: "/metrics" });
    const [, other] = await proxy.accessLog(2);
    expect(put).toMatchObject({
      method: "PUT",
      path: "/v1/kv/b/",
      status: "204",
      request_id: "req-1",
      write_id: 'a"b',
      retries: "+1", // on another node
      server: expect.stringMatching(/^kv[123]$/),
      duration_ms: expect.any(Number),
    });
    expect(JSON.stringify(put)).not.toContain("secret");
    expect(other).toMatchObject({ method: "GET", path: "/metrics", status: "404" });
    await send({ port, target: "/v1/changes/b?prefix=secret" });
    expect((await proxy.accessLog(3))[2]).toMatchObject({ method: "GET", path: "/v1/changes/b" });
  });
});

describeEachProxy("logs", (program) => {
  test("have no key of a request that fails, is too large, or has a mistyped target", async () => {
    const { proxy, port } = await startProxyWithStubs(program, () => "reset");
    const targets = [
      "/v1/kv/b/secret",
      "/v1/kv/b?prefix=secret",
      "/v1/kv/secret",
      "//v1/kv/b/secret",
      "/kv/b/secret",
      "/v1/keys/b/secret",
      "/v1/changes/b/secret",
      "/secret",
    ];
    for (const target of targets) await send({ port, target });
    const body = Buffer.alloc(5_000_000);
    // The proxy may close the connection while the body is still being sent.
    await Promise.allSettled([send({ port, method: "PUT", target: "/v1/kv/b/secret", body })]);
    await proxy.accessLog(targets.length + 1);
    expect(await proxy.output()).not.toContain("secret");
  });
});

describeEachProxy("TTL updates (PATCH) and increments (POST)", (program) => {
  // KV-Attempt: 1 tells a node that no earlier attempt can have been applied; 2 means that one may have been.
  test("the proxy marks an increment as a first attempt only if the proxy generated its write id", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => NO_CONTENT);
    const sent = [{}, { "KV-Attempt": "1" }, { "KV-Write-Id": "mine" }, { "KV-Attempt": "2" }];
    for (const headers of sent) await send({ port, method: "POST", target: KEY_PATH, headers });
    expect(forwarded.map(({ headers }) => [headers["kv-write-id"], headers["kv-attempt"]])).toEqual(
      [
        [expect.any(String), "1"],
        [expect.any(String), "1"],
        ["mine", undefined],
        [undefined, "2"],
      ],
    );
  });

  test.each([
    ["POST", "no response", ["1", "2"]],
    ["POST", "503", ["1", "1"]],
    ["PATCH", "no response", [undefined, "2"]],
    ["PATCH", "503", [undefined, undefined]],
  ])(
    "a %s that gets %s is retried on another node with the same write id (KV-Attempt: %j)",
    async (method, failure, attempts) => {
      const failed = failure === "503" ? { status: 503 } : "reset";
      const { port, forwarded } = await startProxyWithStubs(program, (_, nth) =>
        nth === 1 ? failed : NO_CONTENT,
      );
      for (const target of [KEY_PATH, "/v1/kv64/b/aw?timeout=5000"]) {
        expect(await send({ port, method, target })).toMatchObject({ status: 204 });
        const [first, second] = forwarded.slice(-2);
        expect(second?.node).not.toBe(first?.node);
        expect(second?.method).toBe(method);
        expect(first?.headers["kv-write-id"]).toBeDefined();
        expect(second?.headers["kv-write-id"]).toBe(first?.headers["kv-write-id"]);
        expect([first?.headers["kv-attempt"], second?.headers["kv-attempt"]]).toEqual(attempts);
      }
    },
  );

  test("an increment that all nodes reject with 503 keeps KV-Attempt: 1", async () => {
    const { port, forwarded } = await startProxyWithStubs(program, () => ({ status: 503 }));
    expect(await send({ port, method: "POST", target: KEY_PATH })).toMatchObject({ status: 503 });
    expect(new Set(forwarded.map(({ headers }) => headers["kv-attempt"]))).toEqual(new Set(["1"]));
  });
});
