import { rateText, timeText, type Figures } from "../../../../health/traffic/figures.ts";

export interface Measure {
  readonly name: string;
  /** The CSS class that sets the colour. */
  readonly colour: "reads" | "writes" | "failed";
  readonly form: "solid" | "dashed" | "bars";
  readonly of: (figures: Figures) => number | undefined;
}

export interface Group {
  readonly title: string;
  readonly measures: readonly Measure[];
  readonly textOf: (value: number | undefined, longestMs: number) => string;
  /** Formats the axis labels. */
  readonly axisText: (value: number) => string;
}

const SHORT = new Intl.NumberFormat("en", { notation: "compact" });

function roundTime(ms: number): string {
  return ms < 1_000 ? `${ms} ms` : `${ms / 1_000} s`;
}

function latencies(colour: "reads" | "writes", kind: "read" | "write"): readonly Measure[] {
  return [
    { name: "p50", colour, form: "solid", of: (figures) => figures[kind].p50 },
    { name: "p99", colour, form: "dashed", of: (figures) => figures[kind].p99 },
  ];
}

/** One chart each. */
export const GROUPS: readonly Group[] = [
  {
    title: "Requests/s",
    textOf: (value) => rateText(value ?? 0),
    axisText: (value) => SHORT.format(value),
    measures: [
      { name: "Reads", colour: "reads", form: "solid", of: (it) => it.readsPerSecond },
      { name: "Writes", colour: "writes", form: "solid", of: (it) => it.writesPerSecond },
      { name: "Errors", colour: "failed", form: "bars", of: (it) => it.failedPerSecond },
    ],
  },
  {
    title: "Read latency",
    textOf: timeText,
    axisText: roundTime,
    measures: latencies("reads", "read"),
  },
  {
    title: "Write latency",
    textOf: timeText,
    axisText: roundTime,
    measures: latencies("writes", "write"),
  },
];
