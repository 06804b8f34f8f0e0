import "./merged-value.css";
import type { MergedContent } from "../../../../client/crdt/read.ts";
import { contentsOf, type Conflict, type Found } from "../../../../client/responses/reading.ts";
import { sizeText } from "../../../../core/config/byte-size.ts";
import { canWrite } from "../../node/user.ts";
import type { AboutValue } from "../value/about-value.ts";
import { Facts } from "../value/facts.tsx";
import { useTimeFacts } from "../value/value-facts.tsx";
import { DeleteKey } from "../write/delete-key.tsx";

const ROWS_MAX = 1_000;

interface MergedValueProps extends AboutValue {
  readonly reading: Found | Conflict;
  readonly merged: MergedContent;
}

/** A set or a map of counts. It cannot be edited here, because keeping or editing one sibling would lose additions. */
export function MergedValue(props: MergedValueProps) {
  const { bucket, keyName, reading, merged, action, onAction, onChanged } = props;
  const values = contentsOf(reading);
  const hasCounts = merged.type === "counts";
  const { size } = merged.counts;
  const bytes = sizeText(values.reduce((sum, { value }) => sum + value.length, 0));
  const times = useTimeFacts({
    lastModified: values[0]?.lastModified,
    expiresAt: lastExpiryOf(values),
  });
  return (
    <>
      <Facts
        facts={[
          [
            "Content",
            `${hasCounts ? "map of counts" : "set"}, ${size} item${size === 1 ? "" : "s"}`,
          ],
          [
            "Stored",
            values.length === 1 ? bytes : `${bytes} in ${values.length} siblings, shown merged`,
          ],
          ...times,
        ]}
      />
      {canWrite(bucket.name) && (
        <div class="row">
          <button type="button" class="danger end" onClick={() => onAction("delete")}>
            Delete
          </button>
        </div>
      )}
      {action === "delete" && (
        <DeleteKey
          bucket={bucket}
          keyName={keyName}
          seen={reading}
          onDone={onChanged}
          onClose={() => onAction(undefined)}
        />
      )}
      {size > 0 && (
        <table class="merged-items">
          <thead>
            <tr>
              <th scope="col">Item</th>
              {hasCounts && <th scope="col">Count</th>}
            </tr>
          </thead>
          <tbody>
            {[...merged.counts].slice(0, ROWS_MAX).map(([item, count]) => (
              <tr key={item}>
                <td>{item}</td>
                {hasCounts && <td>{count}</td>}
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {size > ROWS_MAX && (
        <p class="small soft">
          Items not shown: {size - ROWS_MAX}. <code>kv get</code> prints all.
        </p>
      )}
    </>
  );
}

function lastExpiryOf(values: readonly Pick<Found, "expiresAt">[]): string | undefined {
  // `toSorted` puts undefined, which means no expiry, last.
  return values
    .map(({ expiresAt }) => expiresAt)
    .toSorted((a = "", b = "") => a.localeCompare(b))
    .at(-1);
}
