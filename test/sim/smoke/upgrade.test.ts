import { describe, expect, test } from "vitest";
import { needsFormer } from "../../support/former/release.ts";
import { sim } from "../campaigns/sim-process.ts";

/** Seeds of all modes. */
const UPGRADES = 8;

describe.skipIf(!needsFormer())("clusters of two releases", () => {
  test(`${UPGRADES} seeds break no promise while nodes are upgraded and go back`, async () => {
    const how = ["--from", "1", "--seeds", `${UPGRADES}`, "--workload", "upgrade"];
    const { status, output } = await sim(how);
    expect(status, output).toBe(0);
    expect(output).toContain("a node was upgraded");
    expect(output).toContain("a node was rolled back to the previous release");
  });
});
