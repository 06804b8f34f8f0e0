import { expect, onTestFinished, test } from "vitest";
import { KvClient, type ClientOptions } from "../../../../src/client/client.ts";
import { memberUrlsIn } from "../../../../src/client/responses/routing.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import type { NodeRoutes } from "../../../../src/core/node-routes.ts";
import { partitionOfRecordKey } from "../../../../src/core/record-key.ts";
import { FakeNode, found, problem, WRITTEN, type Reply } from "../../../support/fakes/fake-node.ts";
import { addressOf } from "../../../support/virtual/virtual-node.ts";

const IDS = ["a", "b", "c"];
const OWNED = [partitionOfRecordKey(addressOf("k"))];
const POLL = { timeout: 30_000, interval: 1 };

function json(body: unknown): Reply {
  return { status: 200, body: JSON.stringify(body) };
}

function report(node: string, address: string, peerAddress = "127.0.0.1:1"): object {
  return { node, process: { address }, status: { members: [{ id: node, peerAddress }] } };
}

/** Three fake members. `b` and `c` store the key `k`, and `c` is its proposer. */
async function open(options: Partial<ClientOptions> = {}, endpointCount = IDS.length) {
  const routes = new Map<string, Partial<NodeRoutes> | "older">([
    ["b", { reads: OWNED }],
    ["c", { reads: OWNED, writes: OWNED }],
  ]);
  const state = { now: 0, members: IDS };
  const served: string[] = [];
  const nodes: FakeNode[] = [];
  for (const node of IDS) {
    const fake = await FakeNode.open(({ method, path }) => {
      if (path === "/v1/nodes") {
        return json({
          nodes: nodes.map(({ url }, at) => report(IDS[at] ?? "", new URL(url).host)),
        });
      }
      if (path !== "/v1/routing/default") {
        served.push(node);
        return method === "GET" ? found("v") : WRITTEN;
      }
      const own = routes.get(node);
      const usual = { cluster: "x", direct: true, partitionSegments: 0, reads: [], writes: [] };
      if (own === "older") return problem("route-not-found");
      return json({ node, members: state.members, ...usual, ...own });
    });
    nodes.push(fake);
    onTestFinished(() => fake[Symbol.asyncDispose]());
  }
  const endpoints = nodes.slice(0, endpointCount).map(({ url }) => url);
  const client = new KvClient({ endpoints, ...options }, { now: () => state.now });
  onTestFinished(() => client.close());
  /** Makes the calls, and returns the nodes that served the last 30. */
  const serving = async (op: "get" | "put", calls = 30): Promise<string> => {
    for (let at = 0; at < calls; at++)
      await (op === "get" ? client.get("k") : client.put("k", "v"));
    return [...new Set(served.slice(-30))].toSorted().join("");
  };
  const probes = (): number =>
    nodes.flatMap(({ requests }) => requests).filter(({ path }) => !path.startsWith("/v1/kv"))
      .length;
  return { nodes, probes, routes, serving, state };
}

test("a busy client reads from replicas, writes to the proposer, and follows a new layout", async () => {
  const { probes, routes, serving, state } = await open();
  expect([await serving("put", 299), probes()]).toEqual(["abc", 0]);
  await expect.poll(() => serving("put"), POLL).toBe("c");
  await expect.poll(() => serving("get"), POLL).toBe("bc");
  routes.set("a", { writes: OWNED }).delete("c");
  expect([await serving("put", 350), probes()]).toEqual(["c", 3]);
  state.now += 10_000;
  await expect.poll(() => serving("put"), POLL).toBe("a");
});

test("calls fail over to the other endpoints when a key's proposer is down", async () => {
  const { nodes, serving } = await open();
  await expect.poll(() => serving("put"), POLL).toBe("c");
  await nodes[2]?.[Symbol.asyncDispose]();
  expect(await serving("put")).toBe("ab");
});

test.for(["older", { direct: false }] as const)(
  "token-aware routing is off if one endpoint's routing response is %j",
  async (kind) => {
    const { probes, routes, serving } = await open();
    routes.set("a", kind);
    await serving("put", 300);
    await expect.poll(probes, POLL).toBe(3);
    expect(await serving("put", 60)).toBe("abc");
  },
);

test("a client with one endpoint, or without tokenAware, requests no routes", async () => {
  const [single, unaware] = [await open({}, 1), await open({ tokenAware: false }, 2)];
  expect([await single.serving("put", 150), single.probes()]).toEqual(["a", 0]);
  expect([await unaware.serving("put", 250), unaware.probes()]).toEqual(["ab", 0]);
});

test("without discovery, the client contacts only its configured endpoints", async () => {
  const { nodes, serving } = await open({}, 2);
  await expect.poll(() => serving("get"), POLL).toBe("b");
  expect([await serving("put"), nodes[2]?.connections]).toEqual(["ab", 0]);
});

test("discovery adds members, keeps working without the seed endpoint, and drops a member that has left", async () => {
  const { nodes, serving, state } = await open({ discoverNodes: true }, 1);
  await expect.poll(() => serving("put"), POLL).toBe("c");
  await nodes[0]?.[Symbol.asyncDispose]();
  state.members = ["a", "b"];
  state.now += 60_000;
  await expect.poll(() => serving("put"), POLL).toBe("b");
});

test("calls to a discovered member send the cluster identity, and send the new one after it changes", async () => {
  const { nodes, routes, serving, state } = await open({ discoverNodes: true }, 1);
  const named = async (): Promise<unknown> => {
    await serving("put");
    const last = nodes[2]?.requests.findLast(({ method }) => method === "PUT");
    return last?.headers["quorate-cluster"];
  };
  await expect.poll(named, POLL).toBe("x");
  for (const id of IDS) routes.set(id, { cluster: "y" });
  state.now += 60_000;
  await expect.poll(named, POLL).toBe("y");
});

test("discovery sends no call to a node of another cluster", async () => {
  const { routes, serving } = await open({ discoverNodes: true }, 1);
  routes.set("c", { cluster: "other", writes: OWNED });
  await expect.poll(() => serving("get"), POLL).toBe("b");
  expect(await serving("put")).toBe("ab");
});

test.each([
  ["10.0.0.2:7080", "https://10.0.0.2:7080"],
  ["0.0.0.0:7080", "https://n2.example:7080"],
  ["[::]:7080", "https://n2.example:7080"],
  ["127.0.0.1:7080", undefined],
  ["no address", undefined],
])("a remote member that listens on %s is reached at %s", (address, url) => {
  const body = utf8(JSON.stringify({ nodes: [report("n2", address, "n2.example:7180")] }));
  const response = { status: 200, headers: new Map<string, string>(), body };
  expect(memberUrlsIn(response, "https://n1.example:7080").get("n2")).toBe(url);
});
