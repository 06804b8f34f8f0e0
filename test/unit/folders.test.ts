import { existsSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";

/** The folders at the root that have unit tests, apart from `src` and the harnesses in `test`. */
const AT_ROOT = /^(?:bench|deploy|docs|scripts)(?:\/|$)/;

test("every unit test is in a folder that mirrors the folder of its code", () => {
  const tests = readdirSync("test/unit", { recursive: true, encoding: "utf8" }).filter((file) =>
    file.endsWith(".test.ts"),
  );
  const misplaced = tests.filter((file) => {
    const roots = AT_ROOT.test(file) ? ["."] : ["src", "test"];
    return !roots.some((root) => existsSync(join(root, dirname(file))));
  });
  expect(tests.length).toBeGreaterThan(100);
  expect(misplaced).toEqual([]);
});
