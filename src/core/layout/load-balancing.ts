/** One position in the order of one partition. */
export interface Place {
  /** The members that may have it. */
  readonly candidates: readonly number[];
  /** By member. Among those that may have the place, it should go to a cheap one. */
  readonly costs: readonly number[];
  chosen: number;
}

/** A place that goes to another member. */
interface Step {
  readonly place: Place;
  readonly to: number;
  readonly extraCost: number;
}

/**
 * Gives places to other candidates until every member's load is within its bounds, or until no exchange brings
 * that closer. Each exchange moves one unit of load from a member that is above a bound to one that is below it,
 * over as few others as possible (augmenting paths, as in the matching of Hopcroft & Karp), so the sum of the
 * loads bounds how many there are.
 */
export function balanceLoad(
  places: readonly Place[],
  loads: number[],
  { least, most }: { readonly least: readonly number[]; readonly most: readonly number[] },
): void {
  for (const bound of [most, least]) {
    const surplus = loads.map((load, member) => load - (bound[member] ?? 0));
    for (;;) {
      const paths = shortestPaths(places, surplus);
      if (paths.length === 0) break;
      const moved = new Set<Place>();
      for (const path of paths) {
        const giver = path.at(-1)?.place.chosen ?? 0;
        // An earlier path of this round may have changed what this one was made for.
        if (path.some(({ place }) => moved.has(place)) || (surplus[giver] ?? 0) <= 0) continue;
        for (const { place, to } of path) {
          surplus[place.chosen] = (surplus[place.chosen] ?? 0) - 1;
          surplus[to] = (surplus[to] ?? 0) + 1;
          place.chosen = to;
          moved.add(place);
        }
      }
    }
    for (const [member, it] of surplus.entries()) loads[member] = it + (bound[member] ?? 0);
  }
}

/**
 * For each member below its bound that is nearest to those above theirs, the steps that serve it, the last one
 * first, and the cheapest path first.
 */
function shortestPaths(
  places: readonly Place[],
  surplus: readonly number[],
): readonly (readonly Step[])[] {
  if (!surplus.some((it) => it < 0)) return [];
  const isSeen = surplus.map((it) => it > 0);
  const stepTo = new Map<number, Step>();
  let from: readonly number[] = surplus.flatMap((it, member) => (it > 0 ? [member] : []));
  while (from.length > 0) {
    const steps = cheapestSteps(places, { from, isSeen });
    for (const step of steps) {
      stepTo.set(step.to, step);
      isSeen[step.to] = true;
    }
    const ends = steps.filter(({ to }) => (surplus[to] ?? 0) < 0);
    if (ends.length > 0) {
      return ends
        .toSorted((a, b) => a.extraCost - b.extraCost || a.to - b.to)
        .map((end) => pathTo(end, stepTo));
    }
    from = steps.map(({ to }) => to);
  }
  return [];
}

function pathTo(end: Step, stepTo: ReadonlyMap<number, Step>): readonly Step[] {
  const path: Step[] = [];
  for (let step: Step | undefined = end; step; step = stepTo.get(step.place.chosen))
    path.push(step);
  return path;
}

/** For each member that is not seen yet, the cheapest step that gives it a place of one of `from`. */
function cheapestSteps(
  places: readonly Place[],
  { from, isSeen }: { readonly from: readonly number[]; readonly isSeen: readonly boolean[] },
): readonly Step[] {
  const extraCosts = isSeen.map((it) => (it ? -Infinity : Infinity));
  const steps: (Step | undefined)[] = isSeen.map(() => undefined);
  const givers = new Set(from);
  for (const place of places) {
    if (!givers.has(place.chosen)) continue;
    const cost = place.costs[place.chosen] ?? 0;
    for (const to of place.candidates) {
      const extraCost = (place.costs[to] ?? 0) - cost;
      if (extraCost >= (extraCosts[to] ?? 0)) continue;
      extraCosts[to] = extraCost;
      steps[to] = { place, to, extraCost };
    }
  }
  return steps.filter((step) => step !== undefined);
}
