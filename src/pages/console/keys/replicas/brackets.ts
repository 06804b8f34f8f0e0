import type {
  ExplainedRead,
  ExplainedReplica,
  KeyExplanation,
} from "../../../../client/responses/key-explanation.ts";

/** The maximum number of replica sets drawn per result. There can be thousands, and with many replicas they overlap. */
const SETS_MAX = 4;
const SETS_OF_MANY_MAX = 2;
/** From this many replicas on, the figure is compact. */
export const MANY = 6;

export interface ReadResult {
  readonly outcome: string;
  readonly versions: readonly string[];
  /** Whether all, some or none of these reads trigger read repair. */
  readonly repairs: "all" | "some" | "none";
  readonly from: readonly (readonly string[])[];
}

/** A set of replicas that respond to one read, as column indexes. */
export interface Bracket {
  readonly places: readonly number[];
  /** The index of the result that they produce. */
  readonly result: number;
}

export interface ReadLine {
  readonly r: number;
  /** A single result means that it does not matter which replicas respond. */
  readonly results: readonly ReadResult[];
  /** Brackets that do not overlap share a lane. */
  readonly lanes: readonly (readonly Bracket[])[];
  readonly setsLeftOut: number;
}

/** Lays out each read as a bracket over the replicas that respond to it, highest R first. */
export function readLines({
  reads,
  replicas,
}: Pick<KeyExplanation, "reads"> & {
  readonly replicas: readonly Pick<ExplainedReplica, "node">[];
}): readonly ReadLine[] {
  const placeOf = new Map(replicas.map(({ node }, place) => [node, place]));
  const placesOf = (nodes: readonly string[]): readonly number[] =>
    nodes.flatMap((node) => placeOf.get(node) ?? []).toSorted((a, b) => a - b);
  const setsMax = replicas.length < MANY ? SETS_MAX : SETS_OF_MANY_MAX;
  return (reads ?? [])
    .map(({ r, results: all }): ReadLine => {
      const results = alike(all);
      const brackets = results.flatMap(({ from }, result) =>
        from
          .slice(0, r === 1 ? replicas.length : setsMax)
          .map((nodes) => ({ places: placesOf(nodes), result })),
      );
      const sets = results.reduce((count, { from }) => count + from.length, 0);
      return { r, results, lanes: inLanes(brackets), setsLeftOut: sets - brackets.length };
    })
    .toReversed();
}

/** Merges results that differ only in read repair, which clients cannot see. */
function alike(results: readonly ExplainedRead[]): readonly ReadResult[] {
  const found = new Map<string, ReadResult>();
  for (const { outcome, versions, repairs, from } of results) {
    const name = JSON.stringify([outcome, versions]);
    const known = found.get(name);
    const own = repairs ? "all" : "none";
    found.set(name, {
      outcome,
      versions,
      repairs: known === undefined || known.repairs === own ? own : "some",
      from: [...(known?.from ?? []), ...from],
    });
  }
  return [...found.values()];
}

function inLanes(brackets: readonly Bracket[]): readonly (readonly Bracket[])[] {
  const lanes: Bracket[][] = [];
  for (const bracket of brackets.filter(({ places }) => places.length > 0)) {
    const first = bracket.places[0] ?? 0;
    const free = lanes.find((lane) => (lane.at(-1)?.places.at(-1) ?? 0) < first);
    if (free === undefined) lanes.push([bracket]);
    else free.push(bracket);
  }
  return lanes;
}
