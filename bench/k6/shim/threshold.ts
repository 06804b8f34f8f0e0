import { Metric } from "./metrics.ts";

/** `kv_stale_reads: rate==0`, and whether it held. */
export interface Verdict {
  readonly threshold: string;
  readonly value: number;
  readonly holds: boolean;
}

const COMPARE: Readonly<Record<string, (a: number, b: number) => boolean>> = {
  "<": (a, b) => a < b,
  "<=": (a, b) => a <= b,
  ">": (a, b) => a > b,
  ">=": (a, b) => a >= b,
  "==": (a, b) => a === b,
};

/** @throws on an unknown metric, or an expression that k6 would reject. */
export function judge(selector: string, expression: string): Verdict {
  const [, name = "", tag, tagValue] = /^(\w+)(?:\{(\w+):(.+)\})?$/.exec(selector) ?? [];
  const metric = Metric.all.get(name);
  if (metric === undefined) throw new Error(`there is no metric '${selector}'`);
  const values = metric.measured
    .filter(({ tags }) => tag === undefined || tags[tag] === tagValue)
    .map(({ value }) => value);
  const [, aggregate = "", operator = "", bound = ""] =
    /^(count|rate|p\([\d.]+\))(<=|>=|==|<|>)([\d.]+)$/.exec(expression) ?? [];
  const compare = COMPARE[operator];
  if (compare === undefined) throw new Error(`'${expression}' is no threshold`);
  const value = aggregated(aggregate, values);
  const threshold = `${selector}: ${expression}`;
  // As in k6, a threshold on a rate or percentile passes if there are no samples.
  const empty = values.length === 0 && aggregate !== "count";
  return { threshold, value, holds: empty || compare(value, Number(bound)) };
}

function aggregated(aggregate: string, values: readonly number[]): number {
  const sum = values.reduce((total, value) => total + value, 0);
  if (aggregate === "count") return sum;
  if (aggregate === "rate") return values.length === 0 ? 0 : sum / values.length;
  const percent = Number(aggregate.slice(2, -1));
  const sorted = values.toSorted((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor((sorted.length * percent) / 100))] ?? 0;
}
