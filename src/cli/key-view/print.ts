import type {
  ExplainedRead,
  KeyExplanation,
  KeyPlacement,
} from "../../client/responses/key-explanation.ts";
import { hasProperty } from "../../core/buckets/bucket-properties.ts";
import type { Output } from "../output/output.ts";
import { escapeInline } from "../output/terminal-text.ts";
import { PLACEMENT_HEAD, placementRows, REPLICA_HEAD, replicaRows } from "./replica-rows.ts";
import { VersionLabels } from "../../health/key/version-labels.ts";
import { versionLines } from "./version-lines.ts";

const READ_HEAD = ["READ", "RETURNS", "WHEN THESE RESPOND", ""];

/** `'greeting' in bucket default: partition 17, …` */
export function printTitle(output: Output, name: string, placement: KeyPlacement): Promise<void> {
  const { partition, epoch, mode, n, r, w, node } = placement;
  const { bold } = output.colors;
  const quorums = hasProperty(mode, "r") ? `N=${n} R=${r} W=${w}` : `N=${n}`;
  return output.data(
    `${bold(escapeInline(name))}: partition ${partition}, epoch ${epoch}, ${mode}, ${quorums}, as seen by ${node}\n\n`,
  );
}

export function printPlacement(output: Output, { preferenceList }: KeyPlacement): Promise<void> {
  const { red } = output.colors;
  return output.table(PLACEMENT_HEAD, placementRows(preferenceList), (line, row) =>
    preferenceList[row]?.state === "unreachable" ? red(line) : line,
  );
}

export async function printExplanation(output: Output, explained: KeyExplanation): Promise<void> {
  const labels = new VersionLabels(explained);
  const { red, yellow, green } = output.colors;
  const paint = (line: string, row: number): string => {
    const replica = explained.replicas[row];
    if (replica?.answer !== "ok") return red(line);
    if (!replica.inSync) return yellow(line);
    return replica.record === null ? line : green(line);
  };
  await output.table(REPLICA_HEAD, replicaRows(explained, labels), paint);
  if (labels.versions.length > 0) {
    await output.data(`\n${versionLines(explained, labels).join("\n")}\n`);
  }
  if (explained.reads === null) return;
  await output.data("\n");
  await output.table(READ_HEAD, readRows(explained, labels));
}

/** What reads would return now: one row for each R and result. */
function readRows(
  { n, reads, replicas }: KeyExplanation,
  labels: VersionLabels,
): readonly (readonly string[])[] {
  const allRespond = replicas.every(({ answer }) => answer === "ok");
  return (reads ?? []).flatMap(({ r, results }) =>
    results.map((result, index) => [
      index === 0 ? `R=${r}` : "",
      returnsText(result, labels),
      allRespond && results.length === 1 ? `${r === n ? "all" : "any"} ${r}` : fromText(result),
      result.repairs ? "writes back" : "",
    ]),
  );
}

function returnsText({ outcome, versions }: ExplainedRead, labels: VersionLabels): string {
  const named = labels.of(versions);
  switch (outcome) {
    case "found":
      return named;
    case "siblings":
      return `300, all of ${named}`;
    case "deleted":
    case "expired":
      return `404, ${named} is ${outcome === "deleted" ? "a delete" : "expired"}`;
    case "absent":
      return "404, no version is stored";
    default:
      return `error ${outcome}`;
  }
}

function fromText({ from }: ExplainedRead): string {
  return from.length === 0 ? "too few respond" : from.map((set) => set.join("+")).join(", ");
}
