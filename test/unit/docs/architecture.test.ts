import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";

test("docs/contribute/architecture.md lists every metadata key that a node stores", () => {
  const entries = readdirSync("src/node", { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".ts"))
    .flatMap((file) => [
      ...readFileSync(`src/node/${file}`, "utf8").matchAll(/_KEY = metaKey\("([^"]+)"\)/g),
    ])
    // Metadata keys are stored with the prefix "m".
    .map(([, name = ""]) => `m${name}`);
  expect(entries.length).toBeGreaterThan(5);
  const page = readFileSync("docs/contribute/architecture.md", "utf8");
  expect(entries.filter((entry) => !page.includes(`| \`${entry}\``))).toEqual([]);
});

const SIZES = Array.from(
  readFileSync("docs/contribute/architecture.md", "utf8").matchAll(
    /^\| `(?:src\/)?([\w/-]+)` +\| +([\d,]+) \|/gm,
  ),
  ([, part = "", lines = ""]) => ({ part, stated: Number(lines.replaceAll(",", "")) }),
);

function linesIn(folder: string): number {
  return readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((file) => /\.tsx?$/.test(file))
    .map((file) => readFileSync(`${folder}/${file}`, "utf8").split("\n").length - 1)
    .reduce((sum, lines) => sum + lines, 0);
}

test("docs/contribute/architecture.md gives the size of every layer, and of a node's six parts", () => {
  const nodeParts = readdirSync("src/node")
    .filter((name) => !["background", "main.ts", "process"].includes(name))
    .map((name) => `node/${name}`);
  expect(SIZES.map(({ part }) => part).toSorted()).toEqual(
    [...readdirSync("src"), ...nodeParts].toSorted(),
  );
});

// This limits no part's size. If it fails, correct the page.
test.each(SIZES)("the stated size of $part is right to within 15%", ({ part, stated }) => {
  const actual = linesIn(`src/${part}`);
  expect(Math.abs(stated / actual - 1), `it has ${actual} lines`).toBeLessThan(0.15);
});
