import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvClient } from "../../src/client/client.ts";
import { startCluster, type Cluster } from "../support/processes/cluster.ts";
import { textOf } from "../support/reading.ts";

const WRITES = 200;

let cluster: Cluster;
let clients: Map<string, KvClient>;

beforeAll(async () => {
  // Disable anti-entropy, so that a replica stays stale until a read. Long timeouts tolerate a stalled node.
  cluster = await startCluster({
    nodes: 3,
    nodeOptions: {
      antiEntropyKeysPerSecond: "0",
      peerSilenceMs: "30000",
      requestTimeoutMs: "30000",
    },
  });
  clients = new Map(
    Object.entries(cluster.nodes).map(([id, { url }]) => [
      id,
      new KvClient({ endpoints: [url], attemptsMax: 1, timeoutMs: 30_000 }),
    ]),
  );
});

afterAll(async () => {
  await Promise.all([...clients.values()].map((client) => client.close()));
  await cluster.stop();
});

function clientOf(id: string): KvClient {
  const client = clients.get(id);
  if (client === undefined) throw new Error(`no node ${id}`);
  return client;
}

describe("R + W > N", () => {
  for (const [r, w] of [
    [2, 2],
    [1, 3],
    [3, 1],
  ] as const) {
    test(`every acknowledged write is immediately visible through every node (N=3 R=${r} W=${w})`, async () => {
      const ids = [...clients.keys()];
      for (let i = 0; i < WRITES; i++) {
        const key = `r${r}w${w}-${i % 20}`;
        const value = `value-${i}`;
        const writer = ids[i % ids.length] ?? "";
        await clientOf(writer).put(key, value, { w });
        const reads = await Promise.all(ids.map((id) => clientOf(id).get(key, { r })));
        expect(reads.map((found) => textOf(found))).toEqual([value, value, value]);
      }
    });
  }
});

describe("R = W = 1", () => {
  test("a read may be stale: a node that missed a write answers from its own replica", async () => {
    const staleNode = cluster.nodes["n3"];
    if (staleNode === undefined) throw new Error("no node n3");
    await clientOf("n1").put("stale", "old", { w: 3 });
    await staleNode.kill();
    await clientOf("n1").put("stale", "new", { w: 1 });
    await staleNode.restart();

    const stale = await clientOf("n3").get("stale", { r: 1 });
    const fresh = await clientOf("n3").get("stale", { r: 2 });

    expect(textOf(stale)).toBe("old");
    expect(textOf(fresh)).toBe("new");
    // Read repair waited for two replicas, which need not include this one.
    const readLocally = async () => textOf(await clientOf("n3").get("stale", { r: 1 }));
    await expect.poll(readLocally, { timeout: 30_000 }).toBe("new");
  });
});
