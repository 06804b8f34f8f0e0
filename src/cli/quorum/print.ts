import type { KeyExplanation } from "../../client/client.ts";
import { reasonText } from "../../core/response.ts";
import { VersionLabels } from "../../health/key/version-labels.ts";
import { holdsText } from "../key-view/replica-rows.ts";
import { versionLines } from "../key-view/version-lines.ts";
import { keyName } from "../output/json-bytes.ts";
import type { Output } from "../output/output.ts";
import { escapeInline } from "../output/terminal-text.ts";
import type { BucketQuorums, Role } from "./bucket-quorums.ts";
import type { KeyCheck } from "./check-key.ts";
import type { PartitionsCheck } from "./check-partitions.ts";
import type { KeyCounts } from "./check-prefix.ts";
import type { Side, Verdict } from "./verdict.ts";

export function printTitle(output: Output, subject: string, quorums: BucketQuorums): Promise<void> {
  const { conditions, coordinator, n, r, w } = quorums;
  const title = output.colors.bold(escapeInline(subject));
  return output.data(
    `${title}: ${conditions.mode}, N=${n} R=${r} W=${w}, as seen by ${coordinator}\n\n`,
  );
}

export async function printKey(
  output: Output,
  check: KeyCheck,
  explained: KeyExplanation,
): Promise<void> {
  const labels = new VersionLabels(explained);
  const storedVersions = explained.replicas.map((replica) => holdsText(replica, labels));
  const rows = check.replicas.map((replica, at) => [
    replica.node,
    replica.state,
    ...roleCells(replica),
    storedVersions[at] ?? "?",
    replica.reason === null ? replica.agreement : `unknown: it ${reasonText(replica.reason)}`,
  ]);
  await output.table(["REPLICA", "STATE", "READS", "WRITES", "HOLDS", "AGREEMENT"], rows);
  const versions = versionLines(explained, labels).join("\n");
  await output.data(`\n${versions || "No replica that responded has this key."}\n\n`);
  await output.data(`read quorum:  ${sideText(check.read)}\n`);
  await output.data(`write quorum: ${sideText(check.write)}\n`);
}

export function printDifference(output: Output, key: Uint8Array, check: KeyCheck): Promise<void> {
  const replicas = check.replicas.map(({ agreement, node, reason }) =>
    reason === null ? `${node} ${agreement}` : `${node} ${reasonText(reason)}`,
  );
  return output.data(`${escapeInline(keyName(key))}: ${replicas.join(", ")}\n`);
}

export async function printPartitions(
  output: Output,
  { partitions, read, replicas, write }: PartitionsCheck,
  keys?: KeyCounts,
): Promise<void> {
  const agreements = keys === undefined ? [] : (["agrees", "stale", "missing", "unknown"] as const);
  const head = ["REPLICA", "STATE", "READS", "WRITES", "PARTITIONS"];
  await output.table(
    [...head, ...agreements.map((name) => name.toUpperCase())],
    replicas.map((replica) => [
      replica.node,
      replica.state,
      ...roleCells(replica),
      String(replica.partitions),
      ...agreements.map((name) => String(keys?.replicas[replica.node]?.[name] ?? 0)),
    ]),
  );
  const text = ({ partitionsMet, reason }: PartitionsCheck["read"]): string =>
    reason === null
      ? `can be met in all ${partitions} partitions`
      : `cannot be met in ${partitions - partitionsMet} of ${partitions} partitions: ${reason}`;
  await output.data(`\nread quorum:  ${text(read)}\nwrite quorum: ${text(write)}\n`);
  if (keys === undefined) return;
  const { checked, differing, unreadable, unwritable } = keys;
  await output.data(
    `keys:         ${checked} checked, ${differing} differing, ${unreadable} unreadable, ${unwritable} unwritable\n`,
  );
}

export function printVerdict(output: Output, verdict: Verdict): Promise<void> {
  const { green, red, yellow } = output.colors;
  const text = {
    ok: `${green("ok")}: R and W can be met`,
    degraded: `${yellow("degraded")}: R and W can be met, but a replica is stale or not fully available`,
    unavailable: `${red("unavailable")}: R or W cannot be met`,
  }[verdict];
  return output.data(`\n${text}\n`);
}

function sideText({ reason }: Side): string {
  return reason === null ? "can be met" : `cannot be met: ${reason}`;
}

function roleCells({ reads, writes }: Role): readonly string[] {
  return [reads, writes].map((counts) => (counts ? "yes" : "no"));
}
