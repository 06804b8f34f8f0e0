// names.test.ts checks that the files exist.
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";

test("the first test of every guarantee runs in CI", () => {
  // The columns are the guarantee, its condition and its tests.
  const firstTests = readFileSync("docs/contribute/guarantees.md", "utf8")
    .split("\n")
    .filter((line) => line.startsWith("|") && !/^\| (guarantee |-)/.test(line))
    .map((row) => /test\/[\w./-]+/.exec(row.split("|")[3] ?? "")?.[0] ?? row);
  expect(firstTests.length).toBeGreaterThan(40);
  expect(firstTests.filter((file) => !/(?<!\.slow|\.alone)\.test\.ts$/.test(file))).toEqual([]);
});
