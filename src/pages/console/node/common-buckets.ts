import type { Nodes } from "./nodes-response.ts";

/**
 * Copies the serving node's bucket list into every report. All nodes have the same buckets, possibly thousands, so the
 * response lists them once.
 */
export function withCommonBuckets(response: Nodes): Nodes {
  const own = response.nodes.find(({ node }) => node === response.node)?.status;
  if (own === undefined || own === null) return response;
  const { buckets, bucketsShown } = own;
  const common = { buckets, ...(bucketsShown !== undefined && { bucketsShown }) };
  const nodes = response.nodes.map((report) =>
    report.status === null ? report : { ...report, status: { ...report.status, ...common } },
  );
  return { ...response, nodes };
}
