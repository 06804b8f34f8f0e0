import { layout, newest } from "../known.ts";
import { shareText } from "./shares.ts";
import { risksOf } from "./risks.ts";
import { listed } from "../../../../health/names.ts";

/** Lists the data at risk, by bucket. */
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
