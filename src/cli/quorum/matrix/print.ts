import type { Output } from "../../output/output.ts";
import type { Matrix, MatrixRow } from "./scenario.ts";
import { N, readsNeedAgreement } from "./theory.ts";
import type { Behaviour } from "./theory.ts";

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

export async function printMatrix(output: Output, { isolated, rows }: Matrix): Promise<void> {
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
