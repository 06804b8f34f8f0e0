import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { TRADE_OFFS } from "../../sim/weak-strong/rows.ts";

test("test/sim/README.md lists every trade-off that the simulator demonstrates", () => {
  const page = readFileSync("test/sim/README.md", "utf8");
  const section = page.split("\n## ").find((text) => text.startsWith("Trade-offs\n")) ?? "";
  // Each trade-off is a table row that starts with its name in backticks.
  const listed = [...section.matchAll(/^\| `([a-z-]+)` +\|/gm)].map(([, name]) => name);
  expect(listed).toEqual(TRADE_OFFS.map(({ name }) => name));
});
