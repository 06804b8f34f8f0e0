// The change feed of a real cluster, read by `kv watch` and as server-sent events through each proxy.
import { setTimeout as sleep } from "node:timers/promises";
import { EventSource } from "undici";
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvClient } from "../../src/client/client.ts";
import { describeEachProxy } from "../support/proxy/each-proxy.ts";
import { startProxy } from "../support/proxy/proxy.ts";
import { startCluster, type Cluster } from "../support/processes/cluster.ts";
import { Subprocess, waitFor } from "../support/processes/real-kv.ts";

interface Line {
  readonly key: string;
  readonly value: string | null;
  readonly cursor: string | null;
}

let cluster: Cluster;
let client: KvClient;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3 });
  client = new KvClient({ endpoints: cluster.urls, timeoutMs: 20_000 });
  await waitFor("the new cluster to be finalised", async () => {
    const created = client.admin.putBucket("news", { changes: "on" });
    return created.catch(() => undefined);
  });
});
afterAll(async () => {
  await client.close();
  await cluster.stop();
});

function watch(...flags: readonly string[]): Subprocess {
  const env = { KV_ENDPOINTS: cluster.urls.join(",") };
  return new Subprocess(["watch", "-b", "news", "-o", "jsonl", ...flags], { env });
}

function linesOf({ stdout }: Subprocess): readonly Line[] {
  const complete = stdout.slice(0, stdout.lastIndexOf("\n") + 1).trimEnd();
  return complete === "" ? [] : complete.split("\n").map((line) => JSON.parse(line) as Line);
}

/** The copy of the bucket that a subscriber would build from these lines. */
function copyOf(lines: readonly Line[]): ReadonlyMap<string, string> {
  const copy = new Map<string, string>();
  for (const { key, value } of lines) {
    if (value === null) copy.delete(key);
    else copy.set(key, value);
  }
  return copy;
}

test("kv watch misses no change while each node is killed in turn, and resumes from its last cursor", async () => {
  const expected = new Map<string, string>();
  let isWriting = true;
  const write = async (): Promise<void> => {
    for (let nth = 0; isWriting; nth += 1) {
      const key = `copy/${nth % 50}`;
      if (nth % 7 === 0) {
        await client.delete(key, { bucket: "news" });
        expected.delete(key);
      } else {
        await client.put(key, `${nth}`, { bucket: "news" });
        expected.set(key, `${nth}`);
      }
    }
  };
  const first = watch("--prefix", "copy/");
  const writing = write();
  await first.waitForOutput(/copy/);
  for (const node of Object.values(cluster.nodes)) {
    await node.kill();
    await sleep(500);
    await cluster.recoverNodes();
  }
  first.child.kill("SIGINT");
  expect((await first.ended).exitCode).toBe(130);
  const before = linesOf(first);
  const since = before.findLast(({ cursor }) => cursor !== null)?.cursor ?? "";
  await sleep(500);
  isWriting = false;
  await writing;
  const second = watch("--prefix", "copy/", "--since", since);
  await waitFor("the copy to match the bucket", () => {
    const copy = copyOf([...before, ...linesOf(second)]);
    const matches =
      copy.size === expected.size && [...expected].every(([key, value]) => copy.get(key) === value);
    return matches || undefined;
  });
  // The second run resumed instead of replaying everything.
  expect(linesOf(second).length).toBeLessThan(before.length);
  second.child.kill("SIGTERM");
  expect((await second.ended).exitCode).toBe(130);
});

describeEachProxy("a browser's EventSource", (program) => {
  test("receives changes without reconnecting, although the gaps between them exceed the proxy's read timeout", async () => {
    const [kv1 = "", kv2 = "", kv3 = ""] = cluster.urls.map((url) => new URL(url).host);
    const upstreams = [kv1, kv2, kv3] as const;
    const proxy = await startProxy(program, { upstreams, readTimeoutMs: 500 });
    const source = new EventSource(`${proxy.url}/v1/changes/news?prefix=sse/&since=now`);
    try {
      const received: string[] = [];
      let connections = 0;
      source.addEventListener("open", () => (connections += 1));
      source.addEventListener("message", ({ data }: { data: string }) => received.push(data));
      await waitFor("the stream to begin", () => connections > 0 || undefined);
      for (const key of ["sse/a", "sse/b"]) {
        await sleep(1_500);
        await client.put(key, "v", { bucket: "news" });
        await waitFor(key, () => received.some((data) => data.includes(key)) || undefined);
      }
      expect([received.length, connections]).toEqual([2, 1]);
    } finally {
      source.close();
      await proxy.stop();
    }
  });
});
