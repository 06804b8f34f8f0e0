import { escapeMarkup } from "../../src/test-bench/report/markup.ts";
import { linePlot } from "../report/lines.ts";
import { FIGURES, WINDOWS } from "./judge.ts";
import { labelOf } from "./options.ts";
import type { Churn } from "./run.ts";

/** Each point of a line combines this many samples: a minute of a full run. */
const SAMPLES_PER_POINT = 6;
const PANEL = { width: 690, height: 240 };
const STYLE =
  "text{font:13px Helvetica,Arial,sans-serif;fill:#1f2328}.title{font-weight:bold}.axis{stroke:#999;fill:none}" +
  ".mark{stroke:#bbb;stroke-dasharray:3 3}.line{fill:none;stroke-width:2}";

/** One panel per figure, with a line for each run. Dashes enclose the two windows that are compared. */
export function chartOf(runs: readonly Churn[]): string {
  const minutes = runs[0]?.options.minutes ?? 0;
  const marks = [...WINDOWS.middle, ...WINDOWS.end].map((share) => share * minutes);
  const panels = FIGURES.map(({ of, title }, nth) => {
    const lines = runs.map((run) => {
      const points = [];
      for (let at = 0; at < run.samples.length; at += SAMPLES_PER_POINT) {
        const some = run.samples.slice(at, at + SAMPLES_PER_POINT);
        points.push({ x: (some.at(-1)?.atSeconds ?? 0) / 60, y: of(some) });
      }
      return { label: labelOf(run.options), points: points.filter(({ y }) => Number.isFinite(y)) };
    });
    const [x, y] = [10 + (nth % 2) * PANEL.width, 10 + Math.floor(nth / 2) * PANEL.height];
    return `<g transform="translate(${x} ${y})">${linePlot({ title, unit: "min", lines, marks })}</g>`;
  });
  const [width, height] = [2 * PANEL.width + 10, 2 * PANEL.height + 40];
  const rates = runs.map((run) => `${labelOf(run.options)} ${run.options.rate}`).join(", ");
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" role="img" viewBox="0 0 ${width} ${height}">`,
    `<title>Resources under a stream of short-lived keys</title><style>${STYLE}</style>`,
    `<rect width="${width}" height="${height}" rx="6" style="fill:#fff"/>`,
    ...panels,
    `<text x="10" y="${height - 14}">New keys per second: ${escapeMarkup(rates)}</text>`,
    "</svg>\n",
  ].join("\n");
}
