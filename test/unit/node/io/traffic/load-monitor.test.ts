import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { systemTelemetry } from "../../../../../src/node/io/telemetry.ts";
import { LoadMonitor } from "../../../../../src/node/io/traffic/load-monitor.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";

/** What happens in one second. */
const IDLE = { refused: 0, refusedByWorkers: 0, cpu: 0, workerCpu: 0, commits: 0, commitMs: 0 };

function startMonitor() {
  const time = new VirtualTime({ drain: () => setImmediate() });
  const telemetry = systemTelemetry({ level: "silent", base: {} });
  let load = IDLE;
  const monitor = new LoadMonitor({
    clock: time.clock(),
    telemetry,
    cpuDemand: () => load.cpu,
    workerCpuDemand: () => load.workerCpu,
  });
  monitor.start();
  const after = async (seconds: number, each: Partial<typeof IDLE> = {}) => {
    load = { ...IDLE, ...each };
    for (let second = 0; second < seconds; second++) {
      telemetry.metrics.shedRequests.with("write").add(load.refused);
      telemetry.addSeries({
        name: "shedRequests",
        labels: ["read"],
        values: [load.refusedByWorkers],
      });
      for (let commit = 0; commit < load.commits; commit++)
        telemetry.metrics.commitDuration.with("sync").observe(load.commitMs / 1_000);
      await time.advance(1_000);
    }
    return monitor.latest;
  };
  return { after, telemetry };
}

test("the refusals of a node and its workers are reported after 3 s, and cleared 3 s after their end", async () => {
  const { after, telemetry } = startMonitor();
  const overloaded = { refusedPerSecond: 120, saturated: ["cpu"] };
  expect(await after(3, { refused: 20, refusedByWorkers: 100, cpu: 1 })).toEqual(overloaded);
  expect((await telemetry.scrape()).body).toContain('kv_saturated{resource="cpu"} 1');
  expect(await after(2)).toEqual(overloaded);
  expect(await after(1)).toMatchObject({ refusedPerSecond: 0 });
  expect(await after(5)).toBeUndefined();
  expect((await telemetry.scrape()).body).toContain('kv_saturated{resource="cpu"} 0');
});

test("the queue timeouts of one stall are no overload", async () => {
  expect(await startMonitor().after(2, { refused: 500, cpu: 1 })).toBeUndefined();
});

test.each([
  ["slow commits in an idle process", { commits: 10, commitMs: 95, cpu: 0.2 }, ["disk"]],
  ["slow commits in a busy process", { commits: 10, commitMs: 95, cpu: 0.9 }, ["cpu"]],
  ["a busy worker", { workerCpu: 0.9 }, ["worker-cpu"]],
  ["continuous fast commits", { commits: 500, commitMs: 2 }, undefined],
  ["rare slow commits", { commits: 2, commitMs: 95 }, undefined],
])("the saturated resource is identified for %s", async (_, each, saturated) => {
  expect((await startMonitor().after(5, each))?.saturated).toEqual(saturated);
});
