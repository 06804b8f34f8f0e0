import type { Churn, ChurnSample } from "./run.ts";

/** How much higher a figure may be at the end of a run than in its middle. */
export const RATIO_MAX = 1.25;
export const REBUILDS_MIN = 3;
/** As shares of a run: minutes 15 to 25, and the last ten, of 40. */
export const WINDOWS = { middle: [15 / 40, 25 / 40], end: [30 / 40, 1] } as const;

export interface Figure {
  readonly title: string;
  /** Its value over consecutive samples; NaN if they do not have it. */
  readonly of: (samples: readonly ChurnSample[]) => number;
}

export const FIGURES: readonly Figure[] = [
  { title: "Rows on n1, thousands", of: (samples) => meanOf(samples, "rows") / 1e3 },
  { title: "Disk per node, MB", of: (samples) => meanOf(samples, "diskBytes") / 1e6 },
  { title: "Anonymous memory per node, MB", of: (samples) => meanOf(samples, "memoryBytes") / 1e6 },
  {
    title: "CPU time of all nodes per write, µs",
    of: (samples) => (1e6 * meanOf(samples, "cpuSeconds")) / meanOf(samples, "writes"),
  },
];

/** The generator does the same work throughout, so this changes only with the speed of the machine. It is not judged. */
const CONTROL: Figure = {
  title: "CPU time of the load generator per write, µs",
  of: (samples) => (1e6 * meanOf(samples, "generatorCpuSeconds")) / meanOf(samples, "writes"),
};

interface Comparison {
  readonly title: string;
  readonly middle: number;
  readonly end: number;
  readonly ratio: number;
}

export interface Verdict {
  readonly figures: readonly Comparison[];
  readonly control: Comparison;
  /** Empty if the run has passed. */
  readonly failures: readonly string[];
}

export function judge(
  churn: Pick<Churn, "errors" | "failed" | "filterRebuilds" | "options" | "samples">,
): Verdict {
  const { errors, failed, filterRebuilds, options, samples } = churn;
  const within = ([from, to]: readonly [number, number]): readonly ChurnSample[] =>
    samples.filter(({ atSeconds }) => {
      const share = atSeconds / (60 * options.minutes);
      return share > from && share <= to;
    });
  const compare = ({ of, title }: Figure): Comparison => {
    const [middle, end] = [of(within(WINDOWS.middle)), of(within(WINDOWS.end))];
    return { title, middle, end, ratio: end / middle };
  };
  const figures = FIGURES.map(compare);
  const failures = figures.flatMap(({ ratio, title }) => {
    if (Number.isNaN(ratio)) return `${title}: too few samples`;
    return ratio > RATIO_MAX ? `${title}: grew ${ratio.toFixed(2)} times` : [];
  });
  if (failed > 0) failures.push(`${failed} calls failed: ${errors.join("; ")}`);
  // An earlier release is judged by its figures alone, because it may never rebuild its filter.
  if (options.commit === undefined && filterRebuilds < REBUILDS_MIN)
    failures.push(`a key filter was rebuilt only ${filterRebuilds} times`);
  return { figures, control: compare(CONTROL), failures };
}

function meanOf(samples: readonly ChurnSample[], field: keyof ChurnSample): number {
  const values = samples.flatMap((sample) => sample[field] ?? []);
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}
