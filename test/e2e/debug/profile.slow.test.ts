// Exit codes of kv: 4 = conflict, 130 = interrupted.
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { kvMain } from "../../support/build-of.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { kv, Subprocess, waitFor } from "../../support/processes/real-kv.ts";
import { PROJECT } from "../../support/project.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const PAGE = readFileSync(join(PROJECT, "docs/operate/debugging.md"), "utf8");
const HANDLER = "function handleKey(exchange, modules) {";
/** Each key request leaks 500 KiB, allocates twice that as garbage, and spins for 20 ms. */
const INJECTED_CODE = `
const leaked = [];
function plantedLeak() { leaked.push(new Array(64000).fill(0.5)); }
function plantedGarbage() { for (let i = 0; i < 8; i++) globalThis.garbage = new Array(16000).fill(0.5); globalThis.garbage = 0; }
function plantedSpin() { const end = Date.now() + 20; let x = 0; while (Date.now() < end) for (let i = 0; i < 1e5; i++) x ^= i; return x; }
${HANDLER} plantedLeak(); plantedGarbage(); globalThis.spun = plantedSpin();`;

/** A copy of the bundled `kv` with the faults above. It lies beside the original, so that it finds the same files. */
function faultyBuild(): string {
  const original = dirname(kvMain(undefined));
  const copy = mkdtempSync(`${original}-faulty-`);
  cpSync(original, copy, { recursive: true });
  const chunks = readdirSync(copy).map((name) => join(copy, name));
  const chunk = chunks.find((file) => readFileSync(file, "utf8").includes(HANDLER));
  if (chunk === undefined) throw new Error(`the build has no '${HANDLER}'`);
  writeFileSync(chunk, readFileSync(chunk, "utf8").replace(HANDLER, INJECTED_CODE));
  return copy;
}

describe("profiling a node with an injected memory leak and busy loop", () => {
  let build: string;
  let cluster: Cluster;
  let url: string;

  beforeAll(async () => {
    build = faultyBuild();
    // A silent connection counts as stuck after 1.5 s, which is shorter than the profiles.
    const nodeOptions = {
      requestTimeoutMs: "500",
      requestTimeoutMaxMs: "500",
      clientHeadersTimeoutMs: "1000",
      clientRequestTimeoutMs: "1000",
    };
    cluster = await startCluster({ nodes: 1, nodeOptions, main: () => join(build, "main.js") });
    ({ url } = cluster.node("n1"));
  });
  afterAll(async () => {
    await cluster?.stop();
    rmSync(build, { recursive: true, force: true });
  });

  /** Runs the page's command under load, for 3 seconds instead of the documented time. */
  async function runDocumentedCommand(kind: string, cwd: string): Promise<string> {
    const [line = ""] = new RegExp(`(?<=^kv )debug profile ${kind} .*`, "m").exec(PAGE) ?? [];
    const argv = line.replace("kv1:7080", url).replace(/--seconds \d+/, "--seconds 3");
    await using client = new KvClient({ endpoints: url });
    const command = new Subprocess(argv.split(" "), { cwd });
    await command.waitForOutput(/recording/);
    while (command.child.exitCode === null) await client.get("k").catch(() => undefined);
    expect((await command.ended).exitCode, command.stderr).toBe(0);
    return command.stdout;
  }

  /** Starts a profile of ten minutes, and waits until the node records it. */
  async function startLongProfile(cwd: string): Promise<Subprocess> {
    const started = (): number => cluster.node("n1").log().split("a profile was started").length;
    const before = started();
    const argv = ["debug", "profile", "cpu", "-e", url, "--seconds", "600", "--file", "long"];
    const command = new Subprocess(argv, { cwd });
    await waitFor("the profile to start", () => (started() > before ? true : undefined));
    return command;
  }

  test("the heap profile lists the leaking function first, with its caller, and omits collected allocations", async () => {
    const cwd = temporaryFolder();
    const summary = await runDocumentedCommand("heap", cwd);
    console.info(summary);
    // The first row below the table's header: share, function, location, callers.
    expect(summary).toMatch(/CALLED FROM\n.*% +plantedLeak +\S+\.js:\d+ +handleKey < /);
    // It allocates 100 MiB. A sample of 32 KiB may hit what stays, such as the function's compiled code.
    expect(summary).not.toMatch(/MiB +\S+ +plantedGarbage/);
    expect(JSON.parse(readFileSync(join(cwd, "kv1.heapprofile"), "utf8"))).toMatchObject({
      head: { callFrame: { functionName: "(root)" }, children: expect.any(Array) },
      samples: expect.any(Array),
    });
  });

  test("the documented CPU profile names the busy loop", async () => {
    const cwd = temporaryFolder();
    expect(await runDocumentedCommand("cpu", cwd)).toMatch(/% +plantedSpin /);
    const profile = JSON.parse(readFileSync(join(cwd, "kv1.cpuprofile"), "utf8"));
    expect(profile.timeDeltas).toHaveLength(profile.samples.length);
  });

  test("a second profile is rejected until the first is cancelled, and neither attempt leaves a file", async () => {
    const cwd = temporaryFolder();
    const first = await startLongProfile(cwd);
    const second = () => kv(["debug", "profile", "heap", "-e", url, "--seconds", "0.1"], { cwd });
    const rejected = await second();
    expect([rejected.exitCode, rejected.stderr]).toEqual([
      4,
      expect.stringContaining("a cpu prof"),
    ]);
    first.child.kill("SIGINT");
    expect((await first.ended).exitCode).toBe(130);
    expect(readdirSync(cwd)).toEqual([]);
    await waitFor("the profiler", async () => ((await second()).exitCode === 0 ? true : undefined));
    expect(readdirSync(cwd)).toEqual([expect.stringMatching(/^n1-\d{8}T\d{6}Z\.heapprofile$/)]);
  });

  test("a node that shuts down during a profile returns the partial profile", async () => {
    const cwd = temporaryFolder();
    const command = await startLongProfile(cwd);
    await cluster.node("n1").stop();
    expect((await command.ended).exitCode, command.stderr).toBe(0);
    expect(command.stderr).toContain("n1 is stopping: recorded only");
    expect(existsSync(join(cwd, "long"))).toBe(true);
    expect(cluster.node("n1").log()).not.toContain("drain timed out");
  });
});
