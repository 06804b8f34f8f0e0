import { GROUPS } from "./measures.ts";
import type { Requests } from "./requests.ts";

const TIME = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });

/** The chart data as a table, for screen readers and for copying. */
export function TrafficTable({ stats }: { stats: Requests }) {
  const rows = stats.figures.flatMap((figures) => figures ?? []).toReversed();
  return (
    <details>
      <summary>Show as table</summary>
      <div class="scrolls">
        <table>
          <thead>
            <tr>
              <th rowSpan={2} scope="col">
                Time
              </th>
              {GROUPS.map(({ measures, title }) => (
                <th key={title} colSpan={measures.length} scope="colgroup">
                  {title}
                </th>
              ))}
            </tr>
            <tr>
              {GROUPS.flatMap(({ measures, title }) =>
                measures.map(({ name }) => (
                  <th key={`${title} ${name}`} scope="col">
                    {name}
                  </th>
                )),
              )}
            </tr>
          </thead>
          <tbody>
            {rows.map((figures) => (
              <tr key={figures.endsAtMs}>
                <th scope="row">{TIME.format(figures.endsAtMs)}</th>
                {GROUPS.flatMap(({ measures, textOf, title }) =>
                  measures.map(({ name, of }) => (
                    <td key={`${title} ${name}`}>{textOf(of(figures), stats.longestMs)}</td>
                  )),
                )}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </details>
  );
}
