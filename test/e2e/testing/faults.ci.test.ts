// The faults of `quorate/testing`. examples/partition-tests has their main uses.
import { once } from "node:events";
import { createRequire } from "node:module";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import * as fc from "fast-check";
import { afterAll, beforeEach, expect, onTestFinished, test } from "vitest";
import type * as Testing from "../../../src/testing/testing.ts";
import { eventually } from "../../support/eventually.ts";

const require = createRequire(import.meta.url);
const { startTestCluster } = require("../../../dist/testing/testing.cjs") as typeof Testing;

const HOUR_MS = 3_600_000;
const IDS = ["n1", "n2", "n3"] as const;
const BUCKETS = {
  lww: { r: 1, w: 1 },
  siblings: { mode: "siblings", r: 1, w: 1 },
  strong: { mode: "strong" },
} as const;
const cluster = await startTestCluster({ antiEntropy: false, buckets: BUCKETS });
const n1 = cluster.clientOf("n1");
beforeEach(() => cluster.reset());
afterAll(() => cluster.close());

/** For each node, the replicas that respond to it. */
async function reach(of = cluster): Promise<string[]> {
  const explained = of.endpoints.map((_, i) => of.clientOf(`n${i + 1}`).explain("k"));
  return (await Promise.all(explained)).map(({ replicas }) =>
    replicas
      .flatMap(({ node, answer }) => (answer === "ok" ? node.slice(1) : []))
      .toSorted()
      .join(""),
  );
}

test("cuts add up until a partition replaces them, groups may overlap, and heal and reset end them", async () => {
  await cluster.partition(["n1", "n2"], ["n2", "n3"]);
  expect(await reach()).toEqual(["12", "123", "23"]);
  await cluster.cut("n2", "n1");
  expect(await reach()).toEqual(["12", "23", "23"]);
  await cluster.isolate("n3");
  expect(await reach()).toEqual(["12", "2", "3"]);
  await cluster.partition(["n2"]);
  expect(await reach()).toEqual(["13", "2", "13"]);
  await cluster.heal();
  expect(await reach()).toEqual(["123", "123", "123"]);
  await cluster.isolate("n1");
  await cluster.reset();
  expect(await reach()).toEqual(["123", "123", "123"]);
});

test("five nodes split into three groups, and only a key's replicas are shown", async () => {
  await using five = await startTestCluster({
    nodes: 5,
    buckets: { default: { n: 5 }, b: { n: 3 } },
  });
  await five.client.put("k", "1", { bucket: "b" });
  await five.partition(["n1", "n4"], ["n2"]);
  expect(await reach(five)).toEqual(["14", "2", "35", "14", "35"]);
  expect(Object.values(await five.replicas("k", { bucket: "b" }))).toEqual([["1"], ["1"], ["1"]]);
});

test.each([
  { n: 1, r: 1, w: 1 },
  { n: 3, r: 1, w: 3 },
])("the bucket `default` has N=$n, R=$r and W=$w from the start", async (sizes) => {
  await using started = await startTestCluster({ antiEntropy: false, buckets: { default: sizes } });
  expect(await started.client.explain("k")).toMatchObject(sizes);
});

test("a delay holds messages in one direction, until their time or a heal", async () => {
  const bucket = "lww";
  await cluster.delay("n1", "n3", 400);
  const before = performance.now();
  await n1.put("k", "1", { bucket, w: 3, timeoutMs: 30_000 });
  // Waiting can only take longer on a slow machine.
  expect(performance.now() - before).toBeGreaterThan(400);

  await cluster.delay("n1", "n3", HOUR_MS);
  await n1.put("k", "2", { bucket });
  expect(await cluster.replicas("k", { bucket })).toEqual({ n1: ["2"], n2: ["2"], n3: ["1"] });
  await cluster.heal();
  await n1.put("k", "3", { bucket, w: 3 });
});

test.each([
  ["a new connection", ""],
  ["an open connection", "GET /livez HTTP/1.1\r\nHost: kv\r\n\r\n"],
  [
    "a connection that node:http serves",
    "PUT /v1/kv/lww/other HTTP/1.1\r\nHost: kv\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
  ],
])("a paused node holds a request on %s, and runs it when it resumes", async (_, earlier) => {
  let received = "";
  const open = (): Socket => {
    const socket = connect(Number(new URL(cluster.endpoints[0] ?? "").port), "127.0.0.1");
    onTestFinished(() => void socket.destroy());
    return socket.on("data", (bytes) => (received += bytes.toString()));
  };
  let socket: Socket | undefined;
  if (earlier !== "") {
    socket = open();
    socket.write(earlier);
    await once(socket, "data");
  }
  await cluster.pauseNode("n1");
  received = "";
  // A node would respond to this without its clock or its peers.
  (socket ?? open()).write("GET /livez HTTP/1.1\r\nHost: kv\r\n\r\n");
  await cluster.clientOf("n2").put("k", "1");
  await sleep(100);
  expect(received).toBe("");
  expect(await cluster.replicas("k")).toEqual({ n1: [], n2: ["1"], n3: ["1"] });

  await cluster.resumeNode("n1");
  await eventually(() => expect(received).toMatch(/^HTTP\/1.1 200/));
});

test("a reset ends a pause, a delay and a clock offset", async () => {
  await cluster.setClockOffset("n2", -HOUR_MS);
  await cluster.delay("n2", "n3", HOUR_MS);
  await cluster.pauseNode("n1");
  const waiting = n1.get("k", { timeoutMs: 60_000 }).catch(() => {});
  await cluster.reset();
  await waiting;
  for (const id of IDS) await cluster.clientOf(id).put("k", id, { w: 3 });
  expect(await cluster.replicas("k")).toEqual({ n1: ["n3"], n2: ["n3"], n3: ["n3"] });
});

test("peers have measured a clock offset when its call returns, and it outlasts a restart", async () => {
  await cluster.setClockOffset("n1", HOUR_MS);
  await cluster.setClockOffset("n2", HOUR_MS);
  await cluster.stopNode("n1");
  await cluster.startNode("n1");
  await n1.put("k", "1");
  await expect(cluster.clientOf("n3").put("k", "2")).rejects.toMatchObject({
    code: "clock-unsafe",
  });
});

test.each([
  [true, ["2"]],
  [false, ["1"]],
])("with antiEntropy %s, a replica that missed a write later has %j", async (antiEntropy, n3) => {
  await using own = await startTestCluster({ antiEntropy });
  await own.clientOf("n1").put("k", "1");
  await own.isolate("n3");
  await own.clientOf("n1").put("k", "2");
  await own.heal();
  for (let minute = 0; minute < 20; minute++) await own.advanceTime(60_000);
  expect(await own.replicas("k")).toEqual({ n1: ["2"], n2: ["2"], n3 });
});

test("replicas shows large and binary values, also when all nodes are stopped", async () => {
  const large = "v".repeat(100_000);
  await n1.put("large", large, { bucket: "strong" });
  await n1.put(Uint8Array.of(255), Uint8Array.of(0, 254));
  await cluster.isolate("n1");
  await cluster
    .clientOf("n2")
    .admin.putBucket("late", {}, { timeoutMs: 500 })
    .catch(() => {});
  await eventually(() => cluster.clientOf("n2").put("empty", "", { bucket: "late" }));
  for (const id of IDS) await cluster.stopNode(id);
  expect((await cluster.replicas("large", { bucket: "strong" }))["n2"]).toEqual([large]);
  expect((await cluster.replicas(Uint8Array.of(255), { encoding: "hex" }))["n3"]).toEqual(["00fe"]);
  expect(await cluster.replicas("empty", { bucket: "late" })).toEqual({
    n1: [],
    n2: [""],
    n3: [""],
  });
});

test("close releases a lock whose node is paused and cut off", async () => {
  const own = await startTestCluster({ buckets: BUCKETS });
  const lease = await own.clientOf("n1").lock("job", { bucket: "strong", ttlSeconds: 60 });
  await own.isolate("n1");
  await own.pauseNode("n1");
  const released = lease.release();
  await own.close();
  expect(await released).toBe(true);
});

test("a call that cannot do what it says is rejected, with advice", async () => {
  const loose = cluster as unknown as Record<string, (...given: unknown[]) => Promise<unknown>>;
  const rejects = (message: string, method: string, ...given: unknown[]) =>
    expect(loose[method]?.(...given)).rejects.toThrow(message);
  expect(() => cluster.clientOf("n4")).toThrow("no node 'n4'; the nodes are n1, n2, n3");
  await rejects("an array for each group", "partition", "n1", "n2");
  await rejects("an array for each group", "partition", [["n1"], ["n2"]]);
  await rejects("would cut no link", "partition", IDS);
  await rejects("no node 'n4'", "partition", ["n1"], ["n4"]);
  await rejects("use partition", "isolate", "n1", "n2");
  await rejects("both ends are n1", "cut", "n1", "n1");
  await rejects('cut takes a node id such as "n1", not undefined', "cut", "n1");
  await rejects("delay takes 0 to", "delay", "n1", "n2", "1s");
  await rejects("heals all links", "heal", "n1", "n2");
  await rejects("did you mean bucket?", "replicas", "k", { buckets: "lww" });
  await rejects("missing", "replicas", "k", { bucket: "missing" });
  expect(await reach()).toEqual(["123", "123", "123"]);

  await cluster.cut("n1", "n2");
  await cluster.pauseNode("n2");
  await cluster.stopNode("n3");
  await rejects("n2 is paused, not stopped: call resumeNode", "startNode", "n2");
  await rejects("n3 is stopped: call startNode", "resumeNode", "n3");
  await rejects("the link from n1 to n2 is cut: call heal", "converge");
  await cluster.heal();
  await rejects("n2 is paused: call resumeNode", "converge");
  await cluster.resumeNode("n2");
  await rejects("n3 is stopped: call startNode", "converge");
  await cluster.startNode("n3");
  await cluster.setClockOffset("n2", HOUR_MS);
  await rejects("the clock of n2 is skewed: call setClockOffset", "converge");
  await cluster.setClockOffset("n2", 0);
  await cluster.converge();
});

const node = fc.constantFrom(...IDS);
const steps = fc.array(
  fc.record({
    kind: fc.constantFrom(
      "partition",
      "isolate",
      "cut",
      "delay",
      "heal",
      "crash",
      "freeze",
      "skew",
      "advance",
    ),
    ids: fc.shuffledSubarray([...IDS], { minLength: 2, maxLength: 2 }),
    ms: fc.constantFrom(0, 20, 450, 3_000, HOUR_MS),
    writer: node,
    isDelete: fc.boolean(),
  }),
  { minLength: 3, maxLength: 10 },
);

test("after any faults, converge makes the replicas equal, and every node serves at once", async () => {
  const property = fc.property(steps, async (all) => {
    await cluster.reset();
    const down = new Map<string, "startNode" | "resumeNode">();
    for (const { kind, ids, ms, writer, isDelete } of all) {
      const [a = "", b = ""] = ids;
      if (kind === "isolate") await cluster.isolate(a);
      else if (kind === "partition") await cluster.partition([a, b]);
      else if (kind === "cut") await cluster.cut(a, b);
      else if (kind === "delay") await cluster.delay(a, b, ms);
      else if (kind === "heal") await cluster.heal();
      else if (kind === "skew") await cluster.setClockOffset(a, isDelete ? -ms : ms);
      else if (kind === "advance") await cluster.advanceTime(ms);
      else {
        const revive = down.get(a);
        await cluster[revive ?? (kind === "crash" ? "stopNode" : "pauseNode")](a);
        if (!down.delete(a)) down.set(a, kind === "crash" ? "startNode" : "resumeNode");
      }
      // A request to a paused node would run later, and so could race with `converge`.
      if (down.has(writer)) continue;
      const client = cluster.clientOf(writer);
      await Promise.allSettled(
        Object.keys(BUCKETS).map((bucket) => {
          const options = { bucket, timeoutMs: 200 };
          return isDelete ? client.delete("k", options) : client.put("k", writer + kind, options);
        }),
      );
    }
    for (const [id, revive] of down) await cluster[revive](id);
    for (const id of IDS) await cluster.setClockOffset(id, 0);
    await cluster.heal();
    await cluster.converge();
    for (const bucket of Object.keys(BUCKETS)) {
      const stored = await cluster.replicas("k", { bucket });
      expect(stored).toEqual({ n1: stored["n1"], n2: stored["n1"], n3: stored["n1"] });
    }
    for (const id of IDS) await cluster.clientOf(id).put("all", id, { w: 3 });
  });
  await fc.assert(property, {
    numRuns: Number(process.env["FAULT_RUNS"] ?? 6),
    endOnFailure: true,
  });
}, 300_000);
