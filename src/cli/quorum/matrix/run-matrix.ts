import type { TestCase } from "../../../test-bench/report/junit.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { withJunitFile, writeJunit } from "../../nemesis/junit-file.ts";
import { openNemesis } from "../../nemesis/open-nemesis.ts";
import { withTemporaryCluster } from "../../nemesis/temporary-cluster.ts";
import { withHealing } from "../../nemesis/with-healing.ts";
import type { Output, Terminal } from "../../output/output.ts";
import { endpointsOf, type EndpointFlags } from "../../settings/global-flags.ts";
import { runScenario, type Matrix, type MatrixRow } from "./scenario.ts";
import { MEMBERS_MIN, readsNeedAgreement, type Behaviour, type Shape } from "./theory.ts";

const COLUMNS: readonly (readonly [keyof Behaviour, string])[] = [
  ["majorityReads", "MAJ READ"],
  ["majorityWrites", "MAJ WRITE"],
  ["minorityReads", "MIN READ"],
  ["minorityWrites", "MIN WRITE"],
  ["staleReads", "STALE READ"],
  ["supersededWrites", "SUPERSEDED"],
  ["lostWrites", "LOST WRITE"],
];

function legendOf({ n, mode }: Shape, rows: readonly MatrixRow[]): string {
  const footnote =
    n === 3
      ? "two replicas agree: blocking read repair would need all three"
      : `${n - 1} replicas agree: blocking read repair would need all ${n}`;
  return [
    "MAJ, MIN    the request succeeded on the majority side, or on the minority side",
    "STALE READ  a read returned an older value than a write that was acknowledged before it began",
    "SUPERSEDED  both sides acknowledged a write to one key, and last-write-wins discarded one of them",
    mode === "siblings"
      ? `LOST WRITE  after healing, a read at R=${n} did not have every acknowledged write as a sibling`
      : `LOST WRITE  after healing, a read${mode === "strong" ? "" : ` at R=${n}`} found neither an acknowledged write nor one that superseded it`,
    ...(rows.some((row) => readsNeedAgreement(row, { n, mode }))
      ? [`*           only while the ${footnote}`]
      : []),
  ].join("\n");
}

export interface MatrixFlags extends EndpointFlags, Shape {
  /** The flags on the command line that select a cluster, separated by commas. */
  readonly connectionFlags: string;
  readonly junit?: string;
  readonly nemesis?: string;
  readonly requestTimeout: number;
}

/** @returns the exit code */
export async function runMatrix(flags: MatrixFlags, terminal: Terminal): Promise<number> {
  const { output } = terminal;
  const { n, mode, nemesis } = flags;
  const junit = { file: flags.junit, suite: `matrix-${mode}-n${n}` };
  const matrix = await withJunitFile(junit, () =>
    nemesis === undefined
      ? onTemporaryCluster(flags, terminal)
      : onRunningCluster(nemesis, flags, terminal),
  );
  writeJunit(junit, matrix.rows.map(testCaseOf));
  const ok = matrix.rows.every(({ contradictions }) => contradictions.length === 0);
  await output.list({ n, mode, ok, ...matrix }, matrix.rows, () =>
    printMatrix(output, flags, matrix),
  );
  return ok ? EXIT.ok : EXIT.checkFailed;
}

async function onTemporaryCluster(
  { connectionFlags: typed, n, mode, requestTimeout: timeoutMs }: MatrixFlags,
  { output, shell }: Terminal,
): Promise<Matrix> {
  if (typed !== "") {
    throw new CliError(
      EXIT.usage,
      `${typed} needs --nemesis FILE: kv cannot partition your cluster without its commands`,
      `Add --nemesis, or omit ${typed} to test a temporary local cluster.`,
    );
  }
  const nodes = Math.max(n, MEMBERS_MIN);
  await output.note(
    `starting a temporary local cluster of ${nodes} nodes; to test your own, pass --nemesis FILE`,
  );
  const { signal } = shell;
  return withTemporaryCluster({ count: nodes }, shell, ({ control, endpoints }) =>
    runScenario(output, {
      shape: { n, mode },
      connection: { endpoints: endpoints.join(",") },
      control,
      isTemporary: true,
      signal,
      timeoutMs,
    }),
  );
}

async function onRunningCluster(
  file: string,
  flags: MatrixFlags,
  { output, shell }: Terminal,
): Promise<Matrix> {
  const nemesis = await openNemesis(file, flags, shell);
  const { control } = nemesis;
  if (!control.faults.includes("partition")) {
    throw new CliError(
      EXIT.usage,
      `--nemesis ${file} cannot partition the cluster`,
      'Give a file with "partition" and "heal" commands, or omit --nemesis to test a temporary cluster.',
    );
  }
  const endpoints = control.endpoints ?? endpointsOf(flags);
  const { length } = endpoints;
  if (length !== control.nodes.length) {
    throw new CliError(
      EXIT.usage,
      `${file} names ${control.nodes.length} nodes, but --endpoints has ${length}`,
      "Pass one endpoint for each node, in the same order.",
    );
  }
  const timeoutMs = flags.requestTimeout;
  const connection = { ...flags, endpoints: endpoints.join(",") };
  return withHealing(nemesis, { output, shell }, (signal) =>
    runScenario(output, {
      shape: flags,
      connection,
      control,
      isTemporary: false,
      signal,
      timeoutMs,
    }),
  );
}

async function printMatrix(
  output: Output,
  shape: Shape,
  { isolated, rows }: Matrix,
): Promise<void> {
  const { green, red } = output.colors;
  await output.data(
    `N=${shape.n}, ${shape.mode === "lww" ? "" : `${shape.mode}, `}${isolated} partitioned from the other members. Each cell: observed/predicted.\n\n`,
  );
  await output.table(
    ["R", "W", ...COLUMNS.map(([, title]) => title)],
    rows.map((row) => [
      String(row.r),
      String(row.w),
      ...COLUMNS.map(([name]) => cellOf(row, name, shape)),
    ]),
    (line, at) => (rows[at]?.contradictions.length === 0 ? line : red(line)),
  );
  await output.data(`\n${legendOf(shape, rows)}\n\n`);
  const lines = rows.flatMap((row) =>
    contradictionLines(row).map(
      (line) => `${red("!")} R=${row.r} W=${row.w} ${output.plain(line)}\n`,
    ),
  );
  await output.data(
    lines.length === 0
      ? `${green("ok")}: no observation contradicts a guarantee\n`
      : `${lines.join("")}\n${red("failed")}: the observations marked ! contradict a guarantee\n`,
  );
}

function contradictionLines({ contradictions, evidence }: MatrixRow): readonly string[] {
  return COLUMNS.filter(([name]) => contradictions.includes(name)).map(
    ([name, title]) =>
      `${title}: ${evidence[name] ?? "the request succeeded, but must be rejected"}`,
  );
}

function testCaseOf(row: MatrixRow): TestCase {
  const lines = contradictionLines(row);
  return {
    name: `R=${row.r} W=${row.w}`,
    result: lines.length === 0 ? "passed" : "failure",
    lines,
  };
}

function cellOf(row: MatrixRow, name: keyof Behaviour, shape: Shape): string {
  const words = [row.observed[name], row.predicted[name]].map((is) => (is ? "yes" : "no"));
  const footnote = name === "majorityReads" && readsNeedAgreement(row, shape) ? "*" : "";
  return `${words.join("/")}${footnote}${row.contradictions.includes(name) ? " !" : ""}`;
}
