import { SubsetSums, type Amounts } from "../searches/subset-sums.ts";
import type { Effects, UnknownWrite } from "./unknown-writes.ts";

const STEPS_MAX = 2_000_000;

/** A change of a counter that no response reported. */
export interface Gap {
  /** Writes of unknown outcome must amount to one of these. */
  readonly ways: readonly Effects[];
  /** They were called before this time, which is no later than that of the next gap. */
  readonly by: number;
}

/** The writes of unknown outcome that have been called, and explain no gap yet. */
interface Unused {
  readonly amounts: Amounts;
  readonly resets: number;
}

/**
 * Searches, depth first, for an assignment of writes of unknown outcome to gaps, in which each write counts at most once.
 * @returns the first gap that no assignment explains; `unknown` at the step limit
 */
export function unexplainedGap<G extends Gap>(
  gaps: readonly G[],
  writes: readonly UnknownWrite[],
): G | "none" | "unknown" {
  const sums = new SubsetSums(STEPS_MAX);
  const calledSince = gaps.map(({ by }, i) =>
    writes.filter(({ at }) => at < by && at >= (gaps[i - 1]?.by ?? -Infinity)),
  );
  const path: Iterator<Unused, void>[] = [[{ amounts: new Map(), resets: 0 }].values()];
  const tried = new Set<string>();
  let furthest = 0;
  for (let last = path.at(-1); last !== undefined; last = path.at(-1)) {
    const next = last.next();
    if (next.done === true) {
      path.pop();
      continue;
    }
    const i = path.length - 1;
    const gap = gaps[i];
    if (gap === undefined) return "none";
    const state = `${i} ${next.value.resets} ${[...next.value.amounts].join()}`;
    if (tried.has(state)) continue;
    tried.add(state);
    furthest = Math.max(furthest, i);
    path.push(explanations(gap, including(next.value, calledSince[i] ?? []), sums));
  }
  return sums.hasGivenUp ? "unknown" : (gaps[furthest] ?? "none");
}

function including(unused: Unused, writes: readonly UnknownWrite[]): Unused {
  const amounts = new Map(unused.amounts);
  let { resets } = unused;
  for (const { effects } of writes) {
    const amount = effects.up - effects.down;
    amounts.set(amount, (amounts.get(amount) ?? 0) + 1);
    resets += effects.resets;
  }
  return { amounts, resets };
}

/** What each explanation of the gap leaves unused. The way that needs the smaller change comes first. */
function* explanations({ ways }: Gap, unused: Unused, sums: SubsetSums): Generator<Unused, void> {
  for (const way of ways.toSorted((a, b) => a.up + a.down - (b.up + b.down))) {
    const resets = unused.resets - way.resets;
    if (resets < 0) continue;
    for (const amounts of sums.remainders(unused.amounts, way.up - way.down)) {
      yield { amounts, resets };
    }
  }
}
