import { describe, expect, test } from "vitest";
import { needsPreviousReleases } from "../../support/previous-release/release.ts";
import { runSimulator } from "../campaigns/sim-process.ts";

/** The number of seeds, which cover all modes. */
const UPGRADES = 8;

describe.skipIf(!needsPreviousReleases())("mixed-version clusters", () => {
  test(`${UPGRADES} seeds violate no guarantee during upgrades and rollbacks`, async () => {
    const args = ["--from", "1", "--seeds", `${UPGRADES}`, "--workload", "upgrade"];
    const { status, output } = await runSimulator(args);
    expect(status, output).toBe(0);
    expect(output).toContain("a node was upgraded");
    expect(output).toContain("a node was rolled back to the previous release");
  });
});
