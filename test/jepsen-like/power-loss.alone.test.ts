// On a busy machine the restarts take most of a run, so few writes are acknowledged shortly before a power cut.
import { describe, expect, test } from "vitest";
import { violatedCheckers } from "./jepsen-process.ts";
import { needsLoopDisks } from "./nemesis/loop-disk.ts";

describe.skipIf(!needsLoopDisks())(
  "a mutant that does not fsync its records, when all machines lose power",
  () => {
    const powerLoss = ["--faults", "power-all", "--time", "30"];

    test("loses acknowledged keys of a set, which nothing overwrites", () => {
      expect(
        violatedCheckers("fsync-and-ceiling-off", "--workload", "set", ...powerLoss),
      ).toContain("set-full");
    });

    // `durability` judges the final state. It sees the loss only if the clients have moved on to other keys by the
    // restart. Otherwise they read the older values (`regular`), and then overwrite them.
    test("loses acknowledged writes of a register, or returns the values before them", () => {
      expect(violatedCheckers("fsync-and-ceiling-off", ...powerLoss)).toMatch(
        /\b(durability|regular)\b/,
      );
    });
  },
);
