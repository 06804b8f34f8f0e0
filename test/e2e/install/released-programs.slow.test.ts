// A program that follows the manual of 0.12.0 keeps working (CONTRIBUTING.md). These tests take that manual's programs
// from the git history, and run them unchanged with the current client, `kv` and nodes.
import { execFile } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { beforeAll, describe, expect, test } from "vitest";
import { needs, needsCommit } from "../../support/needs.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { run } from "../../support/processes/run.ts";
import { kv } from "../../support/processes/shell.ts";
import { PROJECT } from "../../support/project.ts";
import { testExampleApplications } from "../adapters/examples.suite.ts";
import { runShopTests, runTestingGuide } from "../testing/manual-programs.ts";
import { compile, expectedOutput, programFolder, runSnippets, snippetsOf } from "./snippets.ts";

/** The promise names this release, so the commit does not move with the previous release. */
const RELEASE_0_12_0 = "b3eec8821";

const runProgram = promisify(execFile);

describe.skipIf(!needsCommit(RELEASE_0_12_0))("the programs of the manual of 0.12.0", () => {
  let root: string;

  beforeAll(async () => {
    const folder = await programFolder();
    root = folder.path;
    const archive = join(root, "manual.tar");
    const paths = ["README.md", "docs", "examples"];
    run("git", "-C", PROJECT, "archive", "--output", archive, RELEASE_0_12_0, ...paths);
    run("tar", "-xf", archive, "-C", root);
    return () => folder[Symbol.asyncDispose]();
  });

  const read = (file: string): string => readFileSync(join(root, file), "utf8");

  test("the TypeScript snippets compile, and print what their comments say", async () => {
    const files = readdirSync(root, { recursive: true, encoding: "utf8" });
    const pages = files.filter((file) => file.endsWith(".md")).toSorted();
    const all = pages.flatMap((page) => snippetsOf(read(page)));
    // One imports a client that the reader generates from openapi.yaml, which test/e2e/openapi covers.
    const snippets = all.filter((code) => !code.includes('from "./quorate"'));
    expect(snippets.length).toBeGreaterThanOrEqual(20);
    expect(await runSnippets(snippets)).toEqual(snippets.map(expectedOutput));
  });

  test("the examples type-check", async () => {
    const options = { allowJs: true, checkJs: true, noPropertyAccessFromIndexSignature: false };
    expect(await compile(join(root, "examples"), options)).toBe("");
  });

  test("the tests of the testing guide pass", async () => {
    expect(await runTestingGuide(root, "")).toMatch(/Tests +3 passed \(3\)/);
  });

  test("the shop's tests pass", async () => {
    expect(await runShopTests(root)).toMatch(/Tests +3 passed \(3\)/);
  });

  test("the partition tests pass", async () => {
    const suite = join(root, "examples/partition-tests/partitions.test.mjs");
    const { stdout } = await runProgram(process.execPath, ["--test-reporter=tap", suite]);
    expect(stdout).toMatch(/^# pass \d\d\n# fail 0$/m);
  });

  test.skipIf(!needs("python3"))("the Python example prints what its comments say", async () => {
    await using cluster = await startCluster({ nodes: 3 });
    const page = read("examples/python/README.md");
    for (const [, command = ""] of page.matchAll(/^(?:\.\/)?kv (bucket create [^#\n]*)/gm)) {
      const created = await kv([...command.trim().split(/ +/), "-e", cluster.urls.join()]);
      expect(created).toMatchObject({ exitCode: 0 });
    }
    const [, example = ""] = /```python\n(.*?)```/s.exec(page) ?? [];
    const program = example.replace(/\["http.*"\]/, JSON.stringify(cluster.urls));
    const cwd = join(root, "examples/python");
    const { stdout } = await runProgram("python3", ["-c", program], { cwd });
    const expected = [...example.matchAll(/# → (.*)/g)].map(([, line]) => line);
    expect(stdout.trim().split("\n")).toEqual(expected);
  });

  describe("the applications", () => {
    testExampleApplications(() => join(root, "examples"), { hasCart: false });
  });
});
