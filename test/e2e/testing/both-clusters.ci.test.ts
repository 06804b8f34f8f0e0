// The faults that lose data or change the members. Each test runs on a cluster in real time, and on a seeded one.
import { createRequire } from "node:module";
import { afterAll, describe, expect, test } from "vitest";
import type * as Client from "../../../src/client/client.ts";
import type * as Testing from "../../../src/testing/testing.ts";

const require = createRequire(import.meta.url);
const { KvClient } = require("../../../dist/client/client.cjs") as typeof Client;
const { simulate, startTestCluster } =
  require("../../../dist/testing/testing.cjs") as typeof Testing;

type Body = (cluster: Testing.Cluster) => Promise<void>;

const IDS = ["n1", "n2", "n3"];
const OPTIONS = {
  antiEntropy: false,
  buckets: { strong: { mode: "strong" }, config: { historySeconds: 3_600 } },
} as const;
const shared = await startTestCluster(OPTIONS);
afterAll(() => shared.close());

describe.each<[string, (body: Body) => Promise<void>]>([
  ["startTestCluster", (body) => shared.reset().then(() => body(shared))],
  ["simulate", (body) => simulate({ ...OPTIONS, seed: 1 }, body)],
])("in %s", (_, run) => {
  test("a power cut loses an async write and keeps a sync one, and a crash keeps both", () =>
    run(async (cluster) => {
      const n1 = cluster.clientOf("n1");
      await n1.put("sync", "1");
      await n1.put("async", "1", { durability: "async" });
      await cluster.cutPower("n1", "n2");
      await cluster.stopNode("n3");
      await cluster.recover();
      expect(await cluster.replicas("sync")).toEqual({ n1: ["1"], n2: ["1"], n3: ["1"] });
      expect(await cluster.replicas("async")).toEqual({ n1: [], n2: [], n3: ["1"] });
    }));

  test("a bucket's history follows the cluster's time", () =>
    run(async (cluster) => {
      const { client } = cluster;
      const bucket = "config";
      await client.put("k", "old", { bucket });
      await cluster.advanceTime(20 * 60_000);
      await client.put("k", "new", { bucket });
      expect((await client.get("k", { bucket, at: "10m ago" })).text()).toBe("old");
      expect(await Array.fromAsync(client.history("k", { bucket }))).toHaveLength(2);
    }));

  test("a wiped node has nothing, and resyncs once it runs", () =>
    run(async (cluster) => {
      await cluster.client.put("k", "1");
      await cluster.wipeNode("n1");
      expect(await cluster.replicas("k")).toEqual({ n1: [], n2: ["1"], n3: ["1"] });
      await cluster.startNode("n1");
      await cluster.recover();
      expect(await cluster.replicas("k")).toEqual({ n1: ["1"], n2: ["1"], n3: ["1"] });
      await cluster.stopNode("n2");
      await cluster.clientOf("n1").put("k", "1", { bucket: "strong" });
    }));

  test("a node joins and takes over the keys of one that leaves", () =>
    run(async (cluster) => {
      await cluster.client.put("k", "1");
      await expect(cluster.removeNode("n1")).rejects.toMatchObject({ code: "members-refused" });
      expect(await cluster.addNode()).toBe("n4");
      await cluster.converge();
      await cluster.removeNode("n1");
      expect(cluster.nodes).toEqual(["n2", "n3", "n4"]);
      await cluster.recover();
      expect(await cluster.replicas("k")).toEqual({ n2: ["1"], n3: ["1"], n4: ["1"] });
      expect((await cluster.clientOf("n4").get("k")).text()).toBe("1");
      expect((await cluster.client.get("k")).text()).toBe("1");
      await expect(cluster.stopNode("n1")).rejects.toThrow("n1 is not a member");
    }));

  test("a join needs a majority, and changes nothing without one", () =>
    run(async (cluster) => {
      expect(cluster.nodes).toEqual(IDS);
      await cluster.cutPower("n1", "n2");
      await expect(cluster.addNode()).rejects.toMatchObject({ code: "members-missing" });
      await cluster.startNode("n2");
      expect([await cluster.addNode(), cluster.nodes]).toEqual(["n4", [...IDS, "n4"]]);
    }));

  test("a lost request does not run, and one whose response is lost does", () =>
    run(async (cluster) => {
      await using kv = new KvClient({ endpoints: [cluster.endpointOf("n1")], attemptsMax: 1 });
      await cluster.loseRequests({ nodes: ["n1"] });
      // Of its own key, because the client would settle it before the next write of that key.
      await expect(kv.put("lost", "1", { timeoutMs: 200 })).rejects.toThrow(/./);
      await cluster.clientOf("n2").put("other", "1");
      await cluster.heal();
      expect(await cluster.replicas("lost")).toEqual({ n1: [], n2: [], n3: [] });

      await cluster.loseResponses({ count: 1 });
      await kv.admin.buckets();
      const abort = new AbortController();
      let isSettled = false;
      const put = kv
        .put("k", "2", { signal: abort.signal, timeoutMs: 30_000 })
        .catch(() => {})
        .finally(() => (isSettled = true));
      while ((await cluster.replicas("k"))["n2"]?.length === 0);
      expect((await cluster.clientOf("n1").get("k")).text()).toBe("2");
      expect(isSettled).toBe(false);
      abort.abort();
      await put;
    }));

  test.each(IDS)("%s, cut off at once, still has its configuration lease", (id) =>
    run(async (cluster) => {
      await cluster.isolate(id);
      await expect(cluster.clientOf(id).put("k", "1")).rejects.toMatchObject({
        code: "write-unavailable",
      });
    }),
  );

  test("no argument is ignored", () =>
    run(async (cluster) => {
      const loose = cluster as unknown as Record<string, (...given: unknown[]) => Promise<unknown>>;
      const rejects = (message: string, method: string, ...given: unknown[]) =>
        expect(loose[method]?.(...given)).rejects.toThrow(message);
      await rejects(
        "the options { wipe }: to lose data, call cutPower or wipeNode",
        "stopNode",
        "n1",
        { wipe: true },
      );
      await rejects("does not take the further argument", "wipeNode", "n1", "n2");
      await rejects("does not take the options { jitter }", "delay", "n1", "n2", 5, { jitter: 1 });
      await rejects("does not take the options { timeoutMs }", "converge", { timeoutMs: 1 });
      await rejects("it chooses the id", "addNode", "n7");
      await rejects("cutPower takes a node id", "cutPower");
      await rejects("takes options, as in", "loseRequests", "n1");
      await rejects("did you mean nodes?", "loseResponses", { node: "n1" });
      await rejects("no node 'n7'", "loseResponses", { nodes: ["n7"] });
      await rejects("count takes a whole number", "loseResponses", { count: 0 });
      await Promise.all(IDS.map(cluster.startNode.bind(cluster)));
    }));
});

test.each([
  { hints: true, antiEntropy: false, afterHints: "1", afterRestart: undefined },
  { hints: false, antiEntropy: true, afterHints: "1", afterRestart: "1" },
  { hints: false, antiEntropy: false, afterHints: undefined, afterRestart: undefined },
])(
  "hints $hints and antiEntropy $antiEntropy repair only what they know of",
  ({ afterHints, afterRestart, ...options }) =>
    simulate({ ...options, seed: 1 }, async (cluster) => {
      await cluster.isolate("n3");
      await cluster.clientOf("n1").put("hinted", "1");
      // Hints are kept in memory.
      await cluster.clientOf("n2").put("forgotten", "1");
      await cluster.stopNode("n2");
      await cluster.recover();
      await cluster.advanceTime(60_000);
      const onN3 = async (key: string): Promise<unknown> =>
        (await cluster.replicas(key))["n3"]?.[0];
      expect([await onN3("hinted"), await onN3("forgotten")]).toEqual([afterHints, afterRestart]);
    }),
);
