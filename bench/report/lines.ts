import { escapeMarkup } from "../../src/test-bench/report/markup.ts";
import { shortNumber } from "./short-number.ts";

export interface Line {
  readonly label: string;
  /** In ascending order of x; a gap where y is undefined. */
  readonly points: readonly { readonly x: number; readonly y: number | undefined }[];
}

export interface LinePlot {
  readonly title: string;
  /** What x counts. */
  readonly unit: string;
  readonly lines: readonly Line[];
  /** Moments at which something was done. */
  readonly marks?: readonly number[];
}

const WIDTH = 670;
const LEFT = 70;
const RIGHT = 10;
const TOP = 26;
const HEIGHT = 160;
const BOTTOM = 40;
const COLOURS = ["#4c78a8", "#e45756", "#54a24b", "#b279a2", "#f58518", "#72b7b2"];

/** A plot of lines over a common axis, y from zero, as SVG inside the page. */
export function linePlot({ title, unit, lines, marks = [] }: LinePlot): string {
  const all = lines.flatMap(({ points }) => points);
  const xMost = Math.max(...all.map(({ x }) => x), Number.MIN_VALUE);
  const yMost = Math.max(...all.map(({ y }) => y ?? 0), Number.MIN_VALUE);
  const x = (value: number): string => (LEFT + (value / xMost) * (WIDTH - LEFT - RIGHT)).toFixed(1);
  const y = (value: number): string => (TOP + (1 - value / yMost) * HEIGHT).toFixed(1);
  const base = TOP + HEIGHT;
  const drawn = lines.map(({ points }, index) => {
    const path = points.map((point, at) => {
      const isGap = at === 0 || points[at - 1]?.y === undefined;
      return point.y === undefined ? "" : `${isGap ? "M" : "L"}${x(point.x)} ${y(point.y)}`;
    });
    return `<path class="line" stroke="${colourOf(index)}" d="${path.join("")}"/>`;
  });
  const legend = lines.map(
    ({ label }, index) =>
      `<text x="${LEFT + index * 110}" y="${base + 34}" style="fill:${colourOf(index)}">${escapeMarkup(label)}</text>`,
  );
  const height = base + BOTTOM;
  return [
    `<svg role="img" viewBox="0 0 ${WIDTH} ${height}" width="${WIDTH}" height="${height}">`,
    `<title>${escapeMarkup(title)}</title><text class="title" x="0" y="16">${escapeMarkup(title)}</text>`,
    `<path class="axis" d="M${LEFT} ${TOP}V${base}H${WIDTH - RIGHT}"/>`,
    `<text x="${LEFT - 6}" y="${TOP + 10}" text-anchor="end">${shortNumber(yMost)}</text>`,
    `<text x="${LEFT - 6}" y="${base}" text-anchor="end">0</text>`,
    `<text x="${WIDTH - RIGHT}" y="${base + 16}" text-anchor="end">${shortNumber(xMost)} ${escapeMarkup(unit)}</text>`,
    ...marks.map((mark) => `<path class="mark" d="M${x(mark)} ${TOP}V${base}"/>`),
    ...drawn,
    ...legend,
    `</svg>`,
  ].join("");
}

function colourOf(index: number): string {
  return COLOURS[index % COLOURS.length] ?? "#222";
}
