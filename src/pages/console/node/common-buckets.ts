import type { Nodes } from "./nodes-response.ts";

/**
 * Copies the serving node's bucket list into every report. All nodes have the same buckets, possibly thousands, so the
 * response lists them once.
 */
export function withCommonBuckets(answer: Nodes): Nodes {
  const own = answer.nodes.find(({ node }) => node === answer.node)?.status;
  if (own === undefined || own === null) return answer;
  const { buckets, bucketsShown } = own;
  const common = { buckets, ...(bucketsShown !== undefined && { bucketsShown }) };
  const nodes = answer.nodes.map((report) =>
    report.status === null ? report : { ...report, status: { ...report.status, ...common } },
  );
  return { ...answer, nodes };
}
