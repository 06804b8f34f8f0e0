import { machineText } from "../machine.ts";
import { linePlot } from "../report/lines.ts";
import { htmlPage, paragraph, table } from "../../src/test-bench/report/markup.ts";
import { shortNumber } from "../report/short-number.ts";
import { phaseOf, PHASES, type Tail } from "./run.ts";

export function pageOf({ machine, options, series, absent }: Tail): string {
  const troubles = [...new Set(series.map(({ trouble }) => trouble))];
  const { seconds, rate } = options;
  return htmlPage("Quorate in trouble", [
    paragraph(`${machineText(machine)}.`),
    paragraph(
      `${rate} requests/s, nine reads to a write, at two of three nodes; latencies count from when a request was due. ` +
        `Dashed: when the trouble begins and ends.`,
    ),
    ...absent.map(({ name, why }) => paragraph(`missing: ${name}: this machine lacks ${why}`)),
    ...troubles.map((trouble) =>
      linePlot({
        title: `${trouble}: p99 of each second, ms`,
        unit: "s",
        marks: [seconds, 2 * seconds],
        lines: series
          .filter((one) => one.trouble === trouble)
          .map((one) => ({
            label: one.variant,
            points: one.seconds.map(({ load }, x) => ({ x, y: load.p99Ms })),
          })),
      }),
    ),
    table(
      ["trouble", "variant", "phase", "requests/s", "p50 ms", "p99 ms", "worst second", "failed"],
      series.flatMap((one) =>
        PHASES.map((phase) => {
          const { perSecond, p50Ms, p99Ms, worstP99Ms, errors } = phaseOf(one, phase);
          const numbers = [perSecond, p50Ms, p99Ms, worstP99Ms].map(shortNumber);
          return [one.trouble, one.variant, phase, ...numbers, String(errors)];
        }),
      ),
    ),
  ]);
}
