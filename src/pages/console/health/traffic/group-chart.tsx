import { useMemo } from "preact/hooks";
import { Chart } from "./chart.tsx";
import type { Group } from "./measures.ts";
import type { Requests } from "./requests.ts";

interface GroupChartProps {
  readonly group: Group;
  readonly stats: Requests;
  /** The index of the interval whose figures are shown as text. */
  readonly at: number;
  readonly onPoint: (at: number | undefined) => void;
}

export function GroupChart({ group, stats, at, onPoint }: GroupChartProps) {
  const { measures, textOf, title } = group;
  const { endsAtMs, figures, intervalMs, longestMs } = stats;
  const shown = figures[at];
  const data = useMemo((): [number[], ...(number | null)[][]] => {
    const last = figures.length - 1;
    return [
      figures.map((_, slot) => (endsAtMs - (last - slot) * intervalMs) / 1_000),
      ...measures.map(({ of }) =>
        figures.map((it) => {
          const value = it && of(it);
          // The latency is above the highest histogram bound by an unknown amount.
          return value === Infinity ? longestMs : (value ?? null);
        }),
      ),
    ];
  }, [measures, stats]);
  return (
    <figure>
      <figcaption>
        <h3>{title}</h3>
        <dl>
          {measures.map(({ colour, form, name, of }) => (
            <div key={name}>
              <dt class={`${colour} ${form}`}>{name}</dt>
              <dd>{shown === undefined ? "–" : textOf(of(shown), longestMs)}</dd>
            </div>
          ))}
        </dl>
      </figcaption>
      <Chart data={data} lines={measures} axisText={group.axisText} onPoint={onPoint} />
    </figure>
  );
}
