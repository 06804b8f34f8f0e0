import { expect, test } from "vitest";
import { sim } from "../campaigns/sim-process.ts";

test("three simulated clusters under random faults violate no guarantee", async () => {
  const { status, output } = await sim(["--from", "1", "--seeds", "3"]);
  expect(status, output).toBe(0);
  expect(output).toContain("3 of 3 seeds");
});
