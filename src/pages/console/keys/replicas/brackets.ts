import type {
  ExplainedRead,
  ExplainedReplica,
  KeyExplanation,
} from "../../../../client/responses/key-explanation.ts";

/** Of one result so many sets of replicas are drawn; there may be thousands. In a long row they would hide each other. */
const SETS_MAX = 4;
const SETS_OF_MANY_MAX = 2;
/** More replicas than most buckets have. */
export const MANY = 6;

/** What some reads return, whether or not they repair what they find. */
export interface ReadResult {
  readonly outcome: string;
  readonly versions: readonly string[];
  /** Whether all, some or none of them write the newest to replicas that lack it. */
  readonly repairs: "all" | "some" | "none";
  readonly from: readonly (readonly string[])[];
}

/** Replicas that answer a read together, by their places in the row. */
export interface Bracket {
  readonly places: readonly number[];
  /** Which of the results they give. */
  readonly result: number;
}

/** What reads with one R return now. */
export interface ReadLine {
  readonly r: number;
  /** A single one: it does not matter which replicas answer. */
  readonly results: readonly ReadResult[];
  /** Brackets that do not meet share a lane. */
  readonly lanes: readonly (readonly Bracket[])[];
  /** Sets of replicas that are not drawn. */
  readonly setsLeftOut: number;
}

/** Draws each read as a bracket over the replicas that answer it. The widest reads come first. */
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

/** Clients see no difference between a read that repairs and one that does not. */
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
