import { median } from "../median.ts";
import type { Gauges, SoakSample } from "./sample.ts";

/** Until then caches fill and the JIT compiles, so growth does not indicate a leak. */
const WARM_AFTER_SECONDS = 600;

/** How much higher a gauge may be in the last third of a run than in the middle third. */
interface Limit {
  readonly gauge: keyof Gauges;
  readonly title: string;
  readonly factor: number;
  readonly extra: number;
}

const MiB = 2 ** 20;
export const LIMITS: readonly Limit[] = [
  { gauge: "residentBytes", title: "resident memory, bytes", factor: 1.1, extra: 8 * MiB },
  { gauge: "heapBytes", title: "heap used, bytes", factor: 1.25, extra: 8 * MiB },
  { gauge: "handles", title: "active handles", factor: 1, extra: 8 },
  { gauge: "openFiles", title: "open files", factor: 1, extra: 16 },
  { gauge: "loopP99Seconds", title: "event-loop delay p99, seconds", factor: 1.25, extra: 0.01 },
];

export interface Judgement {
  readonly node: string;
  readonly gauge: keyof Gauges;
  /** Medians of the middle third and of the last. */
  readonly before: number;
  readonly after: number;
  readonly verdict: "flat" | "rises" | "too short to tell";
}

/**
 * Checks the nodes that ran throughout. Compares medians of thirds of the run, so that a garbage
 * collection or a compaction in one sample has no effect.
 */
export function judge(
  samples: readonly SoakSample[],
  nodes: readonly string[],
): readonly Judgement[] {
  const third = Math.floor(samples.length / 3);
  const middle = samples.slice(third, 2 * third);
  const last = samples.slice(2 * third);
  const isWarm = (middle[0]?.atSeconds ?? 0) >= WARM_AFTER_SECONDS;
  return nodes.flatMap((node) =>
    LIMITS.map(({ gauge, factor, extra }) => {
      const of = (some: readonly SoakSample[]): number =>
        median(some.flatMap(({ gauges }) => gauges[node]?.[gauge] ?? []));
      const [before, after] = [of(middle), of(last)];
      const isFlat = after <= factor * before + extra;
      const verdict = isWarm ? (isFlat ? "flat" : "rises") : "too short to tell";
      return { node, gauge, before, after, verdict };
    }),
  );
}
