/** Writes the results into the performance page and its chart. */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { median } from "../median.ts";
import { PROJECT } from "../../test/support/project.ts";
import { NAMES, type Results } from "./results.ts";
import { GET, PUT, seriesOf, YCSB_A, YCSB_B } from "./rounds.ts";
import { blocksOf, numberText, warningsOf } from "./tables.ts";

const PAGE = "docs/reference/performance.md";
const CHART = "docs/images/throughput.svg";

const PANELS = [
  ["PUTs/s through nginx", "tlsProxied", PUT],
  ["GETs/s through nginx", "tlsProxied", GET],
  ["Single PUTs/s", "tlsSingle", PUT],
  ["Single GETs/s", "tlsSingle", GET],
  ["Batched writes/s", "tlsBatched", PUT],
  ["Batched reads/s", "tlsBatched", GET],
  ["Batched calls/s, hot keys (YCSB A)", "tlsBatched", YCSB_A],
  ["Batched calls/s, hot keys (YCSB B)", "tlsBatched", YCSB_B],
] as const;
const WIDTH = 820;
const PANEL_HEIGHT = 116;
const ROW_HEIGHT = 24;
const BAR_WIDTH_MAX = 210;
const GREY = 'fill="#59636e"';

export async function writePage(results: Results): Promise<void> {
  await writeBlocks(blocksOf(results));
  await writeFile(join(PROJECT, CHART), chartOf(results));
  console.error(`updated ${CHART}`);
}

export async function writeBlocks(blocks: Readonly<Record<string, string>>): Promise<void> {
  const page = await readFile(join(PROJECT, PAGE), "utf8");
  await writeFile(join(PROJECT, PAGE), withBlocks(page, blocks));
  console.error(`updated ${PAGE}`);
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
  const height = (PANELS.length / 2) * PANEL_HEIGHT + 40;
  const { machine, options } = results;
  const caption =
    `Three servers and the client share ${machine.cores} cores. TLS, 100-byte values. ` +
    (warningsOf(results).length === 0
      ? `Median and range of ${options.rounds} rounds.`
      : "The run was disturbed.");
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" role="img" viewBox="0 0 ${WIDTH} ${height}" width="${WIDTH}" height="${height}" font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">`,
    "<title>Calls per second of Quorate and etcd, with TLS</title>",
    `<rect width="${WIDTH}" height="${height}" rx="6" fill="#fff"/>`,
    ...PANELS.flatMap((panel, nth) => panelOf(results, panel, nth)),
    `<text x="${WIDTH / 2}" y="${height - 18}" text-anchor="middle" font-size="12" ${GREY}>${caption}</text>`,
    "</svg>\n",
  ].join("\n");
}

/** Each panel has its own scale. A line through the end of a bar shows the range of the rounds. */
function panelOf(
  { series }: Results,
  [title, name, mix]: (typeof PANELS)[number],
  nth: number,
): readonly string[] {
  const left = 140 + (nth % 2) * (WIDTH / 2);
  const top = 28 + Math.floor(nth / 2) * PANEL_HEIGHT;
  const etcd = name === "tlsBatched" ? NAMES.grpc : NAMES.gateway;
  const rows = [etcd, NAMES.strong, NAMES.lww].map((contender) => ({
    label: contender.replaceAll("`", ""),
    colour: contender === etcd ? "#b6bec8" : "#4c8fe8",
    rates: seriesOf(series[name] ?? [], { contender, mix: mix.name }).map((it) => it.perSecond),
  }));
  const most = Math.max(...rows.flatMap(({ rates }) => rates));
  const width = (rate: number): number => Math.round((rate / most) * BAR_WIDTH_MAX);
  return [
    `<text x="${left}" y="${top}" font-size="15" font-weight="bold">${title}</text>`,
    ...rows.flatMap(({ label, colour, rates }, row) => {
      const y = top + 10 + row * ROW_HEIGHT;
      const [from, to] = [left + width(Math.min(...rates)), left + width(Math.max(...rates))];
      return [
        `<text x="${left - 8}" y="${y + 14}" text-anchor="end">${label}</text>`,
        `<rect x="${left}" y="${y}" width="${width(median(rates))}" height="18" fill="${colour}"/>`,
        `<path d="M${from} ${y + 9}H${to}" stroke="#1f2328"/>`,
        `<text x="${to + 6}" y="${y + 14}">${numberText(median(rates))}</text>`,
      ];
    }),
  ];
}
