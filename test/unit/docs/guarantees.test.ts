import { readdirSync, readFileSync } from "node:fs";
import { dirname, matchesGlob } from "node:path";
import { expect, test } from "vitest";
import { PROJECTS } from "../../../vitest.config.ts";

/** `matchesGlob` compiles the pattern on each call, so its literal prefix is compared first. */
const matches = (name: string, glob: string): boolean =>
  name.startsWith(glob.replace(/[*{].*/, "")) && matchesGlob(name, glob);
const matchesAny = (name: string, globs: readonly string[] = []): boolean =>
  globs.some((glob) => matches(name, glob));

/** The projects that a script selects, itself or through `npm test`. */
function projectsOf(path: string): typeof PROJECTS {
  const { scripts } = JSON.parse(readFileSync("package.json", "utf8")) as {
    scripts: { test: string };
  };
  const script = readFileSync(path, "utf8")
    .replace(/^ *#.*/gm, "")
    .replace(" npm test ", ` ${scripts.test} `);
  const selected = [...script.matchAll(/--project ['"]?([\w*-]+)/g)].map(([, glob = ""]) => glob);
  return PROJECTS.filter(({ name }) => matchesAny(name, selected));
}

const ciProjects = projectsOf(".ci/run");
const testFiles = readdirSync("test", { recursive: true, encoding: "utf8" })
  .filter((file) => file.endsWith(".test.ts"))
  .map((file) => `test/${file}`);

const isSelected = (file: string): boolean =>
  ciProjects.some(
    ({ include, exclude }) => matchesAny(file, include) && !matchesAny(file, exclude),
  );
const runsInCi = (file: string): boolean => testFiles.includes(file) && isSelected(file);

/** The rows of the page's tables, whose columns are the guarantee, its condition and its tests. */
const guarantees = readFileSync("docs/contribute/guarantees.md", "utf8")
  .split("\n")
  .filter((line) => line.startsWith("|") && !/^\| (guarantee |-)/.test(line))
  .map((row) => {
    const [, text = "", , tests = ""] = row.split("|");
    return { text: text.trim(), files: tests.match(/test\/[\w./-]+/g) ?? [] };
  });

test("the first test of every guarantee runs in CI", () => {
  expect(guarantees.length).toBeGreaterThan(40);
  expect(guarantees.filter(({ files: [first = ""] }) => !runsInCi(first))).toEqual([]);
});

test("the long suites do not count as run in CI", () => {
  const long = ["test/sim/sim.test.ts", "test/jepsen-like/pause-and-kill.test.ts"];
  expect(testFiles).toEqual(expect.arrayContaining(long));
  expect(long.filter(runsInCi)).toEqual([]);
});

test("CI runs every project named *-ci", () => {
  expect(PROJECTS.filter((one) => one.name.endsWith("-ci") && !ciProjects.includes(one))).toEqual(
    [],
  );
});

test("npm run test:all runs every project", () => {
  expect(projectsOf(".ci/all")).toEqual(PROJECTS);
});

test("a new test file runs in CI in any folder, unless it is named *.slow.test.ts", () => {
  const folders = [...new Set(testFiles.map((file) => dirname(file))), "test/new"];
  expect(folders.filter((folder) => !isSelected(`${folder}/new.test.ts`))).toEqual([]);
  expect(folders.filter((folder) => isSelected(`${folder}/new.slow.test.ts`))).toEqual([]);
});

test("every entry of a tier matches a test file, so a renamed file cannot change its tier", () => {
  const globs = PROJECTS.flatMap(({ include }) => include).flatMap(withoutBraces);
  expect(globs.filter((glob) => !testFiles.some((file) => matches(file, glob)))).toEqual([]);
});

/** Expands `a{b,c}` to `ab` and `ac`. */
function withoutBraces(glob: string): readonly string[] {
  const [group, choices] = /\{([^{}]*)\}/.exec(glob) ?? [];
  if (group === undefined || choices === undefined) return [glob];
  return choices.split(",").flatMap((choice) => withoutBraces(glob.replace(group, choice)));
}
