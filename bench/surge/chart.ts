import { numberText } from "../release/tables.ts";

export interface Curve {
  readonly name: string;
  readonly colour: string;
  readonly points: readonly { readonly offered: number; readonly successful: number }[];
}

const [WIDTH, HEIGHT] = [820, 340];
const PLOT = { left: 70, right: 790, top: 50, bottom: 280 };
const TITLE = "Successful PUTs/s against offered PUTs/s";

export function chartOf(curves: readonly Curve[], caption: string): string {
  const { bottom, left, right, top } = PLOT;
  const all = curves.flatMap(({ points }) => points);
  const xTicks = ticksUpTo(Math.max(...all.map(({ offered }) => offered)));
  const yTicks = ticksUpTo(Math.max(...all.map(({ successful }) => successful)));
  const x = (rate: number): number =>
    Math.round(left + ((right - left) * rate) / Math.max(...xTicks));
  const y = (rate: number): number =>
    Math.round(bottom - ((bottom - top) * rate) / Math.max(...yTicks));
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" role="img" viewBox="0 0 ${WIDTH} ${HEIGHT}" width="${WIDTH}" height="${HEIGHT}" font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">`,
    `<title>${TITLE}</title><rect width="${WIDTH}" height="${HEIGHT}" rx="6" fill="#fff"/>`,
    `<text x="${left}" y="28" font-size="15" font-weight="bold">${TITLE}</text>`,
    ...yTicks.map(
      (tick) =>
        `<path d="M${left} ${y(tick)}H${right}" stroke="#e3e7eb"/><text x="${left - 8}" y="${y(tick) + 4}" text-anchor="end">${tickText(tick)}</text>`,
    ),
    ...xTicks.map(
      (tick) =>
        `<text x="${x(tick)}" y="${bottom + 20}" text-anchor="middle">${tickText(tick)}</text>`,
    ),
    ...curves.flatMap(({ colour, name, points }, nth) => [
      `<polyline fill="none" stroke="${colour}" stroke-width="2" points="${points.map((it) => `${x(it.offered)},${y(it.successful)}`).join(" ")}"/>`,
      ...points.map(
        (it) => `<circle cx="${x(it.offered)}" cy="${y(it.successful)}" r="3" fill="${colour}"/>`,
      ),
      `<text x="${right - 70 * nth}" y="28" text-anchor="end" font-weight="bold" fill="${colour}">${name}</text>`,
    ]),
    `<text x="${WIDTH / 2}" y="${HEIGHT - 14}" text-anchor="middle" font-size="12" fill="#59636e">${caption}</text>`,
    "</svg>\n",
  ].join("\n");
}

function ticksUpTo(most: number): readonly number[] {
  const power = 10 ** Math.floor(Math.log10(Math.max(1, most / 7)));
  const step = power * ([1, 2, 5].find((factor) => factor * power * 7 >= most) ?? 10);
  return Array.from({ length: Math.ceil(most / step) + 1 }, (_, at) => at * step);
}

function tickText(tick: number): string {
  return tick === 0 ? "0" : numberText(tick);
}
