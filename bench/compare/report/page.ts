import { sizeText } from "../matrix.ts";
import type { Results } from "../results.ts";
import type { Row } from "../summary.ts";
import { barPlot } from "../../report/bars.ts";
import { htmlPage, paragraph, table } from "../../../src/harness/report/markup.ts";
import { machineText } from "../../machine.ts";
import { bytesCells, cellsOf, ROW_COLUMNS } from "./table.ts";

export function pageOf(results: Results): string {
  const { machine, options, contenders, absent, notOffered, closed, offered } = results;
  const missing = [
    ...absent.map(({ name, why }) => `${name}: ${why}`),
    ...notOffered.map(({ contender, workload, why }) => `${contender}, ${workload}: ${why}`),
  ];
  return htmlPage("Quorate, compared", [
    paragraph(
      `${machineText(machine)}. Medians of ${options.rounds} rounds of ${options.seconds} s.`,
    ),
    table(
      ["contender", "what it promises"],
      contenders.map(({ name, promise }) => [name, promise]),
    ),
    missing.length === 0 ? "" : `<h2>Missing</h2>${missing.map(paragraph).join("")}`,
    `<h2>As fast as each can</h2>`,
    paragraph(
      "64 connections, each sends when its last request is answered; lines in the bars: least to most of the rounds.",
    ),
    plotsOf(closed, "requests/s", ({ perSecond }) => perSecond),
    plotsOf(closed, "CPU µs a request", ({ cpuMicrosPerRequest }) => cpuMicrosPerRequest),
    rowTable(closed),
    `<h2>At ${options.rate} requests/s</h2>`,
    paragraph(
      "Requests are due at fixed times and a latency counts from then, whether or not earlier ones were answered.",
    ),
    plotsOf(offered, "p99 ms", ({ p99Ms }) => p99Ms),
    rowTable(offered),
    `<h2>Bytes a value</h2>`,
    paragraph("While a set of them is stored for the first time; all copies together."),
    footprintTable(results),
  ]);
}

function plotsOf(rows: readonly Row[], unit: string, value: (row: Row) => number): string {
  const workloads = [...new Set(rows.map(({ workload }) => workload))];
  const plots = workloads.map((workload) => {
    const bars = rows
      .filter((row) => row.workload === workload)
      .map((row) => ({
        label: row.contender,
        value: value(row),
        ...(unit === "requests/s" && { range: [row.perSecondLeast, row.perSecondMost] as const }),
      }));
    return barPlot(`${workload}: ${unit}`, bars);
  });
  return plots.join("\n");
}

function rowTable(rows: readonly Row[]): string {
  return table(
    ["workload", "contender", ...ROW_COLUMNS, "driver"],
    rows.map((row) => [row.workload, row.contender, ...cellsOf(row), row.driver]),
  );
}

function footprintTable({ footprints }: Results): string {
  return table(
    ["contender", "values", "memory", "folders", "written"],
    footprints.map(({ contender, valueBytes, values, ...bytes }) => [
      contender,
      `${values} of ${sizeText(valueBytes)}`,
      ...bytesCells(bytes),
    ]),
  );
}
