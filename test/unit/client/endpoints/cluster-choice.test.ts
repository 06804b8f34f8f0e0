// All clusters have the same name. "stray" has one member, and the others three.
import process from "node:process";
import { describe, expect, test, vi } from "vitest";
import type { ClientOptions } from "../../../../src/client/client.ts";
import { problem, WRITTEN } from "../../../support/fakes/fake-node.ts";
import { errorOf } from "../support.ts";
import { VirtualEndpoints } from "../sending/virtual-endpoints.ts";

/** @param clusters the identity at the ports 1, 2 and so on */
async function open(clusters: string[], options: Partial<ClientOptions> = {}) {
  const applied = new Set<string>();
  const network = await VirtualEndpoints.open(({ port, method, headers }) => {
    const identity = clusters[port - 1];
    if (identity === "frozen") return "hang";
    if ((headers.get("quorate-cluster") ?? identity) !== identity)
      return problem("starting-or-draining", { reason: "other-cluster" });
    if (method === "PUT") {
      if (identity === "target") return problem("bucket-read-only");
      applied.add(`${identity}${port}`);
      return WRITTEN;
    }
    const members = (identity === "stray" ? [port] : [1, 2, 3]).map((at) => ({ id: `n${at}` }));
    const mirrors = identity === "source" || identity === "target" ? [{}] : [];
    const status = { node: `n${port}`, clusterId: "quorate", documentVersion: 1, members, mirrors };
    return { status: 200, body: JSON.stringify({ ...status, upgrade: { identity } }) };
  });
  network.servesClusterProbes = true;
  network.delayMs = ({ port }) => (clusters[port - 1] === "stray" ? 1 : 20);
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  const client = network.client(
    clusters.map((_, at) => at + 1),
    options,
  );
  /** Makes 12 writes, and returns the nodes that applied them. */
  const writers = async (): Promise<string> => {
    applied.clear();
    for (let at = 0; at < 12; at++) await network.run(client.put("k", "v"));
    return [...applied].toSorted().join(" ");
  };
  return { applied, network, client, writers, warn };
}

test.each([
  ["stray a a", "a2 a3"],
  ["a b a", "a1 a3"],
  ["stray a", "a2"],
  ["stray frozen a", "a3"],
  ["target target source", "source3"],
])("with the endpoints %s, a new client writes only to %s", async (clusters, expected) => {
  const { writers } = await open(clusters.split(" "));
  expect(await writers()).toBe(expected);
});

test.each([false, true])(
  "a stray node does not win by outlasting the others (discoverNodes: %s)",
  async (discoverNodes) => {
    const { network, client, writers } = await open(["stray", "a", "a"], { discoverNodes });
    expect(await writers()).toBe("a2 a3");
    for (const port of [2, 3]) network.stop(port);
    await network.run(errorOf(client.put("k", "v", { timeoutMs: 30_000 })));
  },
);

test("a healthy cluster costs one round trip, and one query per endpoint", async () => {
  const { network, client, writers } = await open(["a", "a", "a"]);
  expect((await network.timed(client.put("k", "v")))[1]).toBe(40);
  await network.pass(3_600_000);
  await writers();
  expect(network.requests.filter(({ method }) => method === "GET")).toHaveLength(3);
});

test("a running client leaves a replaced node until it rejoins, and follows a rebuilt cluster", async () => {
  const clusters = ["a", "a", "a"];
  const { network, writers, warn } = await open(clusters);
  await writers();
  clusters[2] = "stray";
  expect(await writers()).toBe("a1 a2");
  expect(warn).toHaveBeenCalledOnce();
  clusters[2] = "a";
  await network.pass(10_000);
  expect(await writers()).toBe("a1 a2 a3");
  clusters.fill("b");
  expect(await writers()).toMatch(/^b/);
});

test.each([false, true])(
  "a client that first reached only the stray node moves to the others when they return (discoverNodes: %s)",
  async (discoverNodes) => {
    const { network, writers } = await open(["stray", "a", "a"], { discoverNodes });
    for (const port of [2, 3]) network.stop(port);
    await writers();
    for (const port of [2, 3]) network.start(port);
    await network.pass(10_000);
    await writers();
    await network.pass(100);
    expect(await writers()).toMatch(/^[a\d ]+$/);
  },
);

describe.each([false, true])("while most seeds hang (discoverNodes: %s)", (discoverNodes) => {
  test("a stray node gets no write, and their cluster gets it when it responds", async () => {
    const clusters = ["stray", "frozen", "frozen"];
    const { applied, client, network } = await open(clusters, { discoverNodes });
    const write = client.put("k", "v", { timeoutMs: 20_000 });
    await network.pass(5_000);
    clusters.fill("a", 1);
    await network.run(write);
    expect([...applied].join()).toMatch(/^a\d$/);
  });

  test("a cluster that has shrunk to one member gets the calls after 10 s", async () => {
    const { applied, client, network, warn } = await open(["stray", "frozen", "frozen"], {
      discoverNodes,
    });
    const [, tookMs] = await network.timed(client.put("k", "v", { timeoutMs: 30_000 }));
    expect(tookMs).toBeGreaterThan(10_000);
    expect([...applied]).toEqual(["stray1"]);
    expect(warn.mock.calls[0]?.[0]).toContain("remove endpoints that no longer exist");
  });

  test("the one member of three that responds gets the calls", async () => {
    const { client, network } = await open(["a", "frozen", "frozen"], { discoverNodes });
    expect((await network.timed(client.put("k", "v")))[1]).toBeLessThan(2_000);
  });
});

test("an abort ends the wait for the first responses", async () => {
  const { network, client } = await open(["frozen", "frozen"]);
  const controller = new AbortController();
  const call = client.get("k", { signal: controller.signal }).catch(String);
  controller.abort("stop");
  expect(await network.timed(call)).toEqual(["stop", 0]);
});
