import "uplot/dist/uPlot.min.css";
import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";

export interface Line {
  /** The CSS class whose text colour the line takes, because a canvas cannot use style sheets. */
  readonly colour: string;
  /** `bars` are visible only above zero. */
  readonly form: "solid" | "dashed" | "bars";
}

interface ChartProps {
  readonly lines: readonly Line[];
  /** Unix times in seconds, followed by one series of values for each line. */
  readonly data: uPlot.AlignedData;
  readonly axisText: (value: number) => string;
  /** Called with the index of the value under the pointer, or undefined. */
  readonly onPoint: (at: number | undefined) => void;
}

/** The key that synchronises the cursor across all charts, which share one time axis. */
const POINTER = "requests";
const HEIGHT = 132;
const bars = uPlot.paths.bars?.({ size: [0.7] });

/** A time series chart. It is hidden from screen readers, because the figures are also shown as text. */
export function Chart(props: ChartProps) {
  const element = useRef<HTMLDivElement>(null);
  const chart = useRef<uPlot | null>(null);
  /** The chart is created once, so its callbacks read the latest props from this ref. */
  const latest = useRef(props);
  latest.current = props;
  useEffect(() => {
    const place = element.current;
    if (place === null) return undefined;
    const made = new uPlot(optionsOf(place, latest), latest.current.data, place);
    chart.current = made;
    const resized = new ResizeObserver(() =>
      made.setSize({ width: place.clientWidth, height: HEIGHT }),
    );
    resized.observe(place);
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    const repaint = (): void => made.redraw(false);
    scheme.addEventListener("change", repaint);
    return () => {
      scheme.removeEventListener("change", repaint);
      resized.disconnect();
      made.destroy();
    };
  }, []);
  const { data, lines } = props;
  useEffect(() => chart.current?.setData(data), [data]);
  return (
    <div class="chart" ref={element} aria-hidden="true">
      {[...new Set(lines.map(({ colour }) => colour))].map((colour) => (
        <i key={colour} class={colour} />
      ))}
      <i class="grid" />
    </div>
  );
}

function optionsOf(place: HTMLElement, props: { readonly current: ChartProps }): uPlot.Options {
  const colour = (name: string): string =>
    getComputedStyle(place.querySelector(`i.${name}`) ?? place).color;
  const { axisText, lines } = props.current;
  const axis = {
    stroke: () => colour("text"),
    font: `11px ${getComputedStyle(place).fontFamily}`,
    ticks: { show: false },
  };
  return {
    width: place.clientWidth,
    height: HEIGHT,
    padding: [8, 16, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, sync: { key: POINTER }, points: { size: 7 } },
    scales: { y: { range: (_chart, _least, most) => [0, topOf(most)] } },
    axes: [
      { ...axis, size: 24, grid: { show: false }, space: 45, values: "{HH}:{mm}" },
      {
        ...axis,
        size: 48,
        splits: (_chart, _axis, _least, most) => [0, most / 2, most],
        grid: { stroke: () => colour("grid"), width: 1 },
        values: (_chart, values) => values.map(axisText),
      },
    ],
    series: [
      {},
      ...lines.map(({ colour: name, form }) => ({
        stroke: () => colour(name),
        width: 2,
        points:
          form === "bars"
            ? { show: false }
            : { size: 5, fill: () => colour(name), filter: isolatedPoints },
        ...(form === "dashed" && { dash: [4, 4] }),
        ...(form === "bars" && bars !== undefined && { paths: bars }),
        ...(form === "bars" && { width: 0, fill: () => colour(name) }),
      })),
    ],
    hooks: {
      setCursor: [({ cursor }) => props.current.onPoint(cursor.idx ?? undefined)],
    },
  };
}

/** Returns the indexes of isolated values, which need a dot because no line reaches them. */
function isolatedPoints({ data }: uPlot, series: number): number[] {
  const values = data[series] ?? [];
  return [...values.keys()].filter(
    (at) =>
      typeof values[at] === "number" &&
      typeof values[at - 1] !== "number" &&
      typeof values[at + 1] !== "number",
  );
}

/** Rounds the maximum up, so that the scale stays stable when the values change slightly. */
function topOf(most: number | null): number {
  if (most === null || most <= 1) return 1;
  const power = 10 ** Math.floor(Math.log10(most));
  return ([1, 2, 3, 4, 6, 8, 10].find((step) => step * power >= most) ?? 10) * power;
}
