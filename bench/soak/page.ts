import { machineText } from "../machine.ts";
import { linePlot } from "../report/lines.ts";
import { htmlPage, paragraph, table } from "../../src/test-bench/report/markup.ts";
import { shortNumber } from "../report/short-number.ts";
import { failuresOf } from "../steady/steady-load.ts";
import { LIMITS } from "./judge.ts";
import type { Soak } from "./run.ts";

export function pageOf(soak: Soak): string {
  const { machine, samples, restarts: marks, judgements } = soak;
  const nodes = Object.keys(samples[0]?.gauges ?? {});
  return htmlPage("Quorate under a long load", [
    paragraph(`${machineText(machine)}.`),
    paragraph(summaryOf(soak)),
    ...failuresOf(soak.checked).map((it) => paragraph(it)),
    table(
      ["node", "gauge", "middle third", "last third", "verdict"],
      judgements.map(({ node, gauge, before, after, verdict }) => [
        node,
        gauge,
        shortNumber(before),
        shortNumber(after),
        verdict,
      ]),
    ),
    paragraph("Dashed: the third node was stopped and started again."),
    linePlot({
      title: "latency from when a request was due, ms",
      unit: "s",
      marks,
      lines: (["p50Ms", "p99Ms"] as const).map((name) => ({
        label: name.replace("Ms", ""),
        points: samples.map(({ atSeconds: x, load }) => ({ x, y: load[name] })),
      })),
    }),
    ...LIMITS.map(({ gauge, title }) =>
      linePlot({
        title,
        unit: "s",
        marks,
        lines: nodes.map((node) => ({
          label: node,
          points: samples.map(({ atSeconds: x, gauges }) => ({ x, y: gauges[node]?.[gauge] })),
        })),
      }),
    ),
  ]);
}

export function summaryOf({ options, capacity, offeredPerSecond, restarts, failed }: Soak): string {
  const share =
    capacity === undefined
      ? "set by --rate"
      : `${Math.round(options.share * 100)} % of the ${Math.round(capacity)} that a closed loop reached`;
  return (
    `${options.minutes} minutes at ${offeredPerSecond} requests/s (${share}), nine reads per write, keys drawn by Zipf's law; ` +
    `n3 was restarted ${restarts.length} times; ${failed} requests failed at two nodes.`
  );
}
