import type {
  ExplainedReplica,
  KeyExplanation,
  PlacedReplica,
} from "../../client/responses/key-explanation.ts";
import { reasonText } from "../../core/response.ts";
import { sizeText } from "../../core/config/byte-size.ts";
import type { VersionLabels } from "../../health/key/version-labels.ts";

export const REPLICA_HEAD = [
  "",
  "REPLICA",
  "ZONE",
  "ADDRESS",
  "HOLDS",
  "RELATION",
  "SIZE",
  "DIGEST",
  "REMEMBERS",
];

/** One row for each replica, in the order of the preference list; `*` marks those that hold the newest. */
export function replicaRows(
  { mode, preferenceList, replicas }: KeyExplanation,
  labels: VersionLabels,
): readonly (readonly string[])[] {
  return replicas.map((replica) => {
    const placed = preferenceList.find(({ node }) => node === replica.node);
    const { node, record } = replica;
    const isNewest = replica.relation === "equal" && record !== null;
    return [
      isNewest ? "*" : "",
      node,
      placed?.zone ?? "-",
      placed?.peerAddress ?? "-",
      holdsText(replica, labels),
      relationText(replica, mode),
      record === null ? "-" : sizeText(record.bytes),
      record === null ? "-" : record.digest,
      record === null ? "-" : writesText(record.recentWrites),
    ];
  });
}

export const PLACEMENT_HEAD = ["#", "REPLICA", "ZONE", "ADDRESS", "STATE"];

export function placementRows(list: readonly PlacedReplica[]): readonly (readonly string[])[] {
  return list.map(({ node, zone, peerAddress, state, reason }, index) => [
    String(index + 1),
    node,
    zone ?? "-",
    peerAddress,
    reason === null ? state : `${state}: ${reason}`,
  ]);
}

export function holdsText(replica: ExplainedReplica, labels: VersionLabels): string {
  if (replica.answer !== "ok") return "?";
  const dots = replica.record?.versions.map(({ dot }) => dot) ?? [];
  return dots.length === 0 ? "nothing" : labels.of(dots);
}

export function relationText(
  { answer, reason, relation, inSync }: ExplainedReplica,
  mode: string,
): string {
  if (answer !== "ok") return reasonText(reason ?? "did not respond");
  const lacks = mode === "strong" ? "missed a proposal" : "remembers less";
  return `${relation ?? "?"}${relation === "equal" && !inSync ? `, ${lacks}` : ""}`;
}

function writesText(count: number): string {
  return count === 1 ? "1 write" : `${count} writes`;
}
