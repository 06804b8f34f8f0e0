import type { KeyExplanation } from "../../client/responses/key-explanation.ts";
import { changedReplicas } from "../../health/key/repair.ts";
import { VersionLabels } from "../../health/key/version-labels.ts";
import type { Output } from "../output/output.ts";
import { holdsText, relationText } from "./replica-rows.ts";
import { versionLines } from "./version-lines.ts";

const HEAD = ["REPLICA", "HELD", "HOLDS", "RELATION"];

export async function printRepair(
  output: Output,
  before: KeyExplanation,
  after: KeyExplanation,
): Promise<void> {
  const { green, red, yellow } = output.colors;
  const replicas = [...before.replicas, ...after.replicas];
  const labels = new VersionLabels({ replicas, newest: after.newest });
  const previous = new Map(before.replicas.map((replica) => [replica.node, replica]));
  const changed = changedReplicas(before, after);
  const rows = after.replicas.map((replica) => {
    const earlier = previous.get(replica.node);
    return [
      replica.node,
      earlier === undefined ? "?" : holdsText(earlier, labels),
      holdsText(replica, labels),
      `${relationText(replica, after.mode)}${changed.includes(replica.node) ? ", repaired" : ""}`,
    ];
  });
  await output.table(HEAD, rows, (line, row) => {
    const replica = after.replicas[row];
    if (replica?.answer !== "ok") return red(line);
    if (!replica.inSync) return yellow(line);
    return changed.includes(replica.node) ? green(line) : line;
  });
  if (labels.versions.length > 0) {
    await output.data(`\n${versionLines(after, labels).join("\n")}\n`);
  }
  if (changed.length === 0 && after.replicas.every(({ inSync }) => inSync)) {
    await output.note("the replicas were already in sync");
  }
}
