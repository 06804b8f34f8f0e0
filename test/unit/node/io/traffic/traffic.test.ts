// TrafficLog keeps a node's recent request counts and latencies for the console, in intervals of 10 s.
import { expect, test } from "vitest";
import { systemTelemetry, type SystemTelemetry } from "../../../../../src/node/io/telemetry.ts";
import { TrafficLog } from "../../../../../src/node/io/traffic/traffic-log.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../../support/virtual/virtual-cluster.ts";

type Op = "read" | "write" | "delete" | "transaction" | "list" | "changes" | "explain";

function recordRequest({ metrics }: SystemTelemetry, op: Op, seconds: number, result = "ok"): void {
  metrics.requests.with(op, "lww", result).add();
  metrics.requestDuration.with(op, "lww").observe(seconds);
}

function setUp() {
  const telemetry = systemTelemetry({ level: "silent", base: {} });
  const time = new VirtualTime({ drain });
  const clock = time.clock();
  const traffic = new TrafficLog({ clock, requests: telemetry.requests });
  traffic.start();
  const sum = (counts: readonly number[]): number => counts.reduce((a, b) => a + b, 0);
  return {
    telemetry,
    time,
    clock,
    traffic,
    /** The numbers of reads, writes and failures in each interval. */
    sums: () =>
      traffic.recent.samples.map(({ reads, writes, failed }) => [sum(reads), sum(writes), failed]),
  };
}

test("the traffic log keeps read and write latency histograms for each 10 s interval", async () => {
  const { telemetry, time, traffic } = setUp();
  recordRequest(telemetry, "read", 0.000_4);
  recordRequest(telemetry, "list", 0.003);
  recordRequest(telemetry, "delete", 60);
  recordRequest(telemetry, "changes", 20);
  await time.advance(10_000);
  // A scrape must not reset the counts.
  await telemetry.scrape();
  recordRequest(telemetry, "read", 0.003);
  await time.advance(10_000);
  const { boundsMs, endedAtMs, intervalMs, samples } = traffic.recent;
  expect([intervalMs, endedAtMs]).toEqual([10_000, time.wallMs()]);
  expect(boundsMs.slice(0, 5)).toEqual([0.5, 1, 2.5, 5, 10]);
  const zeros = boundsMs.map(() => 0);
  // One count per bound, and a last one for slower requests. A list counts as a read and a delete as a
  // write. Change feed requests are not counted.
  expect(samples).toEqual([
    { reads: [1, 0, 0, 1, ...zeros.slice(3)], writes: [...zeros, 1], failed: 0 },
    { reads: [0, 0, 0, 1, ...zeros.slice(3)], writes: [...zeros, 0], failed: 0 },
  ]);
});

test("the traffic log does not count client errors as failures", async () => {
  const { sums, telemetry, time } = setUp();
  const serverErrors = ["write-unavailable", "no-space", "overloaded", "internal"];
  const clientErrors = ["condition-unmet", "value-too-large", "too-many-siblings"];
  for (const result of [...serverErrors, ...clientErrors])
    recordRequest(telemetry, "write", 0.1, result);
  recordRequest(telemetry, "transaction", 0.1, "counter-limit");
  await time.advance(10_000);
  expect(sums()).toEqual([[0, 8, 4]]);
});

test("the traffic log keeps only the last five minutes", async () => {
  const { sums, telemetry, time } = setUp();
  for (let interval = 0; interval < 40; interval += 1) {
    for (let nth = 0; nth < interval; nth += 1) recordRequest(telemetry, "read", 0.1);
    await time.advance(10_000);
  }
  // Interval i had i reads. Five minutes are the last 30 intervals, 10 to 39.
  expect(sums()).toEqual(Array.from({ length: 30 }, (_, at) => [10 + at, 0, 0]));
});

// After 25 s, the interval with the read and one empty interval have ended. After an hour, all 30 are empty.
test.each([
  [
    25_000,
    [
      [1, 0, 0],
      [0, 0, 0],
    ],
  ],
  [3_600_000, Array.from({ length: 30 }, () => [0, 0, 0])],
])(
  "the traffic log records empty intervals for a process pause of %i ms",
  async (pausedMs, expected) => {
    const { clock, sums, telemetry, time } = setUp();
    recordRequest(telemetry, "read", 0.1);
    clock.pause();
    await time.advance(pausedMs);
    // Read before the traffic log's overdue timer fires.
    expect(sums()).toEqual(expected);
    clock.resume();
    recordRequest(telemetry, "read", 0.1);
    await time.advance(10_000);
    expect(sums().at(-1)).toEqual([1, 0, 0]);
  },
);
