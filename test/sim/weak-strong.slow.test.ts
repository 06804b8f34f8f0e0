// Verifies the trade-off table in test/sim/README.md. Each row simulates the same seeds and faults with a
// weak setting (such as R=W=1), which must show an anomaly, and a strong one, which must not.
import { describe, expect, test } from "vitest";
import { runSide } from "./weak-strong/play.ts";
import { TRADE_OFFS } from "./weak-strong/rows.ts";

describe("consistency trade-offs", () => {
  const rowsWithWeakSetting = TRADE_OFFS.filter((row) => row.weak !== undefined);
  test.for(rowsWithWeakSetting)(
    "the weak setting $weak.what fails one of the checkers $anomalies within $seeds seeds",
    async (row) => {
      const { isAsExpected, summary } = await runSide(row, "weak");
      expect(isAsExpected, summary).toBe(true);
    },
  );

  test.for(TRADE_OFFS)(
    "the strong setting $strong.what shows no anomaly in $seeds seeds",
    async (row) => {
      const { isAsExpected, summary } = await runSide(row, "strong");
      expect(isAsExpected, summary).toBe(true);
    },
  );
});
