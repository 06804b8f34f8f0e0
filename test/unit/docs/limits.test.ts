import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

const LINES_MAX = 300;
const CELL_CHARACTERS_MAX = 200;
/** The changelog and the pages that `npm run docs` generates grow with the product. */
const ANY_LENGTH = [
  "CHANGELOG.md",
  "docs/errors.md",
  "docs/kv.md",
  "docs/options.md",
  "docs/reference/metrics.md",
];

const pages = [
  ...readdirSync("."),
  ...["bench", "deploy", "docs", "test"].flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: "utf8" }).map((file) => join(folder, file)),
  ),
].filter((file) => file.endsWith(".md"));

const linesOf = (page: string) => readFileSync(page, "utf8").trimEnd().split("\n");

test(`no hand-written page has more than ${LINES_MAX} lines`, () => {
  expect(pages).toContain("docs/start/tutorial.md");
  const long = pages.filter(
    (page) => !ANY_LENGTH.includes(page) && linesOf(page).length > LINES_MAX,
  );
  expect(long).toEqual([]);
});

/** The example applications. examples/nemesis is configuration, and examples/python is a client library. */
const examples = readdirSync("examples").filter(
  (name) => !name.includes(".") && name !== "nemesis" && name !== "python",
);

test.each(examples)(
  "the example %s has under 80 lines, or 150 with tests, and a README of at most 10",
  (name) => {
    const folder = join("examples", name);
    const code = readdirSync(folder).filter((file) => file !== "README.md");
    const linesMax = code.some((file) => file.includes(".test.")) ? 150 : 80;
    expect(code.flatMap((file) => linesOf(join(folder, file))).length).toBeLessThan(linesMax);
    expect(linesOf(join(folder, "README.md")).length).toBeLessThanOrEqual(10);
  },
);

test(`no table cell in the docs shows more than ${CELL_CHARACTERS_MAX} characters`, () => {
  const long = pages.flatMap((page) =>
    linesOf(page)
      .filter((line) => line.startsWith("|"))
      .flatMap((row) => row.split(/(?<!\\)\|/))
      // A reader sees the text of a link, not its target.
      .map((cell) => cell.trim().replace(/\[([^\]]*)\]\([^)]*\)/g, "$1"))
      .filter((cell) => cell.length > CELL_CHARACTERS_MAX && !/^[-:]+$/.test(cell))
      .map((cell) => `${page}: ${cell}`),
  );
  expect(long).toEqual([]);
});
