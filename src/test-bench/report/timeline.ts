import type { AnyOperation } from "../checker/history.ts";
import { escapeMarkup } from "./markup.ts";

/** One bar. All texts are plain text. */
export interface Row {
  readonly name: string;
  readonly detail: string;
  readonly label: string;
  readonly title: string;
  readonly kind: AnyOperation["outcome"] | "fault";
  readonly from: number;
  /** Infinity: it never ends, or may take effect at any time. */
  readonly to: number;
  /** offender: the operation that exposes the violation. source: the write that it saw. */
  readonly role?: "offender" | "source" | undefined;
}

/** Bars sit 14px above the bottom of their row, whatever its height, and the tie is measured from there. */
export const TIMELINE_STYLE = `.evidence{width:100%;table-layout:fixed;margin-bottom:.4rem}
.evidence td{text-align:left}.evidence td:first-child{width:30%;padding-left:0}.evidence small{display:block;color:#555;font-size:11px}
.time{position:relative;padding:4px 0 22px!important;vertical-align:bottom}.time i,.time u,.time s{position:absolute;box-sizing:border-box}
.time b{position:relative;z-index:2;display:block;font-weight:600}.time b span{background:#fffd;padding:0 3px}
.time i{bottom:8px;height:12px;min-width:3px;border-radius:2px}.time u{top:0;bottom:-1px}.band{background:#8882}
.ok{background:#4c78a8}.not-applied{background:#fff;border:2px solid #666}.fault{background:#999}
.unknown{background:repeating-linear-gradient(135deg,#d98c12 0 5px,#f7dfb5 5px 9px)}
.source{box-shadow:0 0 0 2px #c0202a}.offender{background:#c0202a}.time .offending{color:#c0202a}
.time s{z-index:1;border:0 dashed #c0202a}.time .down{border-left-width:2px}.time .across{bottom:13px;border-top-width:2px}
.time .across:after{content:"";position:absolute;top:-6px;right:-6px;border:5px solid transparent;border-left:7px solid #c0202a}
.time .back:after{right:auto;left:-6px;transform:scaleX(-1)}
.legend{font-size:12px;color:#444;margin:0 0 1rem}.legend span{display:inline-block;margin-right:1.1em}
.legend em{display:inline-block;box-sizing:border-box;width:20px;height:10px;margin-right:6px;border-radius:2px}`;

const LEGEND = [
  ["offender", "exposes the violation"],
  ["source", "wrote the value that it saw (arrow)"],
  ["ok", "succeeded"],
  ["unknown", "outcome unknown: may take effect at any later time, or never"],
  ["not-applied", "failed: had no effect"],
  ["fault", "fault (shaded behind)"],
] as const;

/** The position of an instant, in percent of the width. */
type Scale = (instant: number) => number;

/**
 * Draws operations as bars from call to response, in front of the faults of that time. The axis shows the order of
 * events rather than time: operations take milliseconds with seconds between them, and a violation depends on their order.
 */
export function timeline(operations: readonly Row[], allFaults: readonly Row[]): string {
  const instants = operations.flatMap(({ from, to }) => [from, to]).filter(Number.isFinite);
  const [first, last] = [Math.min(...instants), Math.max(...instants)];
  const faults = allFaults.filter(({ from, to }) => from <= last && to >= first);
  const edges = faults
    .flatMap(({ from, to }) => [from, to])
    .filter((at) => at > first && at < last);
  const steps = [...new Set([...instants, ...edges])];
  const step = 100 / steps.length;
  const x: Scale = (at) =>
    at < first ? 0 : at > last ? 100 : step * (steps.filter((it) => it < at).length + 0.5);
  const bands = faults
    .map(({ from, to }) => `<u class="band" style="${span(x(from), x(to))}"></u>`)
    .join("");
  const rows = [...faults, ...operations];
  const lines = rows.map((row, index) => {
    const name = `<td>${escapeMarkup(row.name)}<small>${escapeMarkup(row.detail)}</small></td>`;
    const track = `${bands}${bar(row, x)}${tie(rows, index, { x, step })}`;
    return `<tr title="${escapeMarkup(row.title)}">${name}<td class="time">${track}</td></tr>`;
  });
  return `<table class="evidence">${lines.join("")}</table>${legend(rows)}`;
}

function bar({ label, kind, role, from, to }: Row, x: Scale): string {
  // A label starts at its bar, or ends there if there is more room on that side.
  const place =
    x(from) <= 100 - x(to) || x(from) < 50
      ? `margin-left:${percent(x(from))}`
      : `margin-right:${percent(100 - x(to))};text-align:right`;
  const marked = role === "offender" ? ` class="offending"` : "";
  const text = `${role === "offender" ? "✗ " : ""}${escapeMarkup(label)}`;
  const classes = role === undefined ? kind : `${kind} ${role}`;
  return `<b${marked} style="${place}"><span>${text}</span></b><i class="${classes}" style="${span(x(from), x(to))}"></i>`;
}

/** One row's part of the arrow that leaves the source vertically and then turns to the offender. */
function tie(rows: readonly Row[], index: number, { x, step }: { x: Scale; step: number }): string {
  const source = rows.findIndex(({ role }) => role === "source");
  const offender = rows.findIndex(({ role }) => role === "offender");
  const [write, read] = [rows[source], rows[offender]];
  const [top, bottom] = [Math.min(source, offender), Math.max(source, offender)];
  if (write === undefined || read === undefined || index < top || index > bottom) return "";
  const at = x(write.from) + step / 4;
  const extent =
    index === top ? "height:14px;bottom:0" : `top:0;bottom:${index === bottom ? 14 : 0}px`;
  const down = `<s class="down" style="left:${percent(at)};${extent}"></s>`;
  if (index !== offender) return down;
  if (at < x(read.from)) return `${down}<s class="across" style="${span(at, x(read.from))}"></s>`;
  return at > x(read.to)
    ? `${down}<s class="across back" style="${span(x(read.to), at)}"></s>`
    : down;
}

function legend(rows: readonly Row[]): string {
  const used = new Set(rows.flatMap(({ kind, role }) => [kind, role]));
  const items = LEGEND.filter(([name]) => used.has(name)).map(
    ([name, meaning]) => `<span><em class="${name}"></em>${meaning}</span>`,
  );
  const axis =
    "Each bar runs from a call to its response. Events are in order from left to right, not to scale.";
  return `<p class="legend">${items.join("")}<br>${axis}</p>`;
}

function span(left: number, right: number): string {
  return `left:${percent(left)};width:${percent(right - left)}`;
}

function percent(value: number): string {
  return `${value.toFixed(2)}%`;
}
