// The correction step of weighted placement. `placeMembers` fills one position of all preference lists greedily, which
// can leave members above or below their fair share. Members are indices, and a member's load is the number of
// positions that it has.

/** One position in the preference list of one partition. */
export interface Place {
  /** The members eligible for this position. */
  readonly candidates: readonly number[];
  /** By member, its inverted rendezvous hashing score for the partition. Cheaper candidates are preferred. */
  readonly costs: readonly number[];
  /** The member that has the position now. */
  chosen: number;
}

/** The reassignment of a position to another member. */
interface Step {
  readonly place: Place;
  readonly to: number;
  readonly extraCost: number;
}

/**
 * Reassigns positions until each member's load is between `least[member]` and `most[member]`, or no reassignment helps.
 * Each one moves a unit of load from a member with a surplus to one with a deficit, through as few others as possible
 * (augmenting paths, as in Hopcroft–Karp matching), so the total load limits the number of reassignments.
 *
 * It changes `chosen` in the places, and updates `loads` to match.
 */
export function balanceLoad(
  places: readonly Place[],
  loads: number[],
  { least, most }: { readonly least: readonly number[]; readonly most: readonly number[] },
): void {
  // The first pass relieves members above their maximum, and the second fills up those below their minimum.
  balanceTowards(most, places, loads);
  balanceTowards(least, places, loads);
}

/** Moves load from members above their target to members below it, for as long as there is a path. */
function balanceTowards(
  targets: readonly number[],
  places: readonly Place[],
  loads: number[],
): void {
  const surplus = loads.map((load, member) => load - (targets[member] ?? 0));
  let paths = shortestPaths(places, surplus);
  while (paths.length > 0) {
    applyPaths(paths, surplus);
    paths = shortestPaths(places, surplus);
  }
  for (const [member, extra] of surplus.entries()) loads[member] = (targets[member] ?? 0) + extra;
}

/**
 * Reassigns the positions along each path, and updates `surplus`. It skips a path that an earlier one has invalidated.
 */
function applyPaths(paths: readonly (readonly Step[])[], surplus: number[]): void {
  const moved = new Set<Place>();
  for (const path of paths) {
    // A path lists its steps backwards, so the last one takes a position from the overloaded member.
    const overloaded = path.at(-1)?.place.chosen ?? 0;
    const isRelieved = (surplus[overloaded] ?? 0) <= 0;
    if (isRelieved || path.some(({ place }) => moved.has(place))) continue;
    for (const { place, to } of path) {
      surplus[place.chosen] = (surplus[place.chosen] ?? 0) - 1;
      surplus[to] = (surplus[to] ?? 0) + 1;
      place.chosen = to;
      moved.add(place);
    }
  }
}

/**
 * The shortest augmenting paths from overloaded to underloaded members, at most one to each, ordered by the cost of
 * the last step. Each path lists its last step first.
 */
function shortestPaths(
  places: readonly Place[],
  surplus: readonly number[],
): readonly (readonly Step[])[] {
  if (!surplus.some((it) => it < 0)) return [];
  // A breadth-first search from all overloaded members at once. It ends at the first level with an underloaded one.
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

/** For each unvisited member, the cheapest step that gives it a position currently assigned to a member in `from`. */
function cheapestSteps(
  places: readonly Place[],
  { from, isSeen }: { readonly from: readonly number[]; readonly isSeen: readonly boolean[] },
): readonly Step[] {
  // The cheapest step to each member so far. No step beats -Infinity, which excludes the visited members.
  const extraCosts = isSeen.map((it) => (it ? -Infinity : Infinity));
  const steps: (Step | undefined)[] = isSeen.map(() => undefined);
  const sources = new Set(from);
  for (const place of places) {
    if (!sources.has(place.chosen)) continue;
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
