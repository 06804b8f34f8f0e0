// Follows docs/build/property-tests.md with the built package. The passing runs are few here; set GUIDE_RUNS for more.
import { execFile } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { PROJECT } from "../../support/project.ts";
import { normalised, patternOf, stepsOf } from "../install/console-steps.ts";
import { programFolder } from "../install/snippets.ts";

const read = (path: string): string => readFileSync(join(PROJECT, path), "utf8");
const PAGE = read("docs/build/property-tests.md");
const [APPLICATION = "", PROPERTY = "", REGRESSION = "", RECORDED = ""] = [
  ...PAGE.matchAll(/^```js\n(.*?)^```$/gms),
].map(([, code]) => code);
const [DOUBLE_CHARGE, STALE_READ] = stepsOf(PAGE).map(({ output }) =>
  patternOf(`${output.trim()}\n…`),
);
const PASSING_RUNS = Number(process.env["GUIDE_RUNS"] ?? 3);

function run(
  folder: string,
  code: string,
  numRuns: number,
): Promise<{ readonly passed: boolean; readonly output: string }> {
  writeFileSync(
    join(folder, "suite.mjs"),
    `fc.configureGlobal({ seed: 1, numRuns: ${numRuns} });\n${code}`,
  );
  return new Promise((resolve) => {
    execFile(
      process.execPath,
      ["--test-reporter=spec", "suite.mjs"],
      { cwd: folder, env: {} },
      (error, stdout, stderr) =>
        resolve({ passed: error === null, output: normalised(stdout + stderr) }),
    );
  });
}

test("the guide shows the files of examples/billing, and the README their output", () => {
  expect(read("examples/billing/billing.mjs")).toContain(APPLICATION);
  expect(read("examples/billing/billing.test.mjs")).toBe(PROPERTY);
  expect(stepsOf(read("README.md"))[0]?.output).toBe(stepsOf(PAGE)[0]?.output);
});

test("the cart example prints what its README shows", async () => {
  const [shown] = stepsOf(read("examples/cart/README.md"));
  const { stdout } = await promisify(execFile)("sh", ["-c", shown?.command ?? "false"], {
    cwd: PROJECT,
  });
  expect(stdout.trim()).toBe(shown?.output.trim());
});

test("the property finds and shrinks the double charge, and passes after the fix", async () => {
  await using folder = await programFolder();
  writeFileSync(join(folder.path, "billing.mjs"), APPLICATION);
  const found = await run(folder.path, PROPERTY, 100);
  expect(found.output).toMatch(DOUBLE_CHARGE ?? "");
  expect(found.passed).toBe(false);

  const [, before = "", after = ""] = /^```diff\n-(.*)\n\+(.*)\n/m.exec(PAGE) ?? [];
  writeFileSync(join(folder.path, "billing.mjs"), APPLICATION.replace(before, after));
  const fixed = await run(folder.path, PROPERTY + REGRESSION, PASSING_RUNS);
  expect(fixed).toEqual({ passed: true, output: expect.stringContaining("pass 2") });
});

test("the recorder finds a stale read at R=W=1 and writes the report, and passes with the default quorums", async () => {
  await using folder = await programFolder();
  const found = await run(folder.path, RECORDED, 100);
  expect(found.output).toMatch(STALE_READ ?? "");
  expect([found.passed, existsSync(join(folder.path, "report.html"))]).toEqual([false, true]);
  const fixed = await run(folder.path, RECORDED.replace("r: 1, w: 1", ""), PASSING_RUNS);
  expect(fixed).toEqual({ passed: true, output: expect.stringContaining("pass 1") });
});
