// What the node cards show, and in how many columns. `node-cards.tsx` renders them.
import { unreachableReport, type NodeReport, type Nodes } from "../../node/nodes-response.ts";
import type { DevNodeView } from "../../../../ports/dev-nodes.ts";

/** The column counts for a wide screen. The first one that leaves the fewest gaps in the last row wins. */
const CHOICES = [5, 4, 3] as const;

interface Facts {
  /** The release that all nodes run; undefined if they run different ones. */
  readonly release: string | undefined;
  /** The details of each node, such as its zone. Empty if no node has any. */
  readonly byNode: ReadonlyMap<string, string>;
}

export interface NodeWithProcess {
  readonly report: NodeReport;
  /** undefined if `kv dev` does not run the node. */
  readonly dev: DevNodeView | undefined;
}

/**
 * Pairs each node with its `kv dev` process, and adds those that the members no longer list: removed members, and
 * stopped coordinator-only nodes.
 */
export function withProcesses({
  dev,
  nodes,
}: Pick<Nodes, "dev" | "nodes">): readonly NodeWithProcess[] {
  const known = nodes.map((report) => ({
    report,
    dev: dev?.find((process) => isOf(report.node, process)),
  }));
  const stopped = (dev ?? []).filter((process) => !known.some((node) => node.dev === process));
  return [
    ...known,
    ...stopped.map((process) => ({ report: unreachableReport(process.node), dev: process })),
  ];
}

/** A coordinator-only node gets a new id on each start: its `kv dev` name plus a suffix. */
function isOf(id: string, { node }: DevNodeView): boolean {
  return id === node || id.startsWith(`${node}-`);
}

/** Collects the details in which the nodes differ. */
export function factsOf(nodes: readonly NodeReport[]): Facts {
  const releases = new Set(nodes.flatMap(({ status }) => status?.version ?? []));
  const [release] = releases.size === 1 ? releases : [];
  // The peers of a node that is down still know its zone.
  const zones = new Map(
    nodes.flatMap(({ status }) => status?.members.map(({ id, zone }) => [id, zone] as const) ?? []),
  );
  const facts = nodes.map(({ node, status }) => {
    const details = [
      zones.get(node),
      status?.role === "coordinator" ? "coordinator-only" : undefined,
      release === undefined ? status?.version : undefined,
    ];
    return [node, details.filter((fact) => typeof fact === "string").join(" · ")] as const;
  });
  const hasDetails = facts.some(([, text]) => text !== "");
  return { release, byNode: new Map(hasDetails ? facts : []) };
}

export function columnsFor(count: number): number {
  if (count <= CHOICES[0]) return Math.max(CHOICES[2], count);
  const empty = (columns: number): number => (columns - (count % columns)) % columns;
  return CHOICES.reduce((best, columns) => (empty(columns) < empty(best) ? columns : best));
}
