// Runs examples/partition-tests, and shows that its scenarios can fail.
import { spawnSync } from "node:child_process";
import { cp, readFile, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { build, type Plugin } from "esbuild";
import { expect, test } from "vitest";
import { editedModules } from "../../support/mutants/edited-modules.ts";
import { PROJECT } from "../../support/project.ts";
import { programFolder } from "../install/snippets.ts";

const SUITE = await readFile(join(PROJECT, "examples/partition-tests/partitions.test.mjs"), "utf8");
const NAMES = [...SUITE.matchAll(/^ {2}test\("(.*?)"/gm)].map(([, name]) => name);
const FAULT =
  /^ *await cluster\.(?:partition|isolate|cut|stopNode|pauseNode|setClockOffset)\(.*$/gm;

/** @returns the names of the tests that passed, and of those that failed */
async function run(folder: string, code: string): Promise<Record<"passed" | "failed", string[]>> {
  await writeFile(join(folder, "suite.mjs"), code);
  const { stdout } = spawnSync(process.execPath, ["--test-reporter=tap", "suite.mjs"], {
    cwd: folder,
    env: {},
    encoding: "utf8",
    timeout: 120_000,
  });
  const names = (result: string): string[] =>
    [...stdout.matchAll(new RegExp(`^ *${result} \\d+ - (.*)$`, "gm"))]
      .map(([, name = ""]) => name)
      .filter((name) => code.includes(`test("${name}"`));
  return { passed: names("ok"), failed: names("not ok") };
}

test("every scenario passes", async () => {
  await using folder = await programFolder();
  expect(NAMES.length).toBeGreaterThanOrEqual(10);
  expect(await run(folder.path, SUITE)).toEqual({ passed: NAMES, failed: [] });
});

test("every scenario fails without its fault", async () => {
  await using folder = await programFolder();
  expect(await run(folder.path, SUITE.replaceAll(FAULT, ""))).toEqual({
    passed: [],
    failed: NAMES,
  });
});

test("the scenario for read repair fails on the mutant no-write-back", async () => {
  await using folder = await programFolder();
  await symlink(join(PROJECT, "dist/client"), join(folder.path, "client"));
  await cp(join(PROJECT, "dist/testing"), join(folder.path, "testing"), { recursive: true });
  const edited = editedModules("no-write-back");
  const mutant: Plugin = {
    name: "mutant",
    setup: (bundler) =>
      bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
        const contents = edited.get(path);
        return contents === undefined ? undefined : { contents, loader: "ts" };
      }),
  };
  await build({
    entryPoints: [join(PROJECT, "src/testing/worker.ts")],
    plugins: [mutant],
    outfile: join(folder.path, "testing/worker.cjs"),
    bundle: true,
    platform: "node",
  });
  const mutated = SUITE.replace('"quorate/testing"', '"./testing/testing.mjs"');
  const { failed } = await run(folder.path, mutated);
  expect(failed).toEqual(["a quorum read repairs the stale replica"]);
});

test("the guide's first test passes, and fails without its partition", async () => {
  const page = await readFile(join(PROJECT, "docs/build/partition-tests.md"), "utf8");
  const [, code = ""] = /^```js\n(.*?)^```$/ms.exec(page) ?? [];
  await using folder = await programFolder();
  const { passed } = await run(folder.path, code);
  expect(passed).toHaveLength(1);
  expect(await run(folder.path, code.replaceAll(FAULT, ""))).toEqual({
    passed: [],
    failed: passed,
  });
});
