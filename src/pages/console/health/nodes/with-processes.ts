import { unheard } from "../../node/nodes-response.ts";
import type { DevNode, NodeReport, Nodes } from "../../node/nodes-response.ts";

export interface NodeWithProcess {
  readonly report: NodeReport;
  /** undefined: `kv dev` does not run it. */
  readonly dev: DevNode | undefined;
}

/** All nodes, and those that `kv dev` has stopped and no member knows any more: nodes without data. */
export function withProcesses({
  dev,
  nodes,
}: Pick<Nodes, "dev" | "nodes">): readonly NodeWithProcess[] {
  const known = nodes.map((report) => ({
    report,
    dev: dev?.find((process) => isOf(report.node, process)),
  }));
  const stopped = (dev ?? []).filter((process) => !known.some((node) => node.dev === process));
  return [...known, ...stopped.map((process) => ({ report: unheard(process.node), dev: process }))];
}

/** A node without data has another name in each of its runs: that of `kv dev`, and more. */
function isOf(id: string, { node }: DevNode): boolean {
  return id === node || id.startsWith(`${node}-`);
}
