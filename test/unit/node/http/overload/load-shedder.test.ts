import { describe, expect, test } from "vitest";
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
    { factor: 3, patienceMs: 700 },
  ])(
    "get the capacity of 200/s at $factor times as much, if they wait $patienceMs ms",
    async ({ factor, patienceMs }) => {
      const node = new ModelNode({ perSecond: 200 });
      const calls = await node.run(node.openLoop(200 * factor, 60, { patienceMs }));
      expect(succeeded(calls, 5, 60).length).toBeGreaterThan(0.9 * 200 * 55);
      const refused = calls.filter(({ result }) => result === "refused");
      expect(refused.filter(({ startedAt }) => startedAt !== undefined)).toEqual([]);
      expect(node.telemetry.count("shedRequests", "write")).toBe(refused.length);
      expect(resultsOf(await node.run(node.openLoop(100, 3)))).toEqual(["ok"]);
      expect(resultsOf(await node.run(node.closedLoop(400, 3)))).toEqual(["ok"]);
    },
  );

  test("are served again within 3 s of their surge, whenever it ends", async () => {
    for (const seconds of [2, 4, 6, 9, 13]) {
      const node = new ModelNode({ perSecond: 200 });
      const options = { patienceMs: 3_000 };
      const surge = node.openLoop(600, seconds, options);
      await node.time.advance(seconds * 1_000);
      const [calm] = await node.run(Promise.all([node.openLoop(100, 8, options), surge]));
      expect(resultsOf(calm.slice(300)), `after ${seconds} s`).toEqual(["ok"]);
    }
  });

  test("wait for no more than 30 s, even if they never give up", async () => {
    const node = new ModelNode({ perSecond: 200 });
    const calls = await node.run(node.openLoop(600, 70));
    expect(succeeded(calls, 0, 70).length).toBeGreaterThan(0.95 * 200 * 70);
    expect(slowestMs(calls)).toBeLessThan(31_000);
  });

  test("get the capacity of a saturated replica, although this process is idle", async () => {
    const node = new ModelNode({ perSecond: 1_000, cpuDemand: 0 });
    const calls = await node.run(node.openLoop(2_000, 20, { timeoutMs: 1_000 }));
    expect(succeeded(calls, 5, 20).length).toBeGreaterThan(0.7 * 1_000 * 15);
  });

  test("are never refused with --load-shedding off", async () => {
    const node = new ModelNode({ perSecond: 200, loadShedding: "off", hasTls: true });
    const calls = await node.run(node.openLoop(1_000, 6, { patienceMs: 3_000 }));
    expect(resultsOf(calls)).toEqual(["ok", "unknown"]);
    expect(calls.filter(({ sentAt, startedAt }) => startedAt !== sentAt)).toEqual([]);
  });

  test("fail neither another user's writes, nor reads and renewals", async () => {
    const node = new ModelNode({ perSecond: 200 });
    const [noisy, ...others] = await node.run(
      Promise.all([
        node.openLoop(1_000, 8, { user: "noisy", patienceMs: 3_000 }),
        node.openLoop(10, 8, { user: "quiet" }),
        node.openLoop(10, 8, { user: "noisy", kind: "read" }),
        node.openLoop(10, 8, { user: "noisy", kind: "renewal" }),
      ]),
    );
    expect(resultsOf(noisy)).toContain("refused");
    expect(resultsOf(others.flat())).toEqual(["ok"]);
    expect(slowestMs(others.flat())).toBeLessThan(1_000);
  });

  test.each([700, 3_000])(
    "are not refused at half of the capacity after a stall of %i ms",
    async (ms) => {
      const node = new ModelNode({ perSecond: 1_000 });
      node.time.after(1_000, () => node.stall(ms));
      expect(resultsOf(await node.run(node.openLoop(500, 8)))).not.toContain("refused");
    },
  );
});

describe("latency alone does not hold requests back", () => {
  test.each([400, 1_200])("1,000 writes a second, which begin to take %i ms", async (ms) => {
    const node = new ModelNode({ perSecond: 10_000 });
    node.time.after(1_000, () => (node.latencyMs = ms));
    const calls = await node.run(node.openLoop(1_000, 25, { patienceMs: 10_000 }));
    expect(resultsOf(calls)).toEqual(["ok"]);
    expect(slowestMs(succeeded(calls, 22, 25))).toBeLessThan(ms + 200);
  });

  test.each([
    { latencyMs: 400, cpuDemand: 1 },
    { latencyMs: 1_600, cpuDemand: 0 },
  ])("300 writes a second that a lower limit makes no faster: %o", async (options) => {
    const node = new ModelNode({ perSecond: 10_000, ...options });
    const calls = await node.run(node.openLoop(300, 40, { patienceMs: 10_000 }));
    expect(resultsOf(calls)).toEqual(["ok"]);
    expect(slowestMs(succeeded(calls, 37, 40))).toBeLessThan(options.latencyMs + 200);
  });

  test("a latency that was tolerated does not outlast its cause", async () => {
    const node = new ModelNode({ perSecond: 1_000, latencyMs: 600, cpuDemand: 1 });
    await node.run(node.openLoop(300, 10));
    node.latencyMs = 1;
    const calls = await node.run(node.closedLoop(2_000, 30));
    const runMs = succeeded(calls, 25, 30).map(({ endedAt, startedAt = 0 }) => endedAt - startedAt);
    expect(Math.max(...runMs)).toBeLessThan(300);
  });

  test("slow writes beside a few fast ones", async () => {
    const node = new ModelNode({ perSecond: 10_000, latencyMs: 360 });
    const [slow] = await node.run(
      Promise.all([node.openLoop(1_000, 8), node.openLoop(30, 8, { blockedMs: 1 })]),
    );
    expect(slowestMs(succeeded(slow, 6, 8))).toBeLessThan(500);
  });

  test("slow writes in a process that waiting readers saturate", async () => {
    const node = new ModelNode({ perSecond: 5_000 });
    const [writes] = await node.run(
      Promise.all([
        node.openLoop(300, 8, { blockedMs: 600 }),
        node.closedLoop(200, 8, { kind: "read" }),
      ]),
    );
    expect(slowestMs(succeeded(writes, 6, 8))).toBeLessThan(800);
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

  test.each([3, 20])("3,000 waiting callers that start over %i s", async (seconds) => {
    const node = new ModelNode({ perSecond: 500 });
    const groups: Promise<Call[]>[] = [];
    for (let started = 0; started < 3_000; started += 30) {
      groups.push(node.closedLoop(30, seconds + 5));
      await node.time.advance(seconds * 10);
    }
    expect(resultsOf((await node.run(Promise.all(groups))).flat())).toEqual(["ok"]);
  });

  test("waiting callers beside impatient ones, which are a minority", async () => {
    const node = new ModelNode({ perSecond: 500 });
    const [patient] = await node.run(
      Promise.all([node.closedLoop(1_000, 8), node.openLoop(100, 8, { patienceMs: 200 })]),
    );
    expect(resultsOf(patient)).toEqual(["ok"]);
  });

  test("3,000 waiting callers of a saturated replica queue here, and do not run into their timeouts", async () => {
    const node = new ModelNode({ perSecond: 500, cpuDemand: 0 });
    const calls = await node.run(node.closedLoop(3_000, 30));
    expect(resultsOf(calls)).toEqual(["ok"]);
    const runMs = calls.map(({ endedAt, startedAt = 0 }) => endedAt - startedAt);
    expect(Math.max(...runMs)).toBeLessThan(2_000);
  });

  test.each([400, 1_000])(
    "a burst of 5,000 calls to replicas that take %i ms",
    async (latencyMs) => {
      const node = new ModelNode({ perSecond: 1_000, cpuDemand: 0, latencyMs });
      const calls = await node.run(Promise.all(Array.from({ length: 5_000 }, () => node.call())));
      expect(resultsOf(calls)).toEqual(["ok"]);
    },
  );

  test("a burst of 10,000 calls whose connections open over 3 s", async () => {
    const node = new ModelNode({ perSecond: 1_000 });
    expect(resultsOf(await node.run(node.openLoop(3_333, 3, { neverReuses: true })))).toEqual([
      "ok",
    ]);
  });

  test("waiting callers that ignore Retry-After do not keep a node overloaded after a surge", async () => {
    const node = new ModelNode({ perSecond: 200 });
    const [calls] = await node.run(
      Promise.all([node.closedLoop(300, 30), node.openLoop(600, 5, { patienceMs: 2_000 })]),
    );
    expect(resultsOf(calls)).toContain("refused");
    expect(resultsOf(calls.slice(-500))).toEqual(["ok"]);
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
  await node.run(node.openLoop(1_000, 4, { patienceMs: 1_500 }));
  await node.time.advance(3_000);
  expect(await node.time.step()).toBe(false);
});
