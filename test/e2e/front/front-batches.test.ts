import { expect, onTestFinished, test } from "vitest";
import type { Answer, Delivery } from "../../support/fakes/stub-node.ts";
import { formerRelease, needsFormer, RELEASE_0_5_0 } from "../../support/former/release.ts";
import { startFront } from "../../support/front/front.ts";
import { NGINX } from "../../support/front/front-programs.ts";
import { expectProblem, frontStubs } from "../../support/front/fronted-stubs.ts";
import { describeFronts } from "../../support/front/fronts.ts";
import { send, sendBytes } from "../../support/http/raw-http.ts";
import { startCluster } from "../../support/processes/cluster.ts";

const MiB = 1024 * 1024;
const BATCH = { method: "POST", target: "/v1/batch", body: "{}" };
const DONE: Answer = { status: 207, body: "results" };
const ID = expect.stringMatching(/^[0-9a-f-]{32,36}$/) as string;
const TIMEOUT_MS = 1_500;

function problem(status: number): Answer {
  return { status, body: `the node's ${status}` };
}

/** A node from before batches took a write id. */
function olderNode({ headers }: Delivery): Answer {
  return headers["kv-write-id"] === undefined ? DONE : problem(400);
}

function marksOf(deliveries: readonly Delivery[]): unknown[][] {
  return deliveries.map(({ headers }) => [headers["kv-write-id"], headers["kv-attempt"]]);
}

describeFronts("batches", (program) => {
  test("4 MiB reach a node as they were sent, and one more byte does not", async () => {
    const { port, deliveries } = await frontStubs(program, () => DONE);
    const large = { ...BATCH, port, target: "/v1/batch?timeout=5000", body: "x".repeat(4 * MiB) };
    expect(await send(large)).toMatchObject(DONE);
    expect(deliveries.map(({ target }) => target)).toEqual([large.target]);
    expect(deliveries[0]?.body.equals(Buffer.from(large.body))).toBe(true);
    const larger = await send({ ...large, body: `${large.body}x` }).catch((error: unknown) => {
      // HAProxy may close the connection while the client is still sending.
      if (program === NGINX) throw error;
    });
    if (larger !== undefined) expectProblem(larger, "value-too-large");
    expect(deliveries).toHaveLength(1);
  });

  test.each([
    ["a lost response", "reset", "", "2"],
    ["a hung node", "hang", "", "2"],
    ["a lost response, with a long timeout,", "reset", "?timeout=5000", "2"],
    ["a 503", problem(503), "", "1"],
  ] as const)("after %s another node gets the same id", async (_what, failure, query, attempt) => {
    const { port, deliveries } = await frontStubs(
      program,
      (_, nth) => (nth === 1 ? failure : DONE),
      { readTimeoutMs: TIMEOUT_MS },
    );
    const body = "x".repeat(MiB);
    expect(await send({ ...BATCH, port, target: `/v1/batch${query}`, body })).toMatchObject(DONE);
    const [first, second] = deliveries;
    expect(marksOf(deliveries)).toEqual([
      [ID, "1"],
      [first?.headers["kv-write-id"], attempt],
    ]);
    expect(second?.node).not.toBe(first?.node);
    expect(second?.body.equals(Buffer.from(body))).toBe(true);
  });

  test("a dead node costs no batch", async () => {
    const { port, nodes, deliveries } = await frontStubs(program, () => DONE);
    await nodes[1].close();
    for (let nth = 0; nth < 20; nth += 1)
      expect(await send({ ...BATCH, port })).toMatchObject(DONE);
    expect(deliveries).toHaveLength(20);
  });

  test("two lost responses: 502, outcome unknown; the client's id is kept", async () => {
    const { port, deliveries } = await frontStubs(program, () => "reset");
    const headers = { "KV-Write-Id": "mine" };
    expectProblem(await send({ ...BATCH, port, headers }), "gateway-unavailable");
    expect(marksOf(deliveries)).toEqual([
      ["mine", undefined],
      ["mine", "2"],
    ]);
  });

  test("a retry without an id gets none, and one attempt", async () => {
    const { port, deliveries } = await frontStubs(program, () => "reset");
    const headers = { "KV-Attempt": "2" };
    expectProblem(await send({ ...BATCH, port, headers }), "gateway-unavailable");
    expect(marksOf(deliveries)).toEqual([[undefined, "2"]]);
  });

  test("above 1 MiB only nginx retries", async () => {
    const { port, deliveries } = await frontStubs(program, () => "reset");
    const body = "x".repeat(MiB + 1);
    expectProblem(await send({ ...BATCH, port, body }), "gateway-unavailable");
    expect(deliveries).toHaveLength(program === NGINX ? 2 : 1);
  });

  test("a node's rejection reaches the client", async () => {
    const { port } = await frontStubs(program, ({ headers }) =>
      problem(Number(headers["x-status"])),
    );
    for (const status of [400, 401, 413, 429, 503]) {
      const headers = { "X-Status": status };
      expect(await send({ ...BATCH, port, headers })).toMatchObject(problem(status));
    }
  });

  test("an older node gets the batch as the client sent it", async () => {
    const { port, deliveries } = await frontStubs(program, olderNode);
    expect(await send({ ...BATCH, port })).toMatchObject(DONE);
    const headers = { "KV-Write-Id": "mine" };
    expect(await send({ ...BATCH, port, headers })).toMatchObject(problem(400));
    expect(marksOf(deliveries).slice(0, 3)).toEqual([
      [ID, "1"],
      [undefined, undefined],
      ["mine", undefined],
    ]);
  });

  test.each([1, 2])(
    "among older nodes, nothing follows a lost response to attempt %i that could be applied",
    async (lost) => {
      const { port, deliveries } = await frontStubs(program, (delivery, nth) =>
        nth === lost ? "reset" : olderNode(delivery),
      );
      expectProblem(await send({ ...BATCH, port }), "gateway-unavailable");
      expect(marksOf(deliveries)).toEqual([
        [ID, "1"],
        lost === 1 ? [ID, "2"] : [undefined, undefined],
      ]);
    },
  );

  test.runIf(program === NGINX)("among older nodes, a dead one costs no batch", async () => {
    const { port, nodes } = await frontStubs(program, olderNode);
    await nodes[1].close();
    for (let nth = 0; nth < 20; nth += 1)
      expect(await send({ ...BATCH, port })).toMatchObject(DONE);
  });

  test.skipIf(!needsFormer())("real nodes of release 0.5.0 run them", async () => {
    const { main } = formerRelease(RELEASE_0_5_0);
    const cluster = await startCluster({ nodes: 1, main: () => main });
    onTestFinished(() => cluster.stop());
    const { host } = new URL(cluster.node("n1").url);
    const front = await startFront(program, { upstreams: [host, host, host] });
    onTestFinished(() => front.stop());
    const body = JSON.stringify({ operations: [{ op: "put", key: "k", value: "v" }] });
    const response = await send({ ...BATCH, port: front.port, body });
    expect(JSON.parse(response.body)).toMatchObject({ results: [{ status: 204 }] });
  });

  test("a malformed chunk reaches no node", async () => {
    const { port, deliveries } = await frontStubs(program, () => DONE);
    const head =
      "POST /v1/batch HTTP/1.1\r\nHost: kv\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n";
    expect(await sendBytes({ port, bytes: `${head}2\r\n{}\r\nzz\r\n` })).toMatchObject({
      status: 400,
    });
    expect(deliveries).toEqual([]);
  });

  test("POST to a similar path reaches no node", async () => {
    const { port, deliveries } = await frontStubs(program, () => DONE);
    for (const target of ["/v1/batch/", "/v1/batches", "/metrics/../v1/batch", "/v1/%62atch"]) {
      expect((await send({ ...BATCH, port, target })).status).toBe(404);
    }
    expect(deliveries).toEqual([]);
  });
});
