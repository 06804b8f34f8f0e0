/** Writes the results into the performance page and its chart. */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { median } from "../median.ts";
import { ROOT } from "../root.ts";
import { NAMES, type Results } from "./results.ts";
import { GET, PUT, seriesOf, type Mix } from "./rounds.ts";
import { blocksOf, numberText, warningsOf } from "./tables.ts";

const PAGE = "docs/reference/performance.md";
const CHART = "docs/images/throughput.svg";

const BARS = [
  [NAMES.grpc, "etcd, gRPC", "fsync, linearizable"],
  [NAMES.strong, "Quorate, strong", "fsync, linearizable"],
  [NAMES.lww, "Quorate, lww", "fsync"],
  [NAMES.etcd3, "etcd, Node client", "fsync, linearizable"],
  [NAMES.nats, "NATS KV", "no fsync"],
  [NAMES.redis, "Redis", "fsync on the primary only"],
] as const;
const WIDTH = 820;
const TOP = 46;
const ROW_HEIGHT = 42;
const BAR_WIDTH_MAX = 240;
const GREY = 'fill="#59636e"';

export async function writePage(results: Results): Promise<void> {
  const page = await readFile(join(ROOT, PAGE), "utf8");
  await writeFile(join(ROOT, PAGE), withBlocks(page, blocksOf(results)));
  await writeFile(join(ROOT, CHART), chartOf(results));
  console.error(`updated ${PAGE} and ${CHART}`);
}

/** Replaces what stands between `<!-- bench:NAME -->` and `<!-- /bench -->`, unless the block is empty. */
export function withBlocks(page: string, blocks: Readonly<Record<string, string>>): string {
  return Object.entries(blocks).reduce((text, [name, block]) => {
    if (block === "") return text;
    const marked = new RegExp(`(<!-- bench:${name} -->).*?(<!-- /bench -->)`, "s");
    if (!marked.test(text)) throw new Error(`${PAGE} has no marker <!-- bench:${name} -->`);
    return text.replace(
      marked,
      (_, open: string, close: string) => `${open}\n\n${block}\n\n${close}`,
    );
  }, page);
}

export function chartOf(results: Results): string {
  const height = TOP + BARS.length * ROW_HEIGHT + 34;
  const { machine, options } = results;
  const caption =
    `Three servers and the client share ${machine.cores} cores. 256 concurrent calls, 100-byte values. ` +
    (warningsOf(results).length === 0
      ? `Median and range of ${options.rounds} rounds.`
      : "The run was disturbed.");
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" role="img" viewBox="0 0 ${WIDTH} ${height}" width="${WIDTH}" height="${height}" font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">`,
    "<title>Writes and reads per second of Quorate, etcd, NATS KV and Redis</title>",
    `<rect width="${WIDTH}" height="${height}" rx="6" fill="#fff"/>`,
    ...BARS.flatMap(([, label, guarantee], row) => [
      `<text x="160" y="${TOP + row * ROW_HEIGHT + 10}" text-anchor="end" font-weight="bold">${label}</text>`,
      `<text x="160" y="${TOP + row * ROW_HEIGHT + 24}" text-anchor="end" font-size="11" ${GREY}>${guarantee}</text>`,
    ]),
    ...panelOf(results, { mix: PUT, title: "Writes/s", left: 172 }),
    ...panelOf(results, { mix: GET, title: "Reads/s", left: 496 }),
    `<text x="${WIDTH / 2}" y="${height - 18}" text-anchor="middle" font-size="12" ${GREY}>${caption}</text>`,
    "</svg>\n",
  ].join("\n");
}

/** Each panel has its own scale. A line through the end of a bar shows the range of the rounds. */
function panelOf(
  { series }: Results,
  { mix, title, left }: { readonly mix: Mix; readonly title: string; readonly left: number },
): readonly string[] {
  const rows = BARS.map(([contender, label]) => ({
    colour: label.startsWith("Quorate") ? "#4c8fe8" : "#b6bec8",
    rates: seriesOf(series.concurrent ?? [], { contender, mix: mix.name }).map(
      (it) => it.perSecond,
    ),
  }));
  const most = Math.max(...rows.flatMap(({ rates }) => rates));
  const width = (rate: number): number => Math.round((rate / most) * BAR_WIDTH_MAX);
  return [
    `<text x="${left}" y="28" font-size="15" font-weight="bold">${title}</text>`,
    ...rows.flatMap(({ colour, rates }, row) => {
      const y = TOP + row * ROW_HEIGHT;
      const [from, to] = [left + width(Math.min(...rates)), left + width(Math.max(...rates))];
      return [
        `<rect x="${left}" y="${y}" width="${width(median(rates))}" height="24" fill="${colour}"/>`,
        `<path d="M${from} ${y + 12}H${to}" stroke="#1f2328"/>`,
        `<text x="${to + 6}" y="${y + 17}">${numberText(median(rates))}</text>`,
      ];
    }),
  ];
}
