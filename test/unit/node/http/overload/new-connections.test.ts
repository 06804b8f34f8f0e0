import { expect, test } from "vitest";
import { LoadShedder } from "../../../../../src/node/http/overload/load-shedder.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { ModelNode } from "./model-node.ts";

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
    /** @param hellos receives a function per connection that sends its hello; by default that has arrived */
    connect(count: number, hellos?: ((isOpen: boolean) => void)[]): void {
      for (let nth = 0; nth < count; nth++)
        shedder.queueHandshake({
          address: "service",
          untilHello: (resolve) => (hellos ? void hellos.push(resolve) : resolve(true)),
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
  const hellos: ((isOpen: boolean) => void)[] = [];
  node.connect(4, hellos);
  expect(node.endTurn()).toEqual([]);
  for (const [nth, hello] of hellos.entries()) if (nth > 0) hello(nth !== 2);
  expect([node.endTurn(), node.endTurn(), node.endTurn()]).toEqual([["1"], ["3"], []]);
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
  { arrivingMs: 4_500, perUpdate: 100, wasBusy: false, isReset: false },
  { arrivingMs: 6_000, perUpdate: 100, wasBusy: false, isReset: true },
  { arrivingMs: 800, perUpdate: 100, wasBusy: true, isReset: false },
  { arrivingMs: 1_500, perUpdate: 100, wasBusy: true, isReset: true },
  { arrivingMs: 1_500, perUpdate: 50, wasBusy: true, isReset: false },
])("handshakes arrive too fast: %o", ({ arrivingMs, isReset, perUpdate, wasBusy }) => {
  let demand = wasBusy ? 0.8 : 0.2;
  const node = steppedShedder(() => demand);
  // An idle shedder takes no readings.
  const hellos: ((isOpen: boolean) => void)[] = [];
  node.connect(1, hellos);
  for (let ms = 0; ms < 1_000; ms += 100) node.endTurn(100);
  hellos[0]?.(false);
  demand = 1;
  const events: string[] = [];
  for (let ms = 0; ms < 25_000; ms += 100) {
    if (ms < arrivingMs) node.connect(perUpdate);
    events.push(...node.endTurn(100));
    for (let turn = 0; turn < 24; turn++) events.push(...node.endTurn());
  }
  expect(events.includes("reset")).toBe(isReset);
  expect(events).toHaveLength((perUpdate * arrivingMs) / 100);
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
