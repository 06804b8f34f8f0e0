import { expect, test } from "vitest";
import { KvClient } from "../../src/client/client.ts";
import { startCluster, membersOf } from "../support/processes/cluster.ts";
import type { ClusterNode } from "../support/processes/cluster-node.ts";
import { waitUntilHealthy } from "../support/processes/healthy.ts";
import { waitFor } from "../support/processes/real-kv.ts";
import { kv } from "../support/processes/shell.ts";

const KEYS = Array.from({ length: 300 }, (_, at) => `key-${at}`);
/** The number of keys that the single writer keeps overwriting. */
const COUNTERS = 20;

/** A client with many retries, because nodes time out after a second, which a busy machine may exceed. */
function clientOf(...endpoints: readonly string[]): KvClient {
  return new KvClient({ endpoints, timeoutMs: 30_000, attemptsMax: 10 });
}

async function textOf(client: KvClient, key: string, r?: "one"): Promise<string> {
  const reading = await client.get(key, { r });
  return reading.kind === "value" ? new TextDecoder().decode(reading.value) : reading.kind;
}

/** Writes and reads back until aborted, unaware of membership changes. */
async function writeAndReadBack(urls: readonly string[], stop: AbortSignal): Promise<void> {
  await using client = clientOf(...urls);
  // At least until a key is overwritten, or no read could be stale.
  for (let count = 0; !stop.aborted || count <= COUNTERS; count++) {
    const key = `counter-${count % COUNTERS}`;
    await client.put(key, String(count));
    expect([key, await textOf(client, key)]).toEqual([key, String(count)]);
  }
}

/** The keys that have a wrong value when read through this node. Each value should equal its key. */
async function wrongKeysAt({ url }: ClusterNode, r?: "one"): Promise<readonly string[]> {
  await using client = clientOf(url);
  const read = await Promise.all(KEYS.map((key) => textOf(client, key, r)));
  return KEYS.filter((key, at) => read[at] !== key);
}

/** @returns undefined while the node accepts no connections */
async function readinessOf({ url }: ClusterNode): Promise<readonly [number, unknown] | undefined> {
  const headers = { connection: "close" };
  const response = await fetch(`${url}/readyz`, { headers }).catch(() => undefined);
  return response && [response.status, await response.json()];
}

/** Runs a membership change under client load. */
async function underLoad(urls: readonly string[], change: () => Promise<void>): Promise<void> {
  const stop = new AbortController();
  const changed = change().finally(() => stop.abort());
  await Promise.all([writeAndReadBack(urls, stop.signal), changed]);
}

test("no key is lost and no read is stale while a fourth node joins and the first is decommissioned (N=3 R=W=2)", async () => {
  const nodeOptions = {
    antiEntropyKeysPerSecond: "0",
  };
  // A joiner (n4) is configured, but is neither started nor a member yet.
  await using cluster = await startCluster({ nodes: 3, joiners: 1, nodeOptions });
  const [n1, n4] = [cluster.node("n1"), cluster.node("n4")];
  const others = ["n2", "n3", "n4"].map((id) => cluster.node(id));
  const env = { KV_ENDPOINTS: [...cluster.urls, n4.url].join() };
  await using client = clientOf(...cluster.urls);
  await Promise.all(KEYS.map((key) => client.put(key, key, { w: "all" })));
  n4.start();
  const unready = await waitFor("n4 to respond on /readyz", () => readinessOf(n4));
  expect(unready).toMatchObject([503, { detail: expect.stringContaining("the node is new") }]);

  await underLoad(cluster.urls, async () => {
    const own = (await membersOf(n4)).find(({ id }) => id === "n4");
    const added = await kv(["member", "add", `n4=${own?.peerAddress}`, "--wait"], { env });
    expect([added.exitCode, added.stderr]).toEqual([0, expect.stringMatching(/n4 is a member\n$/)]);
    // R=1 reads n4's own disk; a quorum read would hide keys that it has not copied.
    expect(await wrongKeysAt(n4, "one")).toEqual([]);
    for (const node of [n1, ...others]) expect(await wrongKeysAt(node)).toEqual([]);
    await waitUntilHealthy(env);
    const removed = await kv(["member", "rm", "n1", "--yes", "--wait"], { env });
    expect([removed.exitCode, removed.stderr]).toEqual([
      0,
      expect.stringMatching(/n1 is not a member/),
    ]);
    for (const node of others) expect(await wrongKeysAt(node)).toEqual([]);
  });

  // The decommissioned node is not ready, and refuses to start again on its old data.
  expect(await readinessOf(n1)).toMatchObject([503, { detail: "the node has left the cluster" }]);
  await n1.stop();
  n1.start();
  expect((await n1.ended()).code).not.toBe(0);
  expect(n1.log()).toContain("n1 has left the cluster; to add it again, start it with an empty");
});
