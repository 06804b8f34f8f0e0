// `kv debug jobs`, and the jobs in `kv debug bundle`.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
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

/** The same node as 0.11.0 would respond, without the fields of the job report. */
async function asPreviousRelease(endpoint: string): Promise<string> {
  const server = createServer(({ url }, response) => {
    void fetch(`http://${endpoint}${url}`)
      .then((current) => current.text())
      .then((text) =>
        response.end(url === "/v1/debug/state" ? text.replace(/,"nowMs":.*/, "}") : text),
      );
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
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

test("kv debug jobs names a node of 0.11.0, but fails only for one that does not respond", async () => {
  const endpoint = await startNode();
  const old = await asPreviousRelease(endpoint);
  const dead = `127.0.0.1:${(await freePorts(1))[0]}`;
  const jobs = (...all: string[]) =>
    kv(["debug", "jobs", "--failed", "-o", "json", "-e", all.join()]);
  const mixed = await jobs(endpoint, old);
  expect(mixed).toMatchObject({ exitCode: 0, stderr: expect.stringContaining("runs 0.11.0") });
  expect(JSON.parse(String(mixed.stdout))).toMatchObject({
    nodes: [{ node: "n1", jobs: [{ name: "mirror-pull", lastError: { message: "no route" } }] }],
    unreported: [{ node: "n1", problem: expect.stringContaining("0.11.0") }],
  });
  expect([(await jobs(endpoint, dead)).exitCode, (await jobs(dead)).exitCode]).toEqual([9, 8]);
});

test("a bundle has each node's jobs, and is complete without those of a node of 0.11.0", async () => {
  const endpoint = await startNode();
  const file = join(temporaryFolder(), "bundle.tar.gz");
  const endpoints = [endpoint, await asPreviousRelease(endpoint)].join();
  const { stdout } = await kv(["debug", "bundle", "-o", "json", "-e", endpoints, "--file", file]);
  expect(JSON.parse(String(stdout)).nodes.slice(0, 2)).toMatchObject([
    { collected: "all", problems: [] },
    { collected: "all", problems: [expect.stringContaining("0.11.0")] },
  ]);
  const names = String(execFileSync("tar", ["-tzf", file])).split("\n");
  const [name = "", ...others] = names.filter((one) => one.endsWith("/jobs.json"));
  expect(others).toEqual([]);
  expect(JSON.parse(String(execFileSync("tar", ["-xzOf", file, name]))).jobs).toHaveLength(2);
});
