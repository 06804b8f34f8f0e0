// Runs the consistency tester against `kv dev` while it injects faults. --as-if-strict checks a run against the
// guarantees of R + W > N, whatever its quorums are.
// Exit codes of kv: 9 = check failed.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { freeDevPort } from "../../support/processes/dev-cluster.ts";
import { ConsumerProject } from "../../support/processes/installed.ts";
import { kv, Subprocess } from "../../support/processes/real-kv.ts";
import { run } from "../../support/processes/run.ts";
import { PROJECT } from "../../support/project.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

test("from the installed package, kv test run finds a stale read at R=W=1, and none at R=W=2", async () => {
  const tarballFolder = temporaryFolder();
  // The build is there already.
  run("npm", "pack", "--silent", "--ignore-scripts", "--pack-destination", tarballFolder, PROJECT);
  const project = await ConsumerProject.with(
    ...readdirSync(tarballFolder).map((name) => join(tarballFolder, name)),
  );
  onTestFinished(() => project[Symbol.asyncDispose]());
  const port = await freeDevPort();
  const installed = {
    cwd: project.folder,
    command: join(project.folder, "node_modules/.bin/kv"),
    env: { KV_ENDPOINTS: `127.0.0.1:${port}` },
  };
  const dev = new Subprocess(["dev", "--port", String(port)], installed);
  onTestFinished(async () => {
    dev.child.kill("SIGINT");
    await dev.ended;
  });
  await dev.waitForOutput(/is ready[^]*Ctrl-C/);
  const runWithQuorum = async (quorum: string) => {
    const flags = ["--nemesis", "dev", "--r", quorum, "--w", quorum, "--time", "8"];
    // With this many clients, some read from a node in the moment before it has caught up.
    const argv = ["test", "run", ...flags, "--clients", "40", "--as-if-strict"];
    const { exitCode, stdout } = await kv(argv, installed);
    return { exitCode, stdout: stdout.toString() };
  };

  const weak = await runWithQuorum("1");
  expect(weak).toEqual({
    exitCode: 9,
    stdout: expect.stringMatching(/FAILED.*\n {2}- stale reads/),
  });
  const [, report = ""] = /^Report: (.*)$/m.exec(weak.stdout) ?? [];
  expect(readFileSync(report, "utf8")).toMatch(/is stale[^]*kill/);

  const stdout = expect.stringMatching(
    /\d faults?\.\nPASSED: every guarantee held\.\n(Warning.*\n)?Report/,
  );
  expect(await runWithQuorum("2")).toEqual({ exitCode: 0, stdout });

  // The runs have removed their temporary buckets.
  expect((await kv(["bucket", "ls"], installed)).stdout.toString()).not.toContain("kv-test");
  const examples = readdirSync(join(project.folder, "node_modules/quorate/examples/nemesis"));
  expect(examples).toEqual(readdirSync(join(PROJECT, "examples/nemesis")));
});
