import { expect, test } from "vitest";
import { KvError } from "../../../../src/core/errors.ts";
import { JobFailure } from "../../../../src/node/background/job-record.ts";
import { Worker, type Job } from "../../../../src/node/background/worker.ts";
import type { JobStatus } from "../../../../src/ports/jobs.ts";
import { StorageError } from "../../../../src/ports/storage.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { SimulatedDisk } from "../../../../src/simulation/adapters/simulated-disk.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";
import { TwoSites } from "../../../support/virtual/two-sites.ts";
import { drain, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

/** The job runs at once and then every 100 ms. A run takes 10 ms, and ends with `act`. */
function startJob(act: (worker: Worker) => void, job: Partial<Job> = {}) {
  const time = new VirtualTime({ drain });
  const modules = { clock: time.clock(), telemetry: new RecordingTelemetry() };
  const { clock, telemetry } = modules;
  const originMs = clock.wallMs();
  const run = (): Promise<void> => worker.pause(10).then(() => act(worker));
  const defaults = { firstMs: 0, everyMs: 100, onError: () => {} };
  const worker: Worker = new Worker(modules, { name: "scrub", run, ...defaults, ...job });
  worker.start();
  const at = (ms: number): number => originMs + ms;
  return { at, status: () => statusOf(telemetry, "scrub"), telemetry, time, worker };
}

function statusOf({ jobs }: RecordingTelemetry, name: string): JobStatus | undefined {
  return jobs.values().find(({ status }) => status.name === name)?.status;
}

test("a job reports its state, its last run and its next", async () => {
  const { at, status, time, worker } = startJob(() => {});
  await time.advance(115);
  expect(status()).toMatchObject({ state: "running", runs: 2, nextRunAtMs: undefined });
  expect(status()?.lastRun).toEqual({ startedAtMs: at(110) });
  await time.advance(10);
  expect(status()).toMatchObject({ state: "idle", nextRunAtMs: at(220), lastError: undefined });
  expect(status()?.lastRun).toEqual({ startedAtMs: at(110), durationMs: 10 });
  await worker.close();
  expect(status()).toMatchObject({ state: "stopped", nextRunAtMs: undefined });
  expect(startJob(() => {}, { isDisabled: true }).status()?.state).toBe("disabled");
});

const FAILURE = new JobFailure("no luck");

test.each<[string, (worker: Worker) => void]>([
  [
    "throws",
    () => {
      throw FAILURE;
    },
  ],
  ["handles two errors", (worker) => [1, 2].forEach(() => worker.noteFailure(FAILURE))],
  ["fails after its end", (worker) => worker.clock.after(0, () => worker.noteFailure(FAILURE))],
])("a run that %s is one failure, and a success keeps the last error", async (_, fail) => {
  let runs = 0;
  const { at, status, telemetry, time } = startJob((worker) => {
    if (++runs <= 2) fail(worker);
  });
  await time.advance(150);
  const lastError = { atMs: at(120), message: "no luck" };
  expect(status()).toMatchObject({ failures: 2, consecutiveFailures: 2, lastError });
  await time.advance(100);
  expect(status()).toMatchObject({ runs: 3, failures: 2, consecutiveFailures: 0, lastError });
  expect(telemetry.count("jobFailures", "scrub")).toBe(2);
});

test("a blocked job says what it waits for, and its runs show no recovery", async () => {
  let obstacle: string | undefined = "n3";
  const { status, time, worker } = startJob(() => {}, { waitsFor: () => obstacle });
  worker.noteFailure(FAILURE);
  await time.advance(500);
  expect(status()).toMatchObject({ state: "blocked", waitsFor: "n3", consecutiveFailures: 1 });
  obstacle = undefined;
  await time.advance(100);
  expect(status()).toMatchObject({ state: "idle", waitsFor: undefined, consecutiveFailures: 0 });
});

test("a job is idle while it waits for its retry", async () => {
  const fail = (): never => {
    throw FAILURE;
  };
  const { at, status, time } = startJob(fail, { retryMs: 500 });
  await time.advance(50);
  expect(status()).toMatchObject({ state: "idle", nextRunAtMs: at(510) });
});

test.each([
  [new KvError("counter-limit", "the counter is planted"), /^counter-limit \(/],
  [new SyntaxError('Unexpected token in "planted"'), /^SyntaxError \(/],
  ["planted", /^error \(/],
  [new KvError("read-timeout", "n2 is late", { key: "planted" }), /^read-timeout: n2 is late$/],
  [new StorageError("no-space", "the disk is full"), /^storage \(no-space\): the disk is full$/],
  [new JobFailure("x".repeat(9_999)), /^x{500}$/],
])("the report of an error quotes no data (case %#)", (error, message) => {
  const { status, worker } = startJob(() => {});
  worker.noteFailure(error);
  expect(status()?.lastError?.message).toMatch(message);
  expect(JSON.stringify(status())).not.toContain("planted");
});

test("a stopped job of a bucket leaves the list", () => {
  const { status, worker } = startJob(() => {}, { bucket: "b" });
  expect(status()?.bucket).toBe("b");
  worker.stop();
  expect(status()).toBeUndefined();
});

test("no job of a healthy member fails, and one that handles its own errors reports them", async () => {
  const cluster = await VirtualCluster.open({ options: { antiEntropyKeysPerSecond: 1_000 } });
  const { disk, telemetry } = cluster.node(1);
  await cluster.run(cluster.node(1).put("k", "v"));
  await cluster.time.advance(10_000);
  expect(telemetry.jobs.size).toBeGreaterThan(25);
  const failed = () => [...telemetry.jobs.values()].filter(({ status }) => status.failures > 0);
  expect(failed().map(({ status }) => status)).toEqual([]);
  disk.failSpace = true;
  await cluster.time.advance(10_000);
  expect(statusOf(telemetry, "disk-space")?.lastError?.message).toMatch(
    /^storage \(io\): injected/,
  );
});

test("jobs that cannot work without a dead member say so, until it returns", async () => {
  const cluster = await VirtualCluster.open({ options: { antiEntropyKeysPerSecond: 1_000 } });
  const [n2, n3] = [cluster.node(2), cluster.node(3)];
  await cluster.run(n2.put("k", "v"));
  await cluster.time.advance(3_000);
  for (const node of [n2, n3]) node.kill();
  n2.disk = new SimulatedDisk();
  await cluster.run(n2.start());
  await cluster.time.advance(60_000);
  const jobs = () => ["resync", "tree-exchange"].map((name) => statusOf(n2.telemetry, name));
  expect(jobs()).toMatchObject([
    { state: "blocked", waitsFor: "n3 (a copy of its partitions: unreachable)" },
    { lastError: { message: "could not compare all trees with n3 (unreachable)" } },
  ]);
  await cluster.run(n3.start());
  await cluster.untilInSync();
  await cluster.time.advance(120_000);
  const recovered = { state: "idle", consecutiveFailures: 0 };
  expect(jobs()).toMatchObject([recovered, recovered]);
});

test("mirror-pull is blocked while the source is down", async () => {
  const sites = await TwoSites.open();
  await sites.mirror();
  const states = () =>
    sites.b.nodes.map(({ telemetry }) => statusOf(telemetry, "mirror-pull")?.state);
  expect(states()).not.toContain("blocked");
  for (const node of sites.a.nodes) node.kill();
  await sites.time.advance(20_000);
  expect(states()).toContain("blocked");
});
