// The real proxy in front of stub nodes. It gives each batch a write id (idempotency key), and sets KV-Attempt: 2 on a
// retry if the first attempt may have been applied.
import { expect, test } from "vitest";
import type { StubResponse, ReceivedRequest } from "../../support/fakes/stub-node.ts";
import { NGINX } from "../../support/proxy/proxy-programs.ts";
import { expectProblem } from "../../support/proxy/proxy-with-stubs.ts";
import { describeEachProxyAndSize } from "../../support/proxy/each-proxy.ts";
import { send, sendBytes } from "../../support/http/raw-http.ts";

const MiB = 1024 * 1024;
const BATCH = { method: "POST", target: "/v1/batch", body: "{}" };
const BATCH_RESPONSE: StubResponse = { status: 207, body: "results" };
const GENERATED_ID = expect.stringMatching(/^[0-9a-f-]{32,36}$/) as string;
const TIMEOUT_MS = 1_500;

function problem(status: number): StubResponse {
  return { status, body: `the node's ${status}` };
}

function writeIdsAndAttempts(forwarded: readonly ReceivedRequest[]): unknown[][] {
  return forwarded.map(({ headers }) => [headers["kv-write-id"], headers["kv-attempt"]]);
}

// `start(handler)` runs the proxy in front of `size` stubs, and `forwarded` lists the requests that they received. A
// handler gets the attempt number `nth`, and returns a response, "reset" (the connection) or "hang".
describeEachProxyAndSize("batches", ({ program, size, start }) => {
  test("a batch of 4 MiB is forwarded unchanged, and nginx rejects one byte more", async () => {
    const { port, forwarded } = await start(() => BATCH_RESPONSE);
    const large = { ...BATCH, port, target: "/v1/batch?timeout=5000", body: "x".repeat(4 * MiB) };
    expect(await send(large)).toMatchObject(BATCH_RESPONSE);
    expect(forwarded.map(({ target }) => target)).toEqual([large.target]);
    expect(forwarded[0]?.body.equals(Buffer.from(large.body))).toBe(true);
    if (program !== NGINX) return;
    expectProblem(await send({ ...large, body: `${large.body}x` }), "value-too-large");
    expect(forwarded).toHaveLength(1);
  });

  test.each([
    // Columns: name, what the first node does, query, KV-Attempt of the retry.
    ["a lost response", "reset", "", "2"],
    ["a hung node", "hang", "", "2"],
    ["a lost response to a batch with ?timeout=5000", "reset", "?timeout=5000", "2"],
    ["a 503", problem(503), "", "1"],
  ] as const)(
    "after %s, the proxy retries the batch with the same write id",
    async (_what, failure, query, attempt) => {
      const { port, forwarded } = await start((_, nth) => (nth === 1 ? failure : BATCH_RESPONSE), {
        readTimeoutMs: TIMEOUT_MS,
      });
      const body = "x".repeat(MiB);
      expect(await send({ ...BATCH, port, target: `/v1/batch${query}`, body })).toMatchObject(
        BATCH_RESPONSE,
      );
      const [first, second] = forwarded;
      expect(writeIdsAndAttempts(forwarded)).toEqual([
        [GENERATED_ID, "1"],
        [first?.headers["kv-write-id"], attempt],
      ]);
      // The retry goes to the same node only if there is no other.
      expect(second?.node === first?.node).toBe(size === 1);
      expect(second?.body.equals(Buffer.from(body))).toBe(true);
    },
  );

  test.runIf(size > 1)("no batch fails while one node is dead", async () => {
    const { port, nodes, forwarded } = await start(() => BATCH_RESPONSE);
    await nodes[0].close();
    for (let nth = 0; nth < 20; nth += 1)
      expect(await send({ ...BATCH, port })).toMatchObject(BATCH_RESPONSE);
    expect(forwarded).toHaveLength(20);
  });

  test("if nodes reset every connection, a batch is sent twice with the client's write id, then gets 502", async () => {
    const { port, forwarded } = await start(() => "reset");
    const headers = { "KV-Write-Id": "mine" };
    expectProblem(await send({ ...BATCH, port, headers }), "gateway-unavailable");
    expect(writeIdsAndAttempts(forwarded)).toEqual([
      ["mine", undefined],
      ["mine", "2"],
    ]);
  });

  test("a client's own retry (KV-Attempt: 2) without a write id gets no generated id, and is not retried", async () => {
    const { port, forwarded } = await start(() => "reset");
    const headers = { "KV-Attempt": "2" };
    expectProblem(await send({ ...BATCH, port, headers }), "gateway-unavailable");
    expect(writeIdsAndAttempts(forwarded)).toEqual([[undefined, "2"]]);
  });

  test("a batch above 1 MiB is retried by nginx, but not by HAProxy", async () => {
    const { port, forwarded } = await start(() => "reset");
    const body = "x".repeat(MiB + 1);
    expectProblem(await send({ ...BATCH, port, body }), "gateway-unavailable");
    expect(forwarded).toHaveLength(program === NGINX ? 2 : 1);
  });

  test("a node's rejection reaches the client", async () => {
    const { port } = await start(({ headers }) => problem(Number(headers["x-status"])));
    for (const status of [400, 401, 413, 429, 500, 503, 507]) {
      const headers = { "X-Status": status };
      expect(await send({ ...BATCH, port, headers })).toMatchObject(problem(status));
    }
  });

  test("a batch with malformed chunked encoding gets 400 and is not forwarded", async () => {
    const { port, forwarded } = await start(() => BATCH_RESPONSE);
    const head =
      "POST /v1/batch HTTP/1.1\r\nHost: kv\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n";
    expect(await sendBytes({ port, bytes: `${head}2\r\n{}\r\nzz\r\n` })).toMatchObject({
      status: 400,
    });
    expect(forwarded).toEqual([]);
  });

  test("a POST to a path that only resembles /v1/batch gets 404 and is not forwarded", async () => {
    const { port, forwarded } = await start(() => BATCH_RESPONSE);
    for (const target of ["/v1/batch/", "/v1/batches", "/metrics/../v1/batch", "/v1/%62atch"]) {
      expect((await send({ ...BATCH, port, target })).status).toBe(404);
    }
    expect(forwarded).toEqual([]);
  });
});
