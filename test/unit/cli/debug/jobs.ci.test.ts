// `kv debug jobs`, and the jobs in `kv debug bundle`.
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { expect, test } from "vitest";
import { JobFailure, JobRecord } from "../../../../src/node/background/job-record.ts";
import { systemClock } from "../../../../src/node/io/system-clock.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { freePorts } from "../../../support/processes/free-ports.ts";
import { kv } from "../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";
import { startApi } from "../../node/http/api.ts";

/** A node whose job `scrub` has never run, and whose job `mirror-pull` has failed. */
async function startNode(): Promise<string> {
  const modules = { clock: systemClock, telemetry: new RecordingTelemetry() };
  new JobRecord({ name: "scrub" }, modules).scheduled(3_600_000);
  const pull = new JobRecord({ name: "mirror-pull", bucket: "carts" }, modules);
  pull.began();
  pull.failed(new JobFailure("no route"));
  pull.ended();
  const api = await startApi({ telemetry: modules.telemetry });
  return `127.0.0.1:${api.address.port}`;
}

test("kv debug jobs lists each job, and then the last errors", async () => {
  const endpoint = await startNode();
  const { exitCode, stdout } = await kv(["debug", "jobs", "-e", endpoint]);
  expect(exitCode).toBe(0);
  expect(String(stdout)).toMatch(/^n1 +mirror-pull\/carts +idle +1 .* ago .* 1 +1$/m);
  expect(String(stdout)).toMatch(/^n1 +scrub +idle +0 +- +- +in \d+ min +0 +0$/m);
  expect(String(stdout)).toMatch(/^n1 mirror-pull\/carts \(.*\) failed .* ago:\n.*Z no route$/m);
});

test("kv debug jobs --failed lists a blocked job, and what it waits for", async () => {
  const modules = { clock: systemClock, telemetry: new RecordingTelemetry() };
  new JobRecord({ name: "resync" }, modules, () => "n3").scheduled(Infinity);
  const { address } = await startApi({ telemetry: modules.telemetry });
  const { stdout } = await kv(["debug", "jobs", "--failed", "-e", `127.0.0.1:${address.port}`]);
  expect(String(stdout)).toMatch(/^n1 +resync +blocked +0 /m);
  expect(String(stdout)).toMatch(/^n1 resync \(.*\) waits for:\n +n3$/m);
});

test("kv debug jobs fails only for a node that does not respond", async () => {
  const endpoint = await startNode();
  const dead = `127.0.0.1:${(await freePorts(1))[0]}`;
  const jobs = (...all: string[]) =>
    kv(["debug", "jobs", "--failed", "-o", "json", "-e", all.join()]);
  const failed = await jobs(endpoint);
  expect(failed.exitCode).toBe(0);
  expect(JSON.parse(String(failed.stdout))).toMatchObject({
    nodes: [{ node: "n1", jobs: [{ name: "mirror-pull", lastError: { message: "no route" } }] }],
    unreported: [],
  });
  expect([(await jobs(endpoint, dead)).exitCode, (await jobs(dead)).exitCode]).toEqual([9, 8]);
});

test("a bundle has each node's jobs", async () => {
  const endpoint = await startNode();
  const file = join(temporaryFolder(), "bundle.tar.gz");
  const { stdout } = await kv(["debug", "bundle", "-o", "json", "-e", endpoint, "--file", file]);
  expect(JSON.parse(String(stdout)).nodes[0]).toMatchObject({ collected: "all", problems: [] });
  const names = String(execFileSync("tar", ["-tzf", file])).split("\n");
  const [name = "", ...others] = names.filter((one) => one.endsWith("/jobs.json"));
  expect(others).toEqual([]);
  expect(JSON.parse(String(execFileSync("tar", ["-xzOf", file, name]))).jobs).toHaveLength(2);
});
