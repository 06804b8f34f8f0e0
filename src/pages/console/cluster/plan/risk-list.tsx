import { layout, newest } from "../known.ts";
import { shareText } from "./shares.ts";
import { listed } from "../../../../health/names.ts";
import type { ClusterStatus } from "../../../../client/calls/cluster-status.ts";
import { newBucket } from "../../../../core/buckets/bucket-properties.ts";
import { parseBucketName, parseNodeId } from "../../../../core/ids.ts";
import { dataAtRisk, type DataRisk } from "../../../../core/layout/data-at-risk.ts";
import type { Layout } from "../../../../core/layout/layout.ts";

export function RiskList({
  dead,
  description,
}: {
  readonly dead: readonly string[];
  /** The node's own description of the risk. */
  readonly description: string;
}) {
  const [status, present] = [newest.value, layout.value];
  const risks = status === undefined || present === undefined ? [] : risksOf(status, present, dead);
  // During a rebalance, the node can find risks that `risksOf` does not.
  if (risks.length === 0) return <p>{description}</p>;
  return (
    <>
      <p>
        Some acknowledged writes may exist only on {listed(dead)}. They would be lost, and reads
        will not report which ones. Restart one of these nodes if you can.
      </p>
      <div class="stakes">
        <table>
          <thead>
            <tr>
              <th>Bucket</th>
              <th>Keys at risk</th>
            </tr>
          </thead>
          <tbody>
            {risks.map(({ bucket, partitions }) => (
              <tr key={bucket}>
                <th scope="row">{bucket}</th>
                <td>{shareText(partitions)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </>
  );
}

/**
 * Returns the buckets that may lose acknowledged writes if these dead members are removed. The nodes use the same rule.
 */
function risksOf(
  { buckets, documentVersion: version }: ClusterStatus,
  layout: Layout,
  dead: readonly string[],
): readonly DataRisk[] {
  const clusterConfig = {
    version,
    layout,
    buckets: new Map(
      buckets.map(({ n, name, next, r, w, transition }) => [
        parseBucketName(name),
        { ...newBucket({ n, r, w }, layout.members.length), next, transition },
      ]),
    ),
    removed: new Set<never>(),
  };
  return dataAtRisk(clusterConfig, dead.map(parseNodeId)).toSorted(
    (a, b) => b.partitions - a.partitions,
  );
}
