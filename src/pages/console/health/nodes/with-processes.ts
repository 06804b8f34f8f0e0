import {
  unreachableReport,
  type DevNode,
  type NodeReport,
  type Nodes,
} from "../../node/nodes-response.ts";

export interface NodeWithProcess {
  readonly report: NodeReport;
  /** undefined if `kv dev` does not run the node. */
  readonly dev: DevNode | undefined;
}

/**
 * Pairs each node with its `kv dev` process, and adds stopped coordinator-only nodes, which the members no longer list.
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
function isOf(id: string, { node }: DevNode): boolean {
  return id === node || id.startsWith(`${node}-`);
}
