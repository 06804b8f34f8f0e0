import { describe, expect, test } from "vitest";
import { AdaptiveLimit } from "../../../../src/node/http/overload/adaptive-limit.ts";
import { OverloadDetector } from "../../../../src/node/http/overload/overload-detector.ts";
import { ModelNode, type Call } from "./model-node.ts";

const resultsOf = (calls: readonly Call[]) => [...new Set(calls.map(({ result }) => result))];
const slowestMs = (calls: readonly Call[]) =>
  Math.max(...calls.map((one) => one.endedAt - one.sentAt));

/** The calls that succeeded between these seconds of their load. */
function succeeded(calls: readonly Call[], from: number, to: number): Call[] {
  const began = calls[0]?.sentAt ?? 0;
  return calls.filter(({ endedAt, result }) => {
    const second = (endedAt - began) / 1_000;
    return result === "ok" && second >= from && second < to;
  });
}

describe("callers that do not wait for each other", () => {
  test.each([
    { factor: 1.5, patienceMs: 3_000 },
    { factor: 10, patienceMs: 3_000 },
    { factor: 3, patienceMs: Infinity },
    { factor: 3, patienceMs: 700 },
  ])(
    "get the capacity of 200/s at $factor times as much, if they wait $patienceMs ms",
    async ({ factor, patienceMs }) => {
      const node = new ModelNode({ perSecond: 200 });
      const calls = await node.run(node.openLoop(200 * factor, 10, { patienceMs }));
      const served = succeeded(calls, 6, 10);
      expect(served.length).toBeGreaterThan(0.9 * 200 * 4);
      expect(slowestMs(served)).toBeLessThan(1_000);
      const refused = calls.filter(({ result }) => result === "refused");
      expect(refused.filter(({ startedAt }) => startedAt !== undefined)).toEqual([]);
      expect(node.telemetry.count("shedRequests", "write")).toBe(refused.length);
      expect(resultsOf(await node.run(node.openLoop(100, 3)))).toEqual(["ok"]);
      expect(resultsOf(await node.run(node.closedLoop(400, 3)))).toEqual(["ok"]);
    },
  );

  test("are served in time during the trials of a long surge", async () => {
    const node = new ModelNode({ perSecond: 200 });
    const calls = await node.run(node.openLoop(600, 60, { patienceMs: 3_000 }));
    expect(resultsOf(calls)).toEqual(["ok", "refused"]);
    expect(succeeded(calls, 10, 60).length).toBeGreaterThan(0.95 * 200 * 50);
  });

  test("are refused within 800 ms if their surge returns after it has eased", async () => {
    const node = new ModelNode({ perSecond: 200 });
    await node.run(node.openLoop(300, 4));
    await node.run(node.openLoop(100, 4));
    expect(node.telemetry.lines.at(-1)).toMatchObject({ level: "info" });
    expect(resultsOf(await node.run(node.openLoop(1_000, 0.8)))).toContain("refused");
  });

  test("are refused within 800 ms if they open 2,000 connections a second", async () => {
    const node = new ModelNode({ perSecond: 2_000 });
    expect(resultsOf(await node.run(node.openLoop(4_000, 0.8)))).toContain("refused");
  });

  test("are refused although they keep the kernel's queue full", async () => {
    const node = Object.assign(new ModelNode({ perSecond: 200 }), { isBacklogged: true });
    const calls = await node.run(node.openLoop(2_000, 10, { patienceMs: 3_000 }));
    expect(succeeded(calls, 6, 10).length).toBeGreaterThan(0.9 * 200 * 4);
  });

  test("fail neither another user's writes, nor reads and renewals", async () => {
    const node = new ModelNode({ perSecond: 200 });
    const [noisy, ...others] = await node.run(
      Promise.all([
        node.openLoop(1_000, 8, { user: "noisy" }),
        node.openLoop(10, 8, { user: "quiet" }),
        node.openLoop(10, 8, { user: "noisy", kind: "read" }),
        node.openLoop(10, 8, { user: "noisy", kind: "renewal" }),
      ]),
    );
    expect(resultsOf(noisy)).toContain("refused");
    expect(resultsOf(others.flat())).toEqual(["ok"]);
    expect(slowestMs(others.flat())).toBeLessThan(1_000);
  });

  test.each([
    { hasReturned: true, results: ["ok"] },
    { hasReturned: false, results: ["ok", "refused"] },
  ])(
    "at half of the capacity get $results if the node is slow for 3 s (a member has returned: $hasReturned)",
    async ({ hasReturned, results }) => {
      const node = new ModelNode({ perSecond: 400 });
      node.time.after(1_000, () => (node.reachableMembers += Number(hasReturned)));
      for (let ms = 2_000; ms < 5_000; ms += 100) node.time.after(ms, () => node.stall(120));
      expect(resultsOf(await node.run(node.openLoop(200, 10)))).toEqual(results);
    },
  );

  test("are not refused at half of the capacity after a stall of 700 ms", async () => {
    const node = new ModelNode({ perSecond: 1_000 });
    node.time.after(1_000, () => node.stall(700));
    expect(resultsOf(await node.run(node.openLoop(500, 4)))).toEqual(["ok"]);
  });
});

describe("slow is not refused", () => {
  test.each([400, 2_000])(
    "%i waiting callers queue for seconds, but what starts ends promptly",
    async (callers) => {
      const node = new ModelNode({ perSecond: 200 });
      const calls = await node.run(node.closedLoop(callers, 12));
      expect(resultsOf(calls)).toEqual(["ok"]);
      const runMs = succeeded(calls, 4, 12).map(
        ({ endedAt, startedAt = 0 }) => endedAt - startedAt,
      );
      expect(Math.max(...runMs)).toBeLessThan(400);
    },
  );

  test.each([500, 1_500])(
    "3,000 waiting callers that connect at once, of which the node accepts %i a second",
    async (perSecond) => {
      const node = Object.assign(new ModelNode({ perSecond: 1_000 }), { isBacklogged: true });
      const groups: Promise<Call[]>[] = [];
      for (let accepted = 0; accepted < 3_000; accepted += 30) {
        groups.push(node.closedLoop(30, 8));
        await node.time.advance(30_000 / perSecond);
      }
      expect(resultsOf((await node.run(Promise.all(groups))).flat())).toEqual(["ok"]);
    },
  );

  test("waiting callers that connect at once, if the process stalls for a second meanwhile", () => {
    const detector = new OverloadDetector();
    const times = Array.from({ length: 30 }, (_, nth) => nth * 100 + (nth < 20 ? 0 : 1_000));
    const overloadedAt = times.filter((at, nth) => {
      for (let caller = 0; caller < 100; caller++) detector.arrived({ reusesConnection: true });
      const connections = 100 * (nth + 1);
      const accepts = { all: connections, backlogged: connections };
      detector.update({ accepts, at, connections, delayMs: at, isAfterPause: false, members: 0 });
      return detector.isOverloaded;
    });
    expect(overloadedAt).toEqual([]);
  });

  test("a burst of 10,000 calls whose connections open over 3 s", async () => {
    const node = new ModelNode({ perSecond: 1_000 });
    expect(resultsOf(await node.run(node.openLoop(3_333, 3, { neverReuses: true })))).toEqual([
      "ok",
    ]);
  });

  test("waiting callers that ignore Retry-After do not keep a node overloaded after a surge", async () => {
    const node = new ModelNode({ perSecond: 200 });
    const [calls] = await node.run(Promise.all([node.closedLoop(300, 30), node.openLoop(600, 3)]));
    expect(resultsOf(calls)).toContain("refused");
    expect(resultsOf(calls.slice(-500))).toEqual(["ok"]);
  });

  test("the backlog of a process that was frozen", async () => {
    const node = Object.assign(new ModelNode({ perSecond: 2_000 }), { isAfterPause: true });
    expect(resultsOf(await node.run(node.openLoop(4_000, 1)))).toEqual(["ok"]);
  });

  test("a burst soon after a surge", async () => {
    const node = new ModelNode({ perSecond: 1_000 });
    await node.run(node.openLoop(3_000, 3));
    await node.time.advance(300);
    for (const kind of ["write", "read"] as const) {
      const burst = Array.from({ length: 500 }, () => node.call({ kind }));
      expect(resultsOf(await node.run(Promise.all(burst)))).toEqual(["ok"]);
    }
  });

  test("replicas that take 400 ms to reach do not limit the throughput", async () => {
    const node = new ModelNode({ perSecond: 5_000, latencyMs: 400 });
    await node.run(node.openLoop(10, 1));
    const calls = await node.run(node.openLoop(1_000, 6));
    expect(resultsOf(calls)).toEqual(["ok"]);
    expect(slowestMs(succeeded(calls, 4, 6))).toBeLessThan(550);
  });

  test("300 callers on one key do not delay the writes of other keys", async () => {
    const node = new ModelNode({ perSecond: 1_000 });
    const [crowd, others] = await node.run(
      Promise.all([node.closedLoop(300, 5, { isForHotKey: true }), node.openLoop(10, 5)]),
    );
    expect(resultsOf([...crowd, ...others])).toEqual(["ok"]);
    expect(slowestMs(others)).toBeLessThan(10);
  });

  test("500 writes that wait for a lock do not keep another write waiting with them", async () => {
    const node = new ModelNode({ perSecond: 1_000 });
    for (let nth = 0; nth < 500; nth++) void node.call({ blockedMs: 5_000 });
    expect(slowestMs([await node.run(node.call())])).toBeLessThan(300);
  });
});

test.each([
  { isOverloaded: true, utilisation: 0.8, targetMs: 300 },
  { isOverloaded: false, utilisation: 1, targetMs: 100 },
  { isOverloaded: false, utilisation: 0.8, targetMs: 1_600 },
])(
  "a latency counts as distance only in a process with time to spare: %o",
  ({ targetMs, ...usage }) => {
    const limit = new AdaptiveLimit({ min: 32, initial: 128, targetDelayMs: 100 });
    limit.observe({ isServed: true, keys: 1, startedAt: 0, timeoutMs: undefined }, 1_500);
    limit.update({ ...usage, hasQueued: true, peak: 32 }, 1_500);
    expect(limit.targetMs).toBe(targetMs);
  },
);

test("a saturated process starts few more requests while none ends", async () => {
  const node = new ModelNode({ perSecond: 1_000 });
  node.stall(1_000);
  const calls = await node.run(node.openLoop(200, 0.9));
  expect(resultsOf(calls)).toEqual(["ok"]);
  expect(calls.filter(({ startedAt = 0 }) => startedAt < 500).length).toBeLessThan(80);
});

test("a saturated process starts a write at once beside 40 that wait for locks", async () => {
  const node = new ModelNode({ perSecond: 1_000 });
  node.stall(1_000);
  for (let nth = 0; nth < 40; nth++) void node.call({ blockedMs: 5_000 });
  await node.time.advance(350);
  const { sentAt, startedAt } = await node.run(node.call());
  expect(startedAt).toBe(sentAt);
});

test("a client's timeout includes its wait, and a request does not start without time to finish", async () => {
  const node = new ModelNode({ perSecond: 500 });
  const calls = await node.run(
    Promise.all(Array.from({ length: 1_000 }, () => node.call({ timeoutMs: 1_000 }))),
  );
  expect(resultsOf(calls)).toEqual(["ok", "refused"]);
  expect(slowestMs(calls)).toBeLessThan(1_000);
  for (const { leftMs = 0, sentAt, startedAt = 0 } of succeeded(calls, 0, 1))
    expect(startedAt + leftMs).toBeCloseTo(sentAt + 1_000);
});

test("an idle node keeps no timer", async () => {
  const node = new ModelNode({ perSecond: 200 });
  await node.run(node.openLoop(1_000, 3));
  await node.time.advance(3_000);
  expect(await node.time.step()).toBe(false);
});

test("a process that keeps pausing still notices an overload", async () => {
  const node = Object.assign(new ModelNode({ perSecond: 200 }), { isAfterPause: true });
  const calls = await node.run(node.openLoop(600, 14));
  expect(succeeded(calls, 11, 14).length).toBeGreaterThan(400);
  expect(slowestMs(succeeded(calls, 11, 14))).toBeLessThan(1_500);
});
