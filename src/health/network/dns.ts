import type { ClusterStatus } from "../../client/calls/cluster-status.ts";
import { namesText } from "../names.ts";

type Reasons = readonly { readonly reason: string | null }[];

/** Whether a node could not even dial a member, because its DNS servers are slow or down. */
export function isDnsFailing(views: Reasons): boolean {
  return views.some(({ reason }) => reason?.startsWith("DNS look-up ") === true);
}

/** What to correct on `nodes`. @returns undefined unless DNS is among the reasons why they reach no member */
export function dnsRemedy(nodes: string, views: Reasons): string | undefined {
  if (isDnsFailing(views)) return checkServers(nodes);
  if (!views.some(({ reason }) => reason?.includes("ENOTFOUND") === true)) return undefined;
  return `If a member with an unknown name is down, start it; otherwise correct its DNS record, or its name in the --peers of ${nodes}.`;
}

/** Reports slow or failing DNS, even if the last known addresses keep all members connected. */
export function dnsNotes(statuses: readonly ClusterStatus[]): readonly string[] {
  const affected = statuses.flatMap(({ members, node }) =>
    members.flatMap(({ dnsProblem }) => (dnsProblem === undefined ? [] : { node, dnsProblem })),
  );
  const [example] = affected;
  if (example === undefined) return [];
  const nodes = namesText([...new Set(affected.map(({ node }) => node))]);
  return [
    `DNS is slow or down for ${nodes} (${example.dnsProblem}). Members are dialled at their last known addresses, so one that restarts or moves may be unreachable. ${checkServers(nodes)}`,
  ];
}

function checkServers(nodes: string): string {
  return `Check each DNS server in /etc/resolv.conf on ${nodes}.`;
}
