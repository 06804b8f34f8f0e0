import type { ClusterStatus } from "../../client/calls/cluster-status.ts";
import { namesText } from "../names.ts";
import type { Problem } from "../report.ts";

const SHORTAGES = [
  [
    "cpu",
    "CPU time is short on",
    "add cores or CPU quota (members use further cores with --workers)",
  ],
  ["worker-cpu", "CPU time is short in the workers of", "raise --workers if cores are free"],
  ["disk", "the disk is saturated on", "use a faster disk"],
] as const;

/** Reports load shedding once for the cluster, because a node also refuses requests that a replica delays. */
export function overloadProblems(statuses: readonly ClusterStatus[]): readonly Problem[] {
  const loads = [...new Map(statuses.flatMap(({ node, load }) => (load ? [[node, load]] : [])))];
  const refusing = loads.filter(([, load]) => load.refusedPerSecond > 0).map(([node]) => node);
  if (refusing.length === 0) return [];
  const rate = loads.reduce((sum, [, load]) => sum + load.refusedPerSecond, 0);
  const found = SHORTAGES.flatMap(([resource, text, remedy]) => {
    const nodes = loads.filter(([, it]) => it.saturated.includes(resource)).map(([node]) => node);
    return nodes.length === 0 ? [] : [{ cause: `${text} ${namesText(nodes)}`, remedy }];
  });
  const causes = found.map(({ cause }) => cause).join("; ") || "no node reports a shortage";
  const remedies =
    found.map(({ remedy }) => remedy).join(", ") || "look for hot keys and slow replicas";
  return [
    {
      what: `the cluster is overloaded, and refuses ${rate} requests/s on ${namesText(refusing)}: ${causes}`,
      advice: `Reduce the load, which \`kv top\` shows, or spread it over all nodes. To serve more, ${remedies}, or add nodes.`,
    },
  ];
}
