/** The results as Markdown. A figure is the median of the rounds; a ratio is the median and range of their ratios. */
import { PREVIOUS_COMMIT, PREVIOUS_VERSION } from "../../test/support/previous-release/release.ts";
import { median } from "../median.ts";
import { markdownTable } from "../report/table.ts";
import { NAMES, type Results } from "./results.ts";
import { disturbanceOf, GET, PUT, seriesOf, YCSB_A, type Mix, type Sample } from "./rounds.ts";

/** Above this share of a core, the gRPC generator may limit etcd. */
const GENERATOR_SHARE_MAX = 0.5;

type Figure = "perSecond" | "serverMicros" | "p50Ms";
type Column = readonly [head: string, cell: (contender: string) => string];

/** By the name of the marker on the performance page. The block of a part that did not run is empty. */
export function blocksOf(results: Results): Readonly<Record<string, string>> {
  return {
    run: runText(results),
    etcd: etcdTable(results),
    transactions: transactionsTable(results.series.concurrent),
    clients: clientsTable(results.series.concurrent),
    single: singleTable(results.series.single),
    lone: loneTable(results),
  };
}

/** What makes the figures of this run unfit to publish. */
export function warningsOf({ options, series }: Results): readonly string[] {
  const warnings = Object.entries(series).flatMap(([name, samples]) => {
    const disturbance = disturbanceOf(samples);
    return disturbance === undefined ? [] : `The ${name} calls were disturbed in ${disturbance}.`;
  });
  if ([PUT, GET].some((mix) => generatorShare(series.concurrent, mix) > GENERATOR_SHARE_MAX))
    warnings.push("The gRPC generator may have limited etcd.");
  if (options.quick) warnings.push("This was a quick run without a warm-up.");
  return warnings;
}

function runText(results: Results): string {
  const { cores, cpu, node, commit, at } = results.machine;
  const programs = [`Node.js ${node.slice(1)}`, ...results.versions].join(", ");
  const warnings = warningsOf(results);
  const verdict = warnings.length === 0 ? "The run was undisturbed" : `**${warnings.join(" ")}**`;
  return [
    `Measured on ${at.slice(0, 10)} at commit ${commit}, on ${cores} cores of an ${cpu}, with ${programs}.`,
    warnings.length === 0 ? `${verdict}, and no call failed.` : `${verdict} No call failed.`,
  ].join("\n");
}

function etcdTable({ series: { concurrent: samples }, etcdLayout }: Results): string {
  const toEtcd = (mix: Mix): Column => [
    "÷ etcd",
    ratioCell(samples, mix, "perSecond", () => NAMES.grpc),
  ];
  const table = tableOf(
    samples,
    [NAMES.grpc, NAMES.strong, NAMES.lww],
    [
      ["writes/s", cell(samples, PUT, "perSecond")],
      toEtcd(PUT),
      ["CPU µs per write", cell(samples, PUT, "serverMicros")],
      ["reads/s", cell(samples, GET, "perSecond")],
      toEtcd(GET),
      ["CPU µs per read", cell(samples, GET, "serverMicros")],
      ["YCSB A, calls/s", cell(samples, YCSB_A, "perSecond")],
    ],
  );
  if (etcdLayout === undefined) return table;
  const percent = (mix: Mix): string => (generatorShare(samples, mix) * 100).toFixed(0);
  return [
    `${table}\n`,
    `etcd wrote fastest with ${etcdLayout.writes}, and read fastest with ${etcdLayout.reads}.`,
    `Its load generator used ${percent(PUT)} % and ${percent(GET)} % of a core.`,
  ].join("\n");
}

function transactionsTable(samples: readonly Sample[]): string {
  const { txn, transaction, unbatched } = NAMES;
  return tableOf(
    samples,
    [unbatched, transaction, txn],
    [
      ["calls/s", cell(samples, PUT, "perSecond")],
      ["CPU µs per call", cell(samples, PUT, "serverMicros")],
      ["CPU ÷ single PUT", ratioCell(samples, PUT, "serverMicros", () => unbatched)],
    ],
  );
}

function clientsTable(samples: readonly Sample[]): string {
  const { async, tls, etcd3, nats, redis, strongBefore, lwwBefore } = NAMES;
  return tableOf(
    samples,
    [async, tls, etcd3, nats, redis, strongBefore, lwwBefore],
    [
      ["writes/s", cell(samples, PUT, "perSecond")],
      ["CPU µs per write", cell(samples, PUT, "serverMicros")],
      ["reads/s", cell(samples, GET, "perSecond")],
      ["CPU µs per read", cell(samples, GET, "serverMicros")],
      ["YCSB A, calls/s", cell(samples, YCSB_A, "perSecond")],
    ],
  );
}

function singleTable(samples: readonly Sample[]): string {
  const columns = [PUT, GET].flatMap((mix): readonly Column[] => [
    [`${mix.name}/s`, cell(samples, mix, "perSecond")],
    [`CPU µs per ${mix.name}`, cell(samples, mix, "serverMicros")],
  ]);
  const { bare, lww, strong, siblings, feed } = NAMES;
  return tableOf(samples, [bare, lww, strong, siblings, feed], columns);
}

function loneTable({ series: { lone: samples }, options: { before } }: Results): string {
  const previous = (name: string): string =>
    name === NAMES.lww ? NAMES.lwwBefore : NAMES.strongBefore;
  const columns = [PUT, GET].flatMap((mix): readonly Column[] => [
    [`${mix.name} p50 ms`, cell(samples, mix, "p50Ms")],
    [
      `÷ ${before === PREVIOUS_COMMIT ? PREVIOUS_VERSION : before}`,
      ratioCell(samples, mix, "p50Ms", previous),
    ],
  ]);
  return tableOf(samples, [NAMES.strong, NAMES.lww], columns);
}

function generatorShare(samples: readonly Sample[], { name: mix }: Mix): number {
  return median(
    seriesOf(samples, { contender: NAMES.grpc, mix }).map(
      ({ clientCpuSeconds = 0, requests, perSecond }) => (clientCpuSeconds * perSecond) / requests,
    ),
  );
}

function cell(samples: readonly Sample[], { name: mix }: Mix, figure: Figure): Column[1] {
  return (contender) => {
    const values = seriesOf(samples, { contender, mix }).map((sample) => sample[figure]);
    return values.length === 0 ? "" : numberText(median(values));
  };
}

/** Ratios within a round cancel the machine's drift between rounds. */
function ratioCell(
  samples: readonly Sample[],
  { name: mix }: Mix,
  figure: Figure,
  referenceOf: (contender: string) => string,
): Column[1] {
  return (contender) => {
    const reference = seriesOf(samples, { contender: referenceOf(contender), mix });
    if (reference.length === 0 || referenceOf(contender) === contender) return "";
    const ratios = seriesOf(samples, { contender, mix }).map(
      (sample, round) => sample[figure] / (reference[round]?.[figure] ?? Number.NaN),
    );
    return ratiosText(ratios);
  };
}

/** The median and the range. */
export function ratiosText(ratios: readonly number[]): string {
  const [least, most] = [Math.min(...ratios), Math.max(...ratios)];
  return `${median(ratios).toFixed(2)} (${least.toFixed(2)}–${most.toFixed(2)})`;
}

/** Three significant digits, which is more than two runs agree on. */
export function numberText(value: number): string {
  return value.toLocaleString("en-US", { maximumSignificantDigits: value < 100 ? 2 : 3 });
}

/** Omits contenders and columns that were not measured. */
function tableOf(
  samples: readonly Sample[],
  contenders: readonly string[],
  columns: readonly Column[],
): string {
  const measured = contenders.filter((name) => samples.some(({ contender }) => contender === name));
  if (measured.length === 0) return "";
  const filled = [["store", (name: string) => name] as const, ...columns]
    .map(([head, cellOf]) => [head, ...measured.map(cellOf)])
    .filter((cells) => cells.slice(1).some((text) => text !== ""));
  return markdownTable(filled);
}
