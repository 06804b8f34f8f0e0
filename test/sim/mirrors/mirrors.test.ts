import { describe, expect, test } from "vitest";
import { sim } from "../campaigns/sim-process.ts";
import { mirrorScenario } from "./scenario.ts";
import { simulateMirror } from "./simulate.ts";

const SEEDS = 40;

describe("two simulated sites with a mirror", () => {
  test(`${SEEDS} seeds violate no guarantee`, async () => {
    const { status, output } = await sim([
      "--workload",
      "mirrors",
      "--from",
      "1",
      "--seeds",
      `${SEEDS}`,
    ]);
    expect(status, output).toBe(0);
  });

  test("a seed that runs twice has the same trace", async () => {
    const first = await simulateMirror(mirrorScenario("2"));
    const second = await simulateMirror(mirrorScenario("2"));
    expect(second.traceHash).toBe(first.traceHash);
  });
});
