// `kv test run` and `kv test matrix` on clusters that they start, and on `kv dev`.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import type { FaultSpan } from "../../../src/test-bench/workload/recorder.ts";
import { DevCluster } from "../../support/processes/dev-cluster.ts";
import { kv } from "../../support/processes/real-kv.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const TIMEOUT = { timeout: 240_000 };

interface Results {
  readonly faults: readonly FaultSpan[];
  readonly findings: readonly object[];
  readonly neverSeen: readonly string[];
  readonly report: string;
}

async function testRun(flags: string, cwd = temporaryFolder()) {
  const argv = ["test", "run", "-o", "json", ...flags.split(" ")];
  const { exitCode, stdout, stderr } = await kv(argv, { cwd, env: { TMPDIR: cwd } });
  expect(stdout.toString(), stderr).not.toBe("");
  return { exitCode, cwd, ...(JSON.parse(stdout.toString()) as Results) };
}

test(
  "kv test run --nodes 5 injects every partition shape, and leaves only its report and the logs",
  TIMEOUT,
  async () => {
    const shapes = ["one", "halves", "majorities-ring", "bridge", "one-way"].map(
      (it) => `partition-${it}`,
    );
    const run = await testRun(
      `--nodes 5 --workload siblings --faults ${shapes.join()} --fault-seconds 1 --time 30`,
    );
    expect(run).toMatchObject({ exitCode: 0, neverSeen: [] });
    expect(new Set(run.faults.filter((it) => it.isSeen).map((it) => it.fault))).toEqual(
      new Set(shapes),
    );
    expect(readdirSync(run.cwd)).toEqual(["kv-test-runs"]);
    expect(readdirSync(join(run.report, ".."))).toContain("n5.log");
  },
);

test(
  "kv test run --nodes 3 recovers from the death of all nodes, and from faults of the links",
  TIMEOUT,
  async () => {
    const run = await testRun(
      "--nodes 3 --workload cas-register --faults kill-all,pause-majority,flapping,delay,resets,syn-only --fault-seconds 1 --time 25",
    );
    expect(run).toMatchObject({ exitCode: 0, neverSeen: [] });
  },
);

test(
  "kv test run --nodes 3 sees each fault of processes, disks and clocks hit, although --time is too short for them",
  { timeout: 600_000 },
  async () => {
    const faults = ["kill-worker", "roll-all", "starve", "wipe", "bit-rot", "clock", "swap"];
    const run = await testRun(`--nodes 3 --faults ${faults.join()} --fault-seconds 1 --time 2`);
    expect(run).toMatchObject({ exitCode: 0, neverSeen: [] });
    expect(new Set(run.faults.filter((it) => it.isSeen).map((it) => it.fault))).toEqual(
      new Set(faults),
    );
    expect(readdirSync(run.cwd)).toEqual(["kv-test-runs"]);
  },
);

test(
  "at R=W=1, a partition of kv dev gives stale reads, and a partition command that does nothing cannot pass",
  TIMEOUT,
  async () => {
    await using dev = await DevCluster.open();
    const weak = `--r 1 --w 1 --time 6 -e ${[0, 1, 2].map((at) => dev.url(at)).join()}`;
    const run = await testRun(`${weak} --nemesis dev --faults partition`);
    expect(run.exitCode).toBe(0);
    const stale = {
      checker: "regular",
      exempt: true,
      anomalyCount: expect.toSatisfy((count: number) => count > 0),
    };
    expect(run.findings).toContainEqual(expect.objectContaining(stale));

    writeFileSync(
      join(run.cwd, "idle.json"),
      JSON.stringify({ nodes: ["a", "b", "c"], partition: ":", heal: ":" }),
    );
    const idle = await testRun(`${weak} --nemesis idle.json`, run.cwd);
    expect(idle.exitCode).toBe(9);
    expect(idle.neverSeen[0]).toMatch(
      /^an effect of partition . \| . . \(the nodes kept reaching each other/,
    );
  },
);

test.each([
  ["--n 2", 4],
  ["--n 4 --mode siblings", 16],
  ["--n 5 --mode strong", 1],
])(
  "kv test matrix %s matches the theory, and writes %i JUnit test cases",
  TIMEOUT,
  async (flags, cases) => {
    const cwd = temporaryFolder();
    const { exitCode, stdout } = await kv(
      ["test", "matrix", ...flags.split(" "), "--junit", "out/junit.xml"],
      { cwd },
    );
    expect(exitCode, stdout.toString()).toBe(0);
    expect(readFileSync(join(cwd, "out/junit.xml"), "utf8")).toContain(
      `tests="${cases}" failures="0" errors="0"`,
    );
  },
);
