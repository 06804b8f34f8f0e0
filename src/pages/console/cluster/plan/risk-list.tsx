import { layout, newest } from "../known.ts";
import { shareText } from "./shares.ts";
import { risksOf } from "./risks.ts";
import { listed } from "../../../../health/names.ts";

/** What may be lost, bucket by bucket. */
export function RiskList({
  dead,
  told,
}: {
  readonly dead: readonly string[];
  /** How the node puts it. */
  readonly told: string;
}) {
  const [status, present] = [newest.value, layout.value];
  const stakes =
    status === undefined || present === undefined ? [] : risksOf(status, present, dead);
  // While keys move, the node has other reasons than these.
  if (stakes.length === 0) return <p>{told}</p>;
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
            {stakes.map(({ bucket, partitions }) => (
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
