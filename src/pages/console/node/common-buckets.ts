import type { Nodes } from "./nodes-response.ts";

/** All nodes have the same buckets, of which there may be thousands. So only the node that answers tells them. */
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
