import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { runSimulator } from "../campaigns/sim-process.ts";
import { mirrorScenario, type MirrorScenario } from "./scenario.ts";
import { simulateMirror } from "./simulate.ts";

/** sim.slow.test.ts runs more. */
const SEEDS = 8;
// Regression scenarios. A scenario holds the settings of one simulation.
const REGRESSION_SCENARIOS = readFileSync(join(import.meta.dirname, "kept.jsonl"), "utf8")
  .trim()
  .split("\n")
  .map((line) => JSON.parse(line) as MirrorScenario);

describe("two simulated clusters with a mirrored bucket", () => {
  test(`${SEEDS} seeds violate no guarantee`, async () => {
    const { status, output } = await runSimulator([
      "--workload",
      "mirrors",
      "--from",
      "1",
      "--seeds",
      `${SEEDS}`,
    ]);
    expect(status, output).toBe(0);
  });

  test.each(REGRESSION_SCENARIOS)(
    "the regression scenario with seed $seed violates no guarantee",
    async (scenario) => {
      expect((await simulateMirror(scenario)).findings).toEqual([]);
    },
  );

  test("two runs of the same seed produce the same events", async () => {
    const first = await simulateMirror(mirrorScenario("2"));
    const second = await simulateMirror(mirrorScenario("2"));
    expect(second.traceHash).toBe(first.traceHash);
  });
});
