import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import {
  PREVIOUS_VERSION,
  previousRelease,
  needsPreviousReleases,
} from "../../../support/previous-release/release.ts";

test.skipIf(!needsPreviousReleases())(
  "the previous release builds from the git history and runs",
  async () => {
    // The paths of its launcher script, its CLI entry point and the module that exports `Node`.
    const { kv, main, node } = previousRelease();
    expect(execFileSync(kv, ["--version"], { encoding: "utf8" })).toBe(`${PREVIOUS_VERSION}\n`);
    expect(execFileSync("node", [main, "--version"], { encoding: "utf8" })).toBe(
      `${PREVIOUS_VERSION}\n`,
    );
    expect(await import(node)).toHaveProperty("Node.open");
  },
);
