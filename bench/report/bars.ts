import { escapeMarkup, shortNumber } from "../../src/harness/report/markup.ts";

export interface Bar {
  readonly label: string;
  readonly value: number;
  /** The minimum and maximum over the rounds, drawn as a whisker. */
  readonly range?: readonly [least: number, most: number];
}

const BAR_HEIGHT = 22;
const LABEL_WIDTH = 150;
const BARS_WIDTH = 430;
const VALUE_WIDTH = 90;
const TOP = 26;

/** A plot of horizontal bars from zero, as SVG inside the page. */
export function barPlot(title: string, bars: readonly Bar[]): string {
  const most = Math.max(...bars.map(({ value, range }) => range?.[1] ?? value), Number.MIN_VALUE);
  const x = (value: number): string => (LABEL_WIDTH + (value / most) * BARS_WIDTH).toFixed(1);
  const width = LABEL_WIDTH + BARS_WIDTH + VALUE_WIDTH;
  const height = TOP + bars.length * BAR_HEIGHT;
  const drawn = bars.map(({ label, value, range }, index) => {
    const y = TOP + index * BAR_HEIGHT;
    const middle = y + BAR_HEIGHT / 2;
    const whisker =
      range === undefined
        ? ""
        : `<path class="whisker" d="M${x(range[0])} ${middle}H${x(range[1])}"/>`;
    return (
      `<text x="${LABEL_WIDTH - 6}" y="${middle + 4}" text-anchor="end">${escapeMarkup(label)}</text>` +
      `<rect x="${LABEL_WIDTH}" y="${y + 3}" width="${((value / most) * BARS_WIDTH).toFixed(1)}" height="${BAR_HEIGHT - 6}"/>` +
      whisker +
      `<text x="${Number(x(range?.[1] ?? value)) + 6}" y="${middle + 4}">${escapeMarkup(shortNumber(value))}</text>`
    );
  });
  return (
    `<svg role="img" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}">` +
    `<title>${escapeMarkup(title)}</title><text class="title" x="0" y="16">${escapeMarkup(title)}</text>` +
    `${drawn.join("")}</svg>`
  );
}
