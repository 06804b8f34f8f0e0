import { expect, test } from "vitest";
import { LoadShedder } from "../../../../../src/node/http/overload/load-shedder.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { ModelNode } from "./model-node.ts";

type Report = (event: "hello" | "closed") => void;

/** A shedder whose turns and updates the test runs. */
function steppedShedder(cpuDemand = () => 1) {
  let now = 0;
  const turns: (() => void)[] = [];
  const updates: (() => void)[] = [];
  const events: string[] = [];
  const record = (event: string) => (): void => void events.push(event);
  const clock = {
    now: () => now,
    wallMs: () => now,
    after: (_: number, action: () => void) => {
      updates.push(action);
      return { cancel: () => {} };
    },
    soon: (action: () => void) => void turns.push(action),
  };
  const shedder = new LoadShedder(
    {
      loadShedding: "on",
      operationsMax: 4_096,
      requestTimeoutMs: 2_000,
      requestTimeoutMaxMs: 30_000,
    },
    { clock, telemetry: new RecordingTelemetry(), cpuDemand },
  );
  return {
    refuse(count: number): void {
      for (let nth = 0; nth < count; nth++) shedder.refuse("write", record("429"));
    },
    /** @param clients receives a function per connection that acts for its client; by default the hello has arrived */
    connect(count: number, clients?: Report[]): void {
      for (let nth = 0; nth < count; nth++)
        shedder.queueHandshake({
          address: "service",
          watch: (report) => (clients ? void clients.push(report) : report("hello")),
          begin: record(`${nth}`),
          reset: record("reset"),
          close: record("close"),
        });
    },
    /** @returns what has happened since the previous turn */
    endTurn(afterMs = 0): string[] {
      now += afterMs;
      if (afterMs > 0) updates.shift()?.();
      turns.shift()?.();
      return events.splice(0);
    },
  };
}

test("a turn sends 256 refusals", () => {
  const node = steppedShedder();
  node.refuse(300);
  expect([node.endTurn().length, node.endTurn().length]).toEqual([256, 44]);
});

test("one handshake begins per turn: in order, and the newest first once the queue stands", () => {
  const node = steppedShedder();
  node.connect(6);
  const turns = [node.endTurn(), node.endTurn(), node.endTurn(101), node.endTurn()];
  expect(turns).toEqual([["0"], ["1"], ["5"], ["4"]]);
});

test("a handshake takes its turn only once the client has asked for it", () => {
  const node = steppedShedder();
  const clients: Report[] = [];
  node.connect(4, clients);
  expect(node.endTurn()).toEqual([]);
  for (const [nth, report] of clients.entries())
    if (nth > 0) report(nth === 2 ? "closed" : "hello");
  expect([node.endTurn(), node.endTurn(), node.endTurn()]).toEqual([["1"], ["3"], []]);
});

test("no handshake begins for a client that has given up", () => {
  const node = steppedShedder();
  const clients: Report[] = [];
  node.connect(3, clients);
  for (const report of clients) report("hello");
  clients[0]?.("closed");
  expect([node.endTurn(), node.endTurn(), node.endTurn()]).toEqual([["1"], ["2"], []]);
});

test.each([
  { hasAsked: true, waitedMs: 1_000, isReset: true },
  { hasAsked: true, waitedMs: 500, isReset: false },
  { hasAsked: false, waitedMs: 1_000, isReset: false },
])("half of the queued clients give up: %o", ({ hasAsked, isReset, waitedMs }) => {
  const node = steppedShedder();
  const clients: Report[] = [];
  node.connect(50, clients);
  node.connect(50);
  if (hasAsked) for (const report of clients) report("hello");
  node.endTurn(waitedMs);
  for (const report of clients) report("closed");
  expect(node.endTurn(100).includes("reset")).toBe(isReset);
});

test.each([
  { pauseMs: 1_200, givingUp: 1 },
  { pauseMs: 6_000, givingUp: 0 },
])("queued handshakes that make progress are not reset: %o", ({ givingUp, pauseMs }) => {
  const node = steppedShedder();
  const clients: Report[] = [];
  node.connect(100, clients);
  for (const report of clients) report("hello");
  const events = node.endTurn(pauseMs);
  for (const report of clients.slice(0, givingUp)) report("closed");
  for (let turn = 0; turn < 100; turn++) events.push(...node.endTurn(turn % 10 === 9 ? 100 : 0));
  expect(events).not.toContain("reset");
  expect(events).toHaveLength(100 - givingUp);
});

test("the time that a slow proxy takes to send its hellos is no backlog", () => {
  const node = steppedShedder();
  const clients: Report[] = [];
  node.connect(100, clients);
  node.endTurn(2_000);
  for (const report of clients) report("hello");
  for (const report of clients.slice(50)) report("closed");
  expect(node.endTurn(100)).toEqual(["0"]);
});

test.each([
  { perSecond: 1, demand: 1 },
  { perSecond: 100, demand: 0.1 },
])("connections that stay silent are not reset: %o", ({ demand, perSecond }) => {
  const node = steppedShedder(() => demand);
  const events: string[] = [];
  for (let ms = 0; ms < 10_000; ms += 100) {
    if (ms % 1_000 === 0) node.connect(perSecond, []);
    events.push(...node.endTurn(100));
  }
  expect(events).toEqual([]);
});

test.each([
  { arrivingMs: 4_500, isReset: false },
  { arrivingMs: 6_000, isReset: true },
])("a busy node gets more handshakes than it can begin, and the clients wait: %o", (row) => {
  const { arrivingMs, isReset } = row;
  const node = steppedShedder();
  const events: string[] = [];
  for (let ms = 0; ms < 25_000; ms += 100) {
    if (ms < arrivingMs) node.connect(100);
    events.push(...node.endTurn(100));
    for (let turn = 0; turn < 24; turn++) events.push(...node.endTurn());
  }
  expect(events.includes("reset")).toBe(isReset);
  expect(events).toHaveLength(arrivingMs);
});

test("a busy node in overload spends little on a flood of TLS handshakes, but lets each probe in", async () => {
  const node = new ModelNode({ perSecond: 200, hasTls: true });
  const surge = node.openLoop(1_000, 8, { patienceMs: 1_000 });
  await node.time.advance(2_000);
  const begun = { service: 0, probe: 0 };
  for (let nth = 0; nth < 1_000; nth++) {
    const host = nth % 100 === 50 ? "probe" : "service";
    void node.connect(host).then((hasBegun) => (begun[host] += Number(hasBegun)));
    await node.time.advance(5);
  }
  await node.run(surge);
  expect(begun.probe).toBe(10);
  expect(begun.service).toBeGreaterThan(0);
  expect(begun.service).toBeLessThan(200);
});
