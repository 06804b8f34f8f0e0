// Each client of a ProxyLoad writes a new key twice, reads it, and never retries. `keysWithWrongValue` lists the keys
// that lack their second value. A write that is applied twice in a row leaves no trace, so the tests of that overwrite
// the key between the proxy's two attempts.
import { randomUUID } from "node:crypto";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { ERRORS, type ErrorCode } from "../../../src/core/errors.ts";
import { FakeNode, type Behaviour, type SeenRequest } from "../../support/fakes/fake-node.ts";
import { startCluster, waitConnected, type Cluster } from "../../support/processes/cluster.ts";
import type { ClusterNode } from "../../support/processes/cluster-node.ts";
import { ProxyLoad } from "../../support/proxy/proxy-load.ts";
import { startProxy, type RunningProxy, type ProxyProgram } from "../../support/proxy/proxy.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { send, type RawResponse } from "../../support/http/raw-http.ts";
import { waitFor } from "../../support/processes/real-kv.ts";
import { forwardRequest } from "../backup/hanging-proxy.ts";

/** Long enough for a busy machine, but short, because a first attempt on a hung node waits this long. */
const REQUEST_TIMEOUT_MS = 4_000;
const READ_TIMEOUT_MS = 5_000;
/** Two attempts plus a margin. */
const CLIENT_TIMEOUT_MS = 2 * READ_TIMEOUT_MS + 4_000;
const CLIENTS = 8;

let cluster: Cluster;
let runningProxy: RunningProxy | undefined;
let load: ProxyLoad | undefined;
beforeAll(async () => {
  cluster = await startCluster({
    nodes: 3,
    nodeOptions: { requestTimeoutMs: String(REQUEST_TIMEOUT_MS) },
  });
});
afterEach(async () => {
  for (const node of Object.values(cluster.nodes)) node.resume();
  await load?.stop();
  await runningProxy?.stop();
  load = runningProxy = undefined;
});
afterAll(() => cluster.stop());

interface ProxiedCluster {
  readonly nodes: readonly [ClusterNode, ClusterNode, ClusterNode];
  readonly proxy: RunningProxy;
}

/** Restarts any shared node that the previous test left dead, and starts a new proxy in front of the nodes. */
async function start(program: ProxyProgram, relayToN1?: FakeNode): Promise<ProxiedCluster> {
  await cluster.recoverNodes();
  const [n1, n2, n3] = [cluster.node("n1"), cluster.node("n2"), cluster.node("n3")];
  const host = ({ url }: { url: string }): string => new URL(url).host;
  const upstreams = [host(relayToN1 ?? n1), host(n2), host(n3)] as const;
  runningProxy = await startProxy(program, { upstreams, readTimeoutMs: READ_TIMEOUT_MS });
  return { nodes: [n1, n2, n3], proxy: runningProxy };
}

function startLoad({ port }: RunningProxy): ProxyLoad {
  load = new ProxyLoad({ port, clients: CLIENTS });
  return load;
}

/** Waits until the node has no requests in flight. */
function waitUntilIdle({ url }: ClusterNode): Promise<true> {
  return waitFor("the node to have nothing in flight", async () => {
    const metrics = await (await fetch(`${url}/metrics`)).text();
    return metrics.split("\n").includes("kv_inflight_requests 0") || undefined;
  });
}

const directUrl = (path: string): string => `${cluster.node("n2").url}${path}`;

async function overwrite(path: string): Promise<void> {
  expect((await fetch(directUrl(path), { method: "PUT", body: "newer" })).status).toBe(204);
}

/**
 * Writes new keys through the proxy until one goes to n1 first. `intercept` handles that attempt in n1's place.
 * @returns the intercepted attempt, once the proxy has acknowledged the write
 */
async function interceptedWrite(program: ProxyProgram, intercept: Behaviour): Promise<SeenRequest> {
  let attempt: { readonly request: SeenRequest; readonly handled: unknown } | undefined;
  await using relay = await FakeNode.open((request) => {
    if (request.method !== "PUT")
      return forwardRequest(request, cluster.node("n1").url).catch(() => "reset");
    const handled = intercept(request);
    attempt = { request, handled };
    return handled;
  });
  const { port } = (await start(program, relay)).proxy;
  for (;;) {
    const target = `/v1/kv/default/${randomUUID()}`;
    expect(await send({ port, method: "PUT", target, body: "older" })).toMatchObject({
      status: 204,
    });
    if (attempt === undefined) continue;
    await attempt.handled;
    return attempt.request;
  }
}

function problemOf({ status, headers, body }: RawResponse): { outcome: string } {
  expect(headers["content-type"]).toBe("application/problem+json");
  const problem = JSON.parse(body) as { code: ErrorCode; outcome: string };
  expect(ERRORS[problem.code].status).toBe(status);
  return problem;
}

describeEachProxy("in front of real nodes", (program) => {
  test("when a node is killed, no request fails and no write is lost (N=3 W=2)", async () => {
    const { nodes, proxy } = await start(program);
    const [killed, ...others] = nodes;
    const clients = startLoad(proxy);
    await clients.waitForRequests(200);
    await killed.kill();
    await clients.waitForRequests(400);
    await clients.stop();
    expect(clients.failures).toEqual([]);
    for (const { url } of others) expect(await clients.keysWithWrongValue(url)).toEqual([]);
  });

  test("when a node is killed between a write and its response, the write is not applied twice", async () => {
    const { path } = await interceptedWrite(program, async (request) => {
      expect(await forwardRequest(request, cluster.node("n1").url)).toMatchObject({ status: 204 });
      await overwrite(request.path);
      await cluster.node("n1").kill();
      return "reset" as const;
    });
    expect(await (await fetch(directUrl(path))).text()).toBe("newer");
  });

  test("when a hung node runs a write that the proxy has retried elsewhere, the write is not applied twice", async () => {
    const delayed = await interceptedWrite(program, () => "hang");
    await overwrite(delayed.path);
    await forwardRequest(delayed, cluster.node("n1").url);
    expect(await (await fetch(directUrl(delayed.path))).text()).toBe("newer");
  });

  test("when a node is killed between a commit and its response, the transaction commits once", async () => {
    await cluster.recoverNodes();
    await fetch(directUrl("/v1/buckets/bank"), { method: "PUT", body: '{"mode": "strong"}' });
    let isKilled = false;
    await using relay = await FakeNode.open(async (request) => {
      const response = await forwardRequest(request, cluster.node("n1").url).catch(() => undefined);
      if (request.method !== "POST" || response?.status !== 200) return response ?? "reset";
      await cluster.node("n1").kill();
      isKilled = true;
      return "reset";
    });
    const { port } = (await start(program, relay)).proxy;
    const post = async (target: string, json: object): Promise<unknown> => {
      const response = await send({ port, method: "POST", target, body: JSON.stringify(json) });
      expect(response.status, response.body).toBe(200);
      return JSON.parse(response.body);
    };
    const keys = ["from", "to"].map((key) => ({ bucket: "bank", key: program.program + key }));
    const operations = keys.map((key, at) => ({ ...key, op: "increment", by: at === 0 ? -1 : 1 }));
    let count = 0;
    do {
      await post("/v1/transaction", { operations });
      count += 1;
      // oxlint-disable-next-line no-unmodified-loop-condition -- the relay sets it
    } while (!isKilled);
    expect(await post("/v1/transaction/read", { keys })).toMatchObject({
      results: [{ value: `-${count}` }, { value: `${count}` }],
    });
  });

  test("batched increments without write ids are applied once while one node hangs and another drains", async () => {
    const { nodes, proxy } = await start(program);
    const [hung, drained, other] = nodes;
    await fetch(`${other.url}/v1/buckets/counts`, { method: "PUT", body: '{"mode": "strong"}' });
    const keys = Array.from({ length: 24 }, (_, nth) => `${program.program}-${nth}`);
    const run = async (op: string, key: string, retry: object = {}): Promise<unknown> => {
      const body = JSON.stringify({ operations: [{ op, bucket: "counts", key, ...retry }] });
      const response = await send({ port: proxy.port, method: "POST", target: "/v1/batch", body });
      expect(response.status, response.body).toBe(207);
      const json = JSON.parse(response.body) as { results: { error?: Record<string, string> }[] };
      const { code, writeId } = json.results[0]?.error ?? {};
      // write-unknown means that the failing node is the key's Paxos proposer. The proxy does not retry that, so the
      // client does, with the returned write id. It is attempt 3 because the proxy may have made two.
      return code === "write-unknown" ? run(op, key, { writeId, attempt: 3 }) : json;
    };
    const expectAll = async (op: string, value: string): Promise<void> =>
      expect(await Promise.all(keys.map((key) => run(op, key)))).toMatchObject(
        keys.map(() => ({ results: [{ status: 200, value }] })),
      );
    await expectAll("increment", "1");
    hung.pause();
    await expectAll("increment", "2");
    hung.resume();
    await Promise.all(nodes.map(waitConnected));
    await waitUntilIdle(hung);
    await proxy.waitForNodes();
    await Promise.all([drained.stop(), expectAll("increment", "3")]);
    await expectAll("get", "3");
  });

  test("when a node hangs, no request fails, and no write is undone after it resumes", async () => {
    const { nodes, proxy } = await start(program);
    const [hung] = nodes;
    const clients = startLoad(proxy);
    await clients.waitForRequests(200);
    hung.pause();
    await clients.waitForRequests(400);
    await clients.stop();
    expect(clients.failures).toEqual([]);
    hung.resume();
    await Promise.all(nodes.map(waitConnected));
    await waitUntilIdle(hung);
    for (const { url } of nodes) expect(await clients.keysWithWrongValue(url)).toEqual([]);
  });

  test(`when two of three nodes hang, requests get errors, and no write reported as not-applied takes effect`, async () => {
    const { nodes, proxy } = await start(program);
    for (const node of nodes.slice(1)) node.pause();
    const { port } = proxy;
    const request = (method: string, nth: number): Promise<RawResponse> =>
      send({
        port,
        method,
        target: `/v1/kv/default/${program.program}-${nth}`,
        headers: method === "PUT" ? { "KV-Write-Id": `w-${nth}` } : {},
        body: method === "PUT" ? `v${nth}` : "",
        signal: AbortSignal.timeout(CLIENT_TIMEOUT_MS),
      });
    const numbers = [0, 1, 2, 3, 4, 5];
    const [puts, gets] = await Promise.all([
      Promise.all(numbers.map((nth) => request("PUT", nth))),
      Promise.all(numbers.map((nth) => request("GET", nth))),
    ]);
    const outcomes = puts.map((put) => problemOf(put).outcome);
    for (const get of gets) expect(problemOf(get).outcome).toBe("not-applied");

    for (const node of nodes) node.resume();
    await Promise.all(nodes.map(waitConnected));
    await Promise.all(nodes.map(waitUntilIdle));
    await proxy.waitForNodes();
    for (const nth of numbers) {
      const { status, body } = await request("GET", nth);
      const allowed = outcomes[nth] === "unknown" ? ["404", `200 v${nth}`] : ["404"];
      expect(allowed).toContain(status === 404 ? "404" : `${status} ${body}`);
      expect(await request("PUT", nth)).toMatchObject({ status: 204 });
      expect(await request("GET", nth)).toMatchObject({ status: 200, body: `v${nth}` });
    }
  });
});
