// On SIGTERM, which `node.stop()` sends, a node drains: it finishes the requests in flight and then exits.
import { afterEach, describe, expect, test } from "vitest";
import { startCluster, type Cluster, type ClusterOptions } from "../support/processes/cluster.ts";
import type { ClusterNode } from "../support/processes/cluster-node.ts";
import {
  KeepAliveConnection,
  type KeepAliveResponse,
} from "../support/http/keep-alive-connection.ts";
import { waitFor } from "../support/processes/real-kv.ts";

const CONNECTIONS = 1_000;
/** Longer than a test waits for a node to exit, so a drain that relies on its timeout fails the test. */
const NEVER_MS = "600000";
const CLEAN_EXIT = { code: 0, signal: null };
const READYZ = "GET /readyz HTTP/1.1\r\nHost: kv\r\n\r\n";
const GET = "GET /v1/kv/default/k HTTP/1.1\r\nHost: kv\r\n\r\n";
const PUT = "PUT /v1/kv/default/k HTTP/1.1\r\nHost: kv\r\nContent-Length: 1\r\n\r\nv";
const MiB = 1024 * 1024;
const PUT_LARGE = `PUT /v1/kv/default/k HTTP/1.1\r\nHost: kv\r\nContent-Length: ${MiB}\r\n\r\n${"v".repeat(MiB)}`;
/** More than the sockets' buffers hold. */
const LARGE_READS = 16;
const CONNECTION_CLOSE = /^connection: close$/m;

let cluster: Cluster | undefined;
const connections: KeepAliveConnection[] = [];
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  await cluster?.stop();
  cluster = undefined;
});

async function start(
  nodes: number,
  nodeOptions: NonNullable<ClusterOptions["nodeOptions"]>,
): Promise<readonly ClusterNode[]> {
  // A thousand concurrent requests are slow on a busy machine.
  cluster = await startCluster({
    nodes,
    nodeOptions: { requestTimeoutMs: "30000", ...nodeOptions },
  });
  return Object.values(cluster.nodes);
}

async function connectTo(node: ClusterNode | undefined): Promise<KeepAliveConnection> {
  const connection = await KeepAliveConnection.open(Number(new URL(node?.url ?? "").port));
  connections.push(connection);
  return connection;
}

/** Opens keep-alive connections and completes one request on each. */
async function idleConnections(
  node: ClusterNode | undefined,
): Promise<readonly KeepAliveConnection[]> {
  const idle: KeepAliveConnection[] = [];
  for (let nth = 0; nth < CONNECTIONS; nth += 1) idle.push(await connectTo(node));
  const [first, ...others] = idle;
  expect(await first?.request(PUT)).toMatchObject({ status: 204 });
  const responses = await Promise.all(others.map((connection) => connection.request(GET)));
  expect(new Set(responses.map(statusOf))).toEqual(new Set([200]));
  return idle;
}

const waitForDrain = (node: ClusterNode | undefined): Promise<true> =>
  waitFor("the drain", () => node?.log().includes('"node is draining"') === true || undefined);

/** Polls a node's metrics until they have the line. */
const waitForMetric = (node: ClusterNode | undefined, line: string): Promise<true> =>
  waitFor(line, async () => {
    const response = await fetch(`${node?.url}/metrics`);
    return (await response.text()).split("\n").includes(line) || undefined;
  });

const statusOf = (response: KeepAliveResponse | undefined): number | "closed" =>
  response?.status ?? "closed";

describe("a draining node", () => {
  test(`exits cleanly although ${CONNECTIONS} clients keep idle connections open`, async () => {
    const [node] = await start(1, { drainTimeoutMs: NEVER_MS });
    const idle = await idleConnections(node);
    expect(await node?.stop()).toEqual(CLEAN_EXIT);
    for (const connection of idle) await connection.closed();
  });

  test("exits cleanly although clients have connected without sending a request", async () => {
    const [node] = await start(1, { drainTimeoutMs: NEVER_MS });
    const silent = [await connectTo(node), await connectTo(node)];
    expect(await node?.stop()).toEqual(CLEAN_EXIT);
    for (const connection of silent) await connection.closed();
  });

  test(`responds in full or not at all to requests sent just after SIGTERM (${CONNECTIONS} keep-alive connections)`, async () => {
    const [node] = await start(1, { drainTimeoutMs: NEVER_MS });
    const idle = await idleConnections(node);
    node?.signal("SIGTERM");
    const responses = idle.map((connection, nth) => connection.request(nth % 2 === 0 ? GET : PUT));
    const seen = new Set((await Promise.all(responses)).map(statusOf));
    expect([...seen].filter((status) => ![200, 204, "closed"].includes(status))).toEqual([]);
    expect(await node?.ended()).toEqual(CLEAN_EXIT);
  });

  test("finishes a write in flight, responds with Connection: close, and exits", async () => {
    const [n1, n2, n3] = await start(3, { drainTimeoutMs: NEVER_MS });
    const writer = await connectTo(n1);
    // Without a quorum, the write stays in flight until n2 resumes.
    n2?.pause();
    n3?.pause();
    writer.send(PUT);
    await waitForMetric(n1, "kv_inflight_requests 1");
    n1?.signal("SIGTERM");
    await waitForDrain(n1);
    n2?.resume();
    const response = await writer.nextResponse();
    expect(response?.status).toBe(204);
    expect(response?.head).toMatch(CONNECTION_CLOSE);
    expect(await n1?.ended()).toEqual(CLEAN_EXIT);
  });

  test("exits after --drain-timeout-ms if a client never finishes sending its request", async () => {
    const [node] = await start(1, { drainTimeoutMs: "300" });
    const slow = await connectTo(node);
    await slow.startUnfinishedRequest();
    expect(await node?.stop()).toEqual(CLEAN_EXIT);
    expect(node?.log()).toContain("drain timed out; stopping with requests still in flight");
  });

  test(`sends pending responses in full to a slow reader before it closes the connection (${LARGE_READS} of 1 MiB)`, async () => {
    const [node] = await start(1, { drainTimeoutMs: NEVER_MS });
    const reader = await connectTo(node);
    expect(await reader.request(PUT_LARGE)).toMatchObject({ status: 204 });
    reader.pause();
    reader.send(GET.repeat(LARGE_READS));
    await waitForMetric(node, `kv_requests_total{op="read",mode="lww",result="ok"} ${LARGE_READS}`);
    const stopping = node?.stop();
    await waitForDrain(node);
    reader.resume();
    await reader.closed();
    expect(reader.received.split("HTTP/1.1 200 ")).toHaveLength(LARGE_READS + 1);
    expect(reader.received.length).toBeGreaterThan(LARGE_READS * MiB);
    expect(await stopping).toEqual(CLEAN_EXIT);
  });

  test(`responds to /readyz with 503 during --drain-notice-ms, but still serves new and existing connections`, async () => {
    const [node] = await start(1, { drainTimeoutMs: NEVER_MS, drainNoticeMs: "4000" });
    const idle = await idleConnections(node);
    node?.signal("SIGTERM");
    await waitForDrain(node);
    const prober = await connectTo(node);
    const responses = await Promise.all([
      prober.request(READYZ),
      ...idle.slice(0, 100).map((connection, nth) => connection.request(nth % 2 === 0 ? GET : PUT)),
    ]);
    const [ready, ...served] = responses;
    expect([ready?.status, ready?.body]).toEqual([503, expect.stringContaining("draining")]);
    expect(new Set(served.map(statusOf))).toEqual(new Set([200, 204]));
    for (const response of responses) expect(response?.head).toMatch(CONNECTION_CLOSE);
    for (const connection of idle) await connection.closed();
    expect(await node?.ended()).toEqual(CLEAN_EXIT);
  });
});
