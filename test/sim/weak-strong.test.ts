// Verifies the trade-off table in docs/reference/consistency.md. Each row simulates the same seeds and faults with a
// weak setting (such as R=W=1), which must show an anomaly, and a strong one, which must not.
import { describe, expect, test } from "vitest";
import { playSide } from "./weak-strong/play.ts";
import { ROWS } from "./weak-strong/rows.ts";

describe("consistency trade-offs", () => {
  const weak = ROWS.filter((row) => row.weak !== undefined);
  test.for(weak)(
    "the weak setting $weak.what fails one of the checkers $anomalies within $seeds seeds",
    async (row) => {
      const { asItShould, summary } = await playSide(row, "weak");
      expect(asItShould, summary).toBe(true);
    },
  );

  test.for(ROWS)(
    "the strong setting $strong.what shows no anomaly in $seeds seeds",
    async (row) => {
      const { asItShould, summary } = await playSide(row, "strong");
      expect(asItShould, summary).toBe(true);
    },
  );
});
