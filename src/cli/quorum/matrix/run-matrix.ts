import { CliError, EXIT } from "../../exit-code.ts";
import { openNemesis } from "../../nemesis/open-nemesis.ts";
import { withHealing } from "../../nemesis/with-healing.ts";
import type { Output, Terminal } from "../../output/output.ts";
import { endpointsOf, type EndpointFlags } from "../../settings/global-flags.ts";
import { runScenario, type Matrix, type MatrixRow } from "./scenario.ts";
import { withTemporaryCluster } from "./temporary-cluster.ts";
import { N, readsNeedAgreement, type Behaviour } from "./theory.ts";

const COLUMNS: readonly (readonly [keyof Behaviour, string])[] = [
  ["majorityReads", "MAJ READ"],
  ["majorityWrites", "MAJ WRITE"],
  ["minorityReads", "MIN READ"],
  ["minorityWrites", "MIN WRITE"],
  ["staleReads", "STALE READ"],
  ["supersededWrites", "SUPERSEDED"],
  ["lostWrites", "LOST WRITE"],
];

const LEGEND = `
MAJ, MIN    the request succeeded on the majority side, or on the minority side
STALE READ  a read returned an older value than a write that was acknowledged before it began
SUPERSEDED  both sides acknowledged a write to one key, and last-write-wins discarded one of them
LOST WRITE  after healing, a read at R=${N} found neither an acknowledged write nor one that superseded it
*           only while the two replicas agree: blocking read repair would need all three
`;

export interface MatrixFlags extends EndpointFlags {
  readonly nemesis?: string;
  readonly requestTimeout: number;
}

/** @returns the exit code */
export async function runMatrix(flags: MatrixFlags, terminal: Terminal): Promise<number> {
  const { output } = terminal;
  const matrix = await (flags.nemesis === undefined
    ? onTemporaryCluster(flags, terminal)
    : onRunningCluster(flags.nemesis, flags, terminal));
  const ok = matrix.rows.every(({ contradictions }) => contradictions.length === 0);
  await output.list({ n: N, ok, ...matrix }, matrix.rows, () => printMatrix(output, matrix));
  return ok ? EXIT.ok : EXIT.checkFailed;
}

async function onTemporaryCluster(
  { requestTimeout: timeoutMs }: MatrixFlags,
  { output, shell }: Terminal,
): Promise<Matrix> {
  await output.note(
    `starting a temporary local cluster of ${N} nodes; to test your own, pass --nemesis FILE`,
  );
  const { signal } = shell;
  return withTemporaryCluster(shell, ({ control, endpoints }) =>
    runScenario(output, {
      connection: { endpoints },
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
  const { length } = endpointsOf(flags);
  if (length !== control.nodes.length) {
    throw new CliError(
      EXIT.usage,
      `${file} names ${control.nodes.length} nodes, but --endpoints has ${length}`,
      "Pass one endpoint for each node, in the same order.",
    );
  }
  const timeoutMs = flags.requestTimeout;
  return withHealing(nemesis, { output, shell }, (signal) =>
    runScenario(output, { connection: flags, control, isTemporary: false, signal, timeoutMs }),
  );
}

async function printMatrix(output: Output, { isolated, rows }: Matrix): Promise<void> {
  const { green, red } = output.colors;
  await output.data(
    `N=${N}, ${isolated} partitioned from the other members. Each cell: observed/predicted.\n\n`,
  );
  await output.table(
    ["R", "W", ...COLUMNS.map(([, title]) => title)],
    rows.map((row) => [
      String(row.r),
      String(row.w),
      ...COLUMNS.map(([name]) => cellOf(row, name)),
    ]),
    (line, at) => (rows[at]?.contradictions.length === 0 ? line : red(line)),
  );
  await output.data(`${LEGEND}\n`);
  const lines = rows.flatMap(({ contradictions, evidence, r, w }) =>
    COLUMNS.filter(([name]) => contradictions.includes(name)).map(
      ([name, title]) =>
        `${red("!")} R=${r} W=${w} ${title}: ${output.plain(evidence[name] ?? "the request succeeded, but must be rejected")}\n`,
    ),
  );
  await output.data(
    lines.length === 0
      ? `${green("ok")}: no observation contradicts a guarantee\n`
      : `${lines.join("")}\n${red("failed")}: the observations marked ! contradict a guarantee\n`,
  );
}

function cellOf(row: MatrixRow, name: keyof Behaviour): string {
  const words = [row.observed[name], row.predicted[name]].map((is) => (is ? "yes" : "no"));
  const footnote = name === "majorityReads" && readsNeedAgreement(row) ? "*" : "";
  return `${words.join("/")}${footnote}${row.contradictions.includes(name) ? " !" : ""}`;
}
