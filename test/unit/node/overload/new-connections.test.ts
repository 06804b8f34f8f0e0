import { expect, test, vi } from "vitest";
import { LoadShedder } from "../../../../src/node/http/overload/load-shedder.ts";
import { OverloadDetector } from "../../../../src/node/http/overload/overload-detector.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { ModelNode } from "./model-node.ts";

/** A shedder whose turns the test ends, and on a clock that each refusal and new connection advances. */
function steppedShedder(costMs: number) {
  let now = 0;
  const turns: (() => void)[] = [];
  const events: string[] = [];
  const record = (event: string) => (): void => {
    events.push(event);
    now += costMs;
  };
  const clock = {
    now: () => now,
    wallMs: () => now,
    after: () => ({ cancel: () => {} }),
    soon: (action: () => void) => void turns.push(action),
  };
  const shedder = new LoadShedder(
    { hasTls: false, requestTimeoutMaxMs: 30_000 },
    { clock, telemetry: new RecordingTelemetry(), connections: () => 0, utilisation: () => 1 },
  );
  return {
    refuse(count: number): void {
      for (let nth = 0; nth < count; nth++) shedder.refuse("write", record("429"));
    },
    connect(count: number, host = "service"): void {
      for (let nth = 0; nth < count; nth++) {
        const begin = record(`${host} ${nth}`);
        shedder.queueConnection({ address: () => host, begin, reset: () => events.push("reset") });
      }
    },
    /** @returns what has happened since the previous turn */
    endTurn(afterMs = 0): string[] {
      now += afterMs;
      turns.shift()?.();
      return events.splice(0);
    },
  };
}

function overload(): Disposable {
  return vi.spyOn(OverloadDetector.prototype, "isOverloaded", "get").mockReturnValue(true);
}

test.each([
  { costMs: 0, refusals: 64 },
  { costMs: 1, refusals: 6 },
  { costMs: 50, refusals: 2 },
])("if a refusal takes $costMs ms, a turn sends $refusals", ({ costMs, refusals }) => {
  const node = steppedShedder(costMs);
  node.refuse(100);
  expect(node.endTurn()).toHaveLength(refusals);
});

test("new connections begin in order, and for a few ms per turn", () => {
  const node = steppedShedder(2);
  node.connect(6);
  expect(node.endTurn()).toEqual(["service 0", "service 1", "service 2", "service 3"]);
  expect(node.endTurn()).toEqual(["service 4", "service 5"]);
});

test("one connection begins per turn until the kernel's queue has been empty for 200 ms", () => {
  const node = steppedShedder(0);
  node.connect(32);
  expect([node.endTurn(), node.endTurn(199)]).toEqual([["service 0"], ["service 1"]]);
  expect(node.endTurn(1)).toHaveLength(30);
});

test("in overload, a rare host goes first, and then the newest connection", () => {
  using _overload = overload();
  const node = steppedShedder(0);
  node.connect(8, "earlier");
  node.endTurn();
  node.connect(1, "probe");
  node.connect(2, "earlier");
  expect(node.endTurn()).toEqual(["probe 0", "earlier 1", "earlier 0"]);
});

test("while refusals wait, only a rare host gets in, and the excess of others is reset", () => {
  using _overload = overload();
  const node = steppedShedder(0);
  node.connect(8);
  node.endTurn();
  node.refuse(200);
  node.connect(1_030);
  node.connect(1, "probe");
  const others = (): string[] => node.endTurn(100).filter((event) => event !== "429");
  expect(others()).toEqual([...Array.from({ length: 6 }, () => "reset"), "probe 0"]);
  expect([others(), others()]).toEqual([[], []]);
  expect(others()).toHaveLength(1_024);
});

test("all TLS handshakes begin, except in overload", async () => {
  const node = new ModelNode({ perSecond: 200, hasTls: true });
  const connect = async (): Promise<number> => {
    const hosts = Array.from({ length: 200 }, (_, nth) => (nth === 199 ? "probe" : "service"));
    const begun = await node.run(Promise.all(hosts.map((host) => node.connect(host))));
    expect(begun.at(-1), "the probe").toBe(true);
    return begun.filter(Boolean).length;
  };
  expect(await connect()).toBe(200);
  await node.run(node.openLoop(1_000, 3));
  const before = node.telemetry.count("shedRequests", "connection");
  const begun = await connect();
  expect(begun).toBeGreaterThan(0);
  expect(begun).toBeLessThan(100);
  expect(node.telemetry.count("shedRequests", "connection") - before).toBe(200 - begun);
});

test("a busy node in overload spends little on a flood of TLS handshakes, but lets each probe in", async () => {
  const node = new ModelNode({ perSecond: 200, hasTls: true });
  const surge = node.openLoop(1_000, 14);
  await node.time.advance(3_000);
  const begun = { service: 0, probe: 0 };
  for (let nth = 0; nth < 2_000; nth++) {
    const host = nth % 100 === 50 ? "probe" : "service";
    void node.connect(host).then((hasBegun) => (begun[host] += Number(hasBegun)));
    await node.time.advance(5);
  }
  await node.run(surge);
  expect(begun.probe).toBe(20);
  expect(begun.service).toBeGreaterThan(50);
  expect(begun.service).toBeLessThan(200);
});
