import { describe, expect, test } from "vitest";
import { needsPreviousReleases } from "../../support/previous-release/release.ts";
import { runSimulator } from "../campaigns/sim-process.ts";

/** Enough to cover all bucket modes. */
const SEEDS = 8;

describe.skipIf(!needsPreviousReleases())("mixed-version clusters", () => {
  test(`${SEEDS} seeds violate no guarantee during upgrades and rollbacks`, async () => {
    const args = ["--from", "1", "--seeds", `${SEEDS}`, "--workload", "upgrade"];
    const { status, output } = await runSimulator(args);
    expect(status, output).toBe(0);
    expect(output).toContain("a node was upgraded");
    expect(output).toContain("a node was rolled back to the previous release");
  });
});
