import type { LoadResult } from "../load/load.ts";
import type { SystemName } from "./options.ts";

/** Measurements by name, with the unit in the name. */
export type Figures = Readonly<Record<string, number>>;

export function labelled(label: string, figures: Figures): Figures {
  return Object.fromEntries(
    Object.entries(figures).map(([name, value]) => [`${label}: ${name}`, value]),
  );
}

export function clientFigures(result: LoadResult): Figures {
  return {
    "requests/s": result.perSecond,
    "p50 ms": result.p50Ms,
    "p99 ms": result.p99Ms,
    "p99.9 ms": result.p999Ms,
    "longest stall ms": result.maxMs ?? Number.NaN,
    errors: result.errors,
  };
}

/** One row per figure and one column per system. */
export function table(results: ReadonlyMap<SystemName, Figures>): string {
  const columns = new Map<string, Figures>(results);
  const [before, current] = [results.get("before"), results.get("current")];
  if (before !== undefined && current !== undefined) {
    const ratios = Object.entries(current).map(
      ([name, value]) => [name, value / (before[name] ?? 0)] as const,
    );
    columns.set("current/before", Object.fromEntries(ratios));
  }
  const all = [...columns.values()];
  const names = [...new Set(all.flatMap((figures) => Object.keys(figures)))];
  const width = Math.max(...names.map(({ length }) => length));
  const row = (name: string, cells: readonly string[]): string =>
    name.padEnd(width) + cells.map((cell) => cell.padStart(15)).join("");
  const rows = names.map((name) =>
    row(
      name,
      all.map((figures) => cellOf(figures[name])),
    ),
  );
  return [row("", [...columns.keys()]), ...rows].join("\n");
}

function cellOf(value = Number.NaN): string {
  if (!Number.isFinite(value)) return "–";
  return value.toLocaleString("en-US", { maximumFractionDigits: value < 100 ? 2 : 0 });
}
