import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { TRADE_OFFS } from "../../sim/weak-strong/rows.ts";

test("docs/reference/consistency.md lists every trade-off that the simulator demonstrates", () => {
  const page = readFileSync("docs/reference/consistency.md", "utf8");
  // Each trade-off is a table row that starts with its name in backticks.
  const listed = [...page.matchAll(/^\| `([a-z-]+)` +\|/gm)].map(([, name]) => name);
  expect(listed).toEqual(TRADE_OFFS.map(({ name }) => name));
});
