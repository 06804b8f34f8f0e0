import { htmlPage, paragraph, table } from "../../src/test-bench/report/markup.ts";
import { shortNumber } from "../report/short-number.ts";
import { machineText } from "../machine.ts";
import { failuresOf } from "../steady/steady-load.ts";
import type { Members, Step } from "./results.ts";

const HEAD = [
  "step",
  "took, s",
  "healthy after, s",
  "bytes copied",
  "requests",
  "sent again",
  "failed",
  "missing writes",
  "longest answer, ms",
  "driver late by up to, ms",
];
const TITLES = {
  dead: "Changes while members are dead",
  growth: "Growth",
  times: "Adding and removing nodes",
} as const;

export function pageOf({ machine, options, scenarios }: Members): string {
  return htmlPage("Quorate, changed under load", [
    paragraph(`${machineText(machine)}.`),
    paragraph(
      `${options.rate} requests/s, half of them writes, by the TypeScript client, on ${options.keys} keys of ${options.valueBytes} bytes in each bucket. A copy waits up to ${options.requestTimeoutMaxMs / 1_000} s for a node that does not respond (--request-timeout-max-ms).`,
    ),
    ...scenarios.flatMap(({ name, steps }) => [
      paragraph(`${TITLES[name]}:`),
      table(HEAD, steps.map(cellsOf)),
      ...steps.flatMap((step) =>
        failuresOf(step).map((failure) => paragraph(`${step.name}: ${failure}`)),
      ),
    ]),
  ]);
}

/** For a terminal. */
export function linesOf(step: Step): string {
  const [name = "", ...cells] = cellsOf(step);
  const figures = cells.map((cell, index) => `${HEAD[index + 1]}: ${cell}`);
  return [`${name}: ${figures.join("; ")}`, ...failuresOf(step).map((text) => `  ${text}`)].join(
    "\n",
  );
}

function cellsOf(step: Step): readonly string[] {
  const failed = Object.values(step.failures).reduce((sum, count) => sum + count, 0);
  return [
    step.name,
    step.tookSeconds.toFixed(1),
    step.healthySeconds?.toFixed(1) ?? "",
    shortNumber(step.copiedBytes),
    String(step.requests),
    String(step.again),
    String(failed),
    String(step.missing),
    step.longestMs.toFixed(0),
    step.lateMs.toFixed(0),
  ];
}
