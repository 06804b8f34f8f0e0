/** How many writes there are of each amount. */
export type Amounts = ReadonlyMap<number, number>;

/** The search recurses once for each distinct amount. */
const DISTINCT_MAX = 500;

export function countAmounts(amounts: readonly number[]): Amounts {
  const counts = new Map<number, number>();
  for (const it of amounts) counts.set(it, (counts.get(it) ?? 0) + 1);
  return counts;
}

/** Finds subsets of integers with a given sum. That is NP-complete, so all searches of one instance share a step limit. */
export class SubsetSums {
  #stepsLeft: number;

  constructor(stepsMax: number) {
    this.#stepsLeft = stepsMax;
  }

  /** If so, a search may have missed subsets. */
  get hasGivenUp(): boolean {
    return this.#stepsLeft < 0;
  }

  /** For each subset that adds up to `total`, the amounts that it leaves. Small subsets tend to come first. */
  *remainders(amounts: Amounts, total: number): Generator<Amounts> {
    const entries = [...amounts]
      .filter(([amount, count]) => amount !== 0 && count > 0)
      .toSorted(([a], [b]) => Math.abs(a) - Math.abs(b));
    this.#stepsLeft -= entries.length > DISTINCT_MAX ? Infinity : entries.length;
    let largest: Level | undefined;
    for (const [amount, count] of entries) {
      const least = (largest?.least ?? 0) + Math.min(0, amount * count);
      const most = (largest?.most ?? 0) + Math.max(0, amount * count);
      largest = { amount, count, least, most, smaller: largest, impossible: new Set() };
    }
    yield* this.#search(largest, total);
  }

  *#search(level: Level | undefined, total: number): Generator<Map<number, number>> {
    if (--this.#stepsLeft < 0) return;
    if (level === undefined) {
      if (total === 0) yield new Map();
      return;
    }
    const { amount, count, least, most, smaller, impossible } = level;
    if (total < least || total > most || impossible.has(total)) return;
    impossible.add(total);
    const likeliest = Math.max(0, Math.min(count, Math.trunc(total / amount)));
    for (let i = 0; i <= count && !this.hasGivenUp; i++) {
      const taken = i <= likeliest ? likeliest - i : i;
      for (const left of this.#search(smaller, total - taken * amount)) {
        impossible.delete(total);
        yield left.set(amount, count - taken);
      }
    }
  }
}

/** One amount, and what it can add up to together with all smaller ones. */
interface Level {
  readonly amount: number;
  readonly count: number;
  readonly least: number;
  readonly most: number;
  readonly impossible: Set<number>;
  readonly smaller: Level | undefined;
}
