/** The results as Markdown. A figure is the median of the rounds; a ratio divides two such figures. */
import { PREVIOUS_COMMIT, PREVIOUS_VERSION } from "../../test/support/previous-release/release.ts";
import { median } from "../median.ts";
import { markdownTable } from "../report/table.ts";
import { NAMES, type Results } from "./results.ts";
import {
  disturbanceOf,
  GET,
  INSERT,
  PUT,
  seriesOf,
  YCSB_A,
  YCSB_B,
  type Mix,
  type Sample,
} from "./rounds.ts";

/** Above this share of a core, the gRPC generator may limit etcd. */
const GENERATOR_SHARE_MAX = 0.5;

type Figure = "perSecond" | "serverMicros" | "p50Ms" | "residentMiB";
type Column = readonly [head: string, cell: (contender: string) => string];
type Workload = readonly [label: string, mix: Mix];

const SINGLE_WORKLOADS: readonly Workload[] = [
  ["PUT", PUT],
  ["GET", GET],
];
const BATCHED_WORKLOADS: readonly Workload[] = [
  ["uniform writes", PUT],
  ["uniform reads", GET],
  ["YCSB A", YCSB_A],
  ["YCSB B", YCSB_B],
  ["new keys", INSERT],
];

/** By the name of the marker on the performance page. The block of a part that did not run is empty. */
export function blocksOf(results: Results): Readonly<Record<string, string>> {
  const {
    tlsProxied = [],
    tlsSingle = [],
    tlsBatched = [],
    tlsLone = [],
    tlsTransactions = [],
    concurrent = [],
    single = [],
    batched = [],
    lone = [],
  } = results.series;
  const { before } = results.options;
  const toPrevious = `÷ ${before === PREVIOUS_COMMIT ? PREVIOUS_VERSION : before}`;
  return {
    run: runText(results),
    "tls-proxied": workloadTable(tlsProxied, NAMES.gateway, SINGLE_WORKLOADS),
    "tls-single": workloadTable(tlsSingle, NAMES.gateway, SINGLE_WORKLOADS),
    "tls-batched": workloadTable(tlsBatched, NAMES.grpc, BATCHED_WORKLOADS),
    "tls-lone": latencyTable(tlsLone),
    "tls-transactions": transactionsTable(tlsTransactions),
    etcd: workloadTable(concurrent, NAMES.grpc, BATCHED_WORKLOADS),
    transactions: transactionsTable(concurrent),
    clients: clientsTable(concurrent),
    single: singleTable(single),
    batched: previousTable(batched, toPrevious, [
      ["batched writes/s", PUT, "perSecond"],
      ["batched reads/s", GET, "perSecond"],
      ["resident MiB per node", PUT, "residentMiB"],
    ]),
    lone: previousTable(lone, toPrevious, [
      ["lone PUT p50 ms", PUT, "p50Ms"],
      ["lone GET p50 ms", GET, "p50Ms"],
    ]),
  };
}

/** What makes the figures of this run unfit to publish. */
export function warningsOf({ options, series }: Results): readonly string[] {
  const warnings = Object.entries(series).flatMap(([name, samples]) => {
    const disturbance = disturbanceOf(samples);
    return disturbance === undefined
      ? []
      : `The series \`${name}\` was disturbed in ${disturbance}.`;
  });
  const shares = Object.values(series).flatMap((samples) =>
    BATCHED_WORKLOADS.map(([, mix]) => generatorShare(samples, mix)),
  );
  if (shares.some((share) => share > GENERATOR_SHARE_MAX))
    warnings.push("The gRPC generator may have limited etcd.");
  if (options.quick) warnings.push("This was a quick run without a warm-up.");
  return warnings;
}

function runText(results: Results): string {
  const { cores, cpu, node } = results.machine;
  const programs = [`Node.js ${node.slice(1)}`, ...results.versions].join(", ");
  const warnings = warningsOf(results);
  const verdict = warnings.length === 0 ? "The run was undisturbed" : `**${warnings.join(" ")}**`;
  return [
    `Measured on ${cores} cores of an ${cpu}, with ${programs}.`,
    warnings.length === 0 ? `${verdict}, and no call failed.` : `${verdict} No call failed.`,
  ].join("\n");
}

/** One row for each workload that was measured. */
function workloadTable(
  samples: readonly Sample[],
  etcd: string,
  workloads: readonly Workload[],
): string {
  const measured = workloads.filter(([, { name }]) => samples.some(({ mix }) => mix === name));
  if (measured.length === 0) return "";
  const column = (head: string, cellOf: (mix: Mix) => string): string[] => [
    head,
    ...measured.map(([, mix]) => cellOf(mix)),
  ];
  const hasEtcd3 = samples.some(({ contender }) => contender === NAMES.etcd3);
  return markdownTable([
    ["calls/s", ...measured.map(([label]) => label)],
    ...[etcd, ...(hasEtcd3 ? [NAMES.etcd3] : [])].map((name) =>
      column(name, (mix) => cell(samples, mix, "perSecond")(name)),
    ),
    ...(["strong", "lww"] as const).flatMap((mode) => [
      column(`\`${mode}\``, (mix) => cell(samples, mix, "perSecond")(NAMES[mode])),
      column("÷ etcd", (mix) => ratioCell(samples, mix, "perSecond", () => etcd)(NAMES[mode])),
    ]),
    column("CPU µs: etcd / `strong` / `lww`", (mix) =>
      [etcd, NAMES.strong, NAMES.lww].map(cell(samples, mix, "serverMicros")).join(" / "),
    ),
  ]);
}

function latencyTable(samples: readonly Sample[]): string {
  const columns = [PUT, GET].flatMap((mix): readonly Column[] => [
    [`${mix.name}, median ms`, cell(samples, mix, "p50Ms")],
    ["÷ etcd", ratioCell(samples, mix, "p50Ms", () => NAMES.gateway)],
  ]);
  return tableOf(samples, [NAMES.gateway, NAMES.strong, NAMES.lww], columns);
}

function transactionsTable(samples: readonly Sample[]): string {
  const { txn, transaction, unbatched } = NAMES;
  return tableOf(
    samples,
    [unbatched, transaction, txn],
    [
      ["calls/s", cell(samples, PUT, "perSecond")],
      ["÷ etcd", ratioCell(samples, PUT, "perSecond", () => txn)],
      ["CPU µs per call", cell(samples, PUT, "serverMicros")],
      ["CPU ÷ single PUT", ratioCell(samples, PUT, "serverMicros", () => unbatched)],
    ],
  );
}

function clientsTable(samples: readonly Sample[]): string {
  const { async, etcd3, nats, redis } = NAMES;
  return tableOf(
    samples,
    [async, etcd3, nats, redis],
    [
      ["writes/s", cell(samples, PUT, "perSecond")],
      ["CPU µs per write", cell(samples, PUT, "serverMicros")],
      ["reads/s", cell(samples, GET, "perSecond")],
      ["CPU µs per read", cell(samples, GET, "serverMicros")],
      ["YCSB A, calls/s", cell(samples, YCSB_A, "perSecond")],
      ["YCSB B, calls/s", cell(samples, YCSB_B, "perSecond")],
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

function previousTable(
  samples: readonly Sample[],
  ratioHead: string,
  figures: readonly (readonly [head: string, mix: Mix, figure: Figure])[],
): string {
  const previous = (name: string): string =>
    name === NAMES.lww ? NAMES.lwwBefore : NAMES.strongBefore;
  const columns = figures.flatMap(([head, mix, figure]): readonly Column[] => [
    [head, cell(samples, mix, figure)],
    [ratioHead, ratioCell(samples, mix, figure, previous)],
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

/** The ratio of the medians, and the range of the ratios within a round. */
function ratioCell(
  samples: readonly Sample[],
  { name: mix }: Mix,
  figure: Figure,
  referenceOf: (contender: string) => string,
): Column[1] {
  return (contender) => {
    const reference = seriesOf(samples, { contender: referenceOf(contender), mix });
    if (reference.length === 0 || referenceOf(contender) === contender) return "";
    const own = seriesOf(samples, { contender, mix });
    const medianOf = (some: readonly Sample[]): number => median(some.map((it) => it[figure]));
    const ratios = own.map(
      (sample, round) => sample[figure] / (reference[round]?.[figure] ?? Number.NaN),
    );
    return ratiosText(ratios, medianOf(own) / medianOf(reference));
  };
}

export function ratiosText(ratios: readonly number[], typical: number = median(ratios)): string {
  const [least, most] = [Math.min(...ratios), Math.max(...ratios)];
  return `${typical.toFixed(2)} (${least.toFixed(2)}–${most.toFixed(2)})`;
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
