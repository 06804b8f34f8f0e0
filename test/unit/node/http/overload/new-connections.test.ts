import { EventEmitter } from "node:events";
import { describe, expect, test } from "vitest";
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
    /** @returns the plain connections that the node has admitted */
    connectPlain(count: number, { bytesRead = 0, remoteAddress = "service" } = {}): EventEmitter[] {
      return Array.from({ length: count }, () =>
        Object.assign(new EventEmitter(), { bytesRead, remoteAddress }),
      ).filter((connection) => shedder.admitPlain(connection));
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

test("one client that gives up is no overload, even if the node has just served none", () => {
  const node = steppedShedder();
  const clients: Report[] = [];
  node.connect(100, clients);
  for (const report of clients) report("hello");
  node.endTurn(1_000);
  for (const report of clients.slice(0, 2)) report("closed");
  expect(node.endTurn(100)).not.toContain("reset");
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

describe("connections without TLS", () => {
  const closeAll = (connections: readonly EventEmitter[]): void => {
    for (const connection of connections) connection.emit("close");
  };

  /** Opens connections, of which 500 close after a while. */
  function afterClosing({ afterMs = 1_000, bytesRead = 0, demand = 1, opened = 3_000 } = {}) {
    const node = steppedShedder(() => demand);
    const open = node.connectPlain(opened, { bytesRead });
    expect(open).toHaveLength(opened);
    node.endTurn(afterMs);
    closeAll(open.splice(0, 500));
    node.endTurn(100);
    return { node, open };
  }

  test("are reset once the callers of a flood give up before their requests, but a probe is not", () => {
    const { node } = afterClosing();
    expect(node.connectPlain(100)).toHaveLength(1);
    expect(node.connectPlain(1, { remoteAddress: "probe" })).toHaveLength(1);
  });

  test.each([
    { bytesRead: 100 },
    { afterMs: 500 },
    { afterMs: 6_000 },
    { opened: 1_000 },
    { demand: 0.5 },
  ])("are all admitted after closes that prove no failure: %o", (row) => {
    expect(afterClosing(row).node.connectPlain(5_000)).toHaveLength(5_000);
  });

  test("are admitted in overload if they do not stay open", () => {
    const { node, open } = afterClosing();
    closeAll(open);
    for (let round = 0; round < 10; round++) {
      const admitted = node.connectPlain(1_000);
      expect(admitted).toHaveLength(1_000);
      closeAll(admitted);
    }
    expect(node.connectPlain(2_000).length).toBeLessThan(1_100);
  });

  test("that stay open, 600 a second, do not keep a node overloaded", () => {
    const { node } = afterClosing();
    for (let ms = 0; ms < 10_000; ms += 100) {
      node.connectPlain(60);
      node.endTurn(100);
    }
    expect(node.connectPlain(5_000)).toHaveLength(5_000);
  });
});
