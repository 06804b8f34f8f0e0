import type { Trouble } from "./abilities.ts";

/** The maximum number of bucket names in a row. */
const NAMED_MAX = 6;

/** A table of the unavailable partitions, by bucket. */
export function Troubles({ troubles }: { troubles: readonly Trouble[] }) {
  return (
    <table class="small">
      <thead>
        <tr>
          <th scope="col">Unavailable partitions</th>
          <th scope="col">Read</th>
          <th scope="col">Write</th>
        </tr>
      </thead>
      <tbody>
        {troubles.map(({ buckets, partitions, unreadable, unwritable }) => (
          <tr key={buckets[0]}>
            <th scope="row">
              {buckets.slice(0, NAMED_MAX).join(", ")}
              {buckets.length > NAMED_MAX && ` and ${buckets.length - NAMED_MAX} more buckets`}
            </th>
            <td>{shareText(unreadable, partitions)}</td>
            <td>{shareText(unwritable, partitions)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function shareText(missing: number, partitions: number): string {
  if (missing === 0) return "none";
  return missing === partitions ? "all" : `${missing} of ${partitions}`;
}
