import { machineText } from "../machine.ts";
import { htmlPage, paragraph, table } from "../../src/test-bench/report/markup.ts";
import { failuresOf } from "../steady/steady-load.ts";
import type { Stage, Upgrade } from "./results.ts";

const HEAD = [
  "stage",
  "requests",
  "a second",
  "sent again",
  "failed",
  "missing writes",
  "longest answer, ms",
  "driver late by up to, ms",
  "healthy after, s",
];

export function pageOf({ machine, options, stages }: Upgrade): string {
  return htmlPage("Quorate, upgraded under load", [
    paragraph(`${machineText(machine)}.`),
    paragraph(
      `${options.rate} requests/s, half of them writes, through nginx over TLS, while one node after the other changes its release.`,
    ),
    table(HEAD, stages.map(cellsOf)),
    ...stages.flatMap((stage) => failuresOf(stage).map((it) => paragraph(`${stage.name}: ${it}`))),
  ]);
}

/** For a terminal. */
export function linesOf(stage: Stage): string {
  const [name = "", ...cells] = cellsOf(stage);
  const figures = cells.map((cell, index) => `${HEAD[index + 1]}: ${cell}`);
  const failures = failuresOf(stage).map((it) => `  ${it}`);
  return [`${name}: ${figures.join("; ")}`, ...failures].join("\n");
}

function cellsOf(stage: Stage): readonly string[] {
  const { name, requests, seconds, again, failures, missing, longestMs, lateMs, healthy } = stage;
  const failed = Object.values(failures).reduce((sum, count) => sum + count, 0);
  return [
    name,
    String(requests),
    (requests / seconds).toFixed(0),
    String(again),
    String(failed),
    String(missing),
    longestMs.toFixed(0),
    lateMs.toFixed(0),
    healthy.map(({ former, present }) => Math.max(former, present).toFixed(1)).join(", "),
  ];
}
