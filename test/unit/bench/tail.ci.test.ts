// The benchmark `tail` (latency during faults).
// HTML_INJECTION is a <script> tag, which the reports must escape.
import { describe, expect, test } from "vitest";
import { randomKeyIndexes } from "../../../bench/load/keys.ts";
import * as tailOptions from "../../../bench/tail/options.ts";
import { pageOf as tailPage } from "../../../bench/tail/page.ts";
import { phaseOf, PHASES, type TailSeries } from "../../../bench/tail/run.ts";
import { HTML_INJECTION, MACHINE } from "./support.ts";

describe("the key distribution 'apart', which scatters consecutive requests", () => {
  test.each([1, 2, 1_000, 10_000])("visits each of %i keys exactly once", (count) => {
    const indexes = randomKeyIndexes("apart", { prefix: "k", count });
    expect(indexes).toHaveLength(count);
    expect(new Set(indexes).size).toBe(count);
  });

  test("never picks nearby keys consecutively", () => {
    const indexes = randomKeyIndexes("apart", { prefix: "k", count: 10_000 });
    const steps = Array.from(indexes.slice(1), (index, at) => Math.abs(index - (indexes[at] ?? 0)));
    expect(Math.min(...steps)).toBeGreaterThan(100);
  });
});

test.each(["seconds", "rate"])("the tail benchmark rejects --%s=0", (name) => {
  expect(() => tailOptions.parseOptions([`--${name}=0`])).toThrow(`--${name}`);
});

/** `p99s` has the p99 latency of each second before, during and after the fault. */
function seriesOf(variant: string, p99s: readonly (readonly number[])[]): TailSeries {
  return {
    trouble: HTML_INJECTION,
    variant,
    seconds: PHASES.flatMap((phase, at) =>
      (p99s[at] ?? []).map((p99Ms) => ({
        phase,
        load: {
          driver: "own open loop",
          requests: 10,
          perSecond: 10,
          p50Ms: 1,
          p99Ms,
          p999Ms: p99Ms,
          errors: 1,
          offeredPerSecond: 10,
          dropped: 0,
          driverP99Ms: 1,
        },
      })),
    ),
  };
}

describe("the tail latency report", () => {
  const series = seriesOf("as it is", [
    [1, 2, 3],
    [10, 90, 20],
    [2, 2, 2],
  ]);

  test("gives the median and the worst per-second p99 of each phase", () => {
    expect(phaseOf(series, "during")).toMatchObject({ p99Ms: 20, worstP99Ms: 90, errors: 3 });
    expect(phaseOf(series, "after")).toMatchObject({ p99Ms: 2, worstP99Ms: 2 });
  });

  test("plots the runs with and without hedged requests in one chart, and escapes HTML", () => {
    const page = tailPage({
      format: 1,
      machine: MACHINE,
      options: tailOptions.parseOptions([]),
      // "spares" are hedged requests.
      series: [series, seriesOf("without spares", [[1], [900], [1]])],
      absent: [{ name: HTML_INJECTION, why: HTML_INJECTION }],
    });
    expect(page).not.toContain("<script");
    expect(page.match(/<svg/g)).toHaveLength(1);
    expect(page.match(/class="line"/g)).toHaveLength(2);
  });
});
