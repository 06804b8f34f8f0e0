import type { ClusterStatus } from "../client/calls/cluster-status.ts";

type Place = Pick<ClusterStatus["members"][number], "id" | "weight" | "zone">;

/** A member that stays and gets another place. */
export interface Adjusted extends Place {
  /** undefined: the answer does not tell. */
  readonly before: Place | undefined;
}

/** What a change of the cluster is to achieve, as answers tell it. */
interface WantedWords {
  readonly join: readonly string[];
  readonly leave: readonly string[];
  readonly dead: readonly string[];
  readonly adjust: readonly Adjusted[];
  /** Buckets, each with its next N. */
  readonly sizes: readonly (readonly [name: string, n: number])[];
}

/** The most changes of one kind that a sentence names. */
const NAMED_MAX = 8;

/** For people, without a full stop. */
export function requestedText({ adjust, dead, join, leave, sizes }: WantedWords): string {
  return [
    ...named(join, (id) => `${id} joins`),
    ...named(leave, (id) => `${id} leaves`),
    ...named(dead, (id) => `${id} is removed as dead`),
    ...named(adjust, placeText),
    ...named(sizes, ([name, n]) => `bucket '${name}' gets N=${n}`),
  ].join(", ");
}

function placeText({ before, id, weight = 1, zone }: Adjusted): string {
  const news = [
    ...(before?.zone === zone ? [] : [zone === null ? "no zone" : `zone ${zone}`]),
    ...((before?.weight ?? 1) === weight ? [] : [`weight ${weight}`]),
  ];
  return `${id} gets ${news.join(" and ")}`;
}

/** Each member with what is said of its place before. */
export function adjustedOf(after: readonly Place[], before: readonly Place[]): readonly Adjusted[] {
  return after.map(({ id, weight, zone }) => {
    const known = before.find((member) => member.id === id);
    return { id, zone, ...(weight !== undefined && { weight }), before: known };
  });
}

function named<T>(items: readonly T[], text: (item: T) => string): readonly string[] {
  const others = items.length - NAMED_MAX;
  const texts = items.slice(0, NAMED_MAX).map(text);
  return others > 0 ? [...texts, `and ${others} more`] : texts;
}
