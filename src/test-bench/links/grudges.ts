import { shuffled } from "../../simulation/adapters/shuffled.ts";
import type { SeededRng } from "../../simulation/adapters/seeded-rng.ts";
import type { Link } from "./links.ts";

/** Which links a fault cuts, and how reports describe it. */
export interface Grudge {
  readonly what: string;
  readonly links: readonly Link[];
}

type Ids = readonly string[];

/** The network partition shapes that Jepsen's nemeses use. */
export const GRUDGES = {
  /** One node is isolated. */
  one(ids: Ids, rng: SeededRng): Grudge {
    const [alone = "", ...others] = shuffled(ids, rng);
    return { what: `one: ${alone} | ${names(others)}`, links: between([alone], others) };
  },
  /** A minority and a majority. */
  halves(ids: Ids, rng: SeededRng): Grudge {
    const mixed = shuffled(ids, rng);
    const [some, others] = [mixed.slice(0, ids.length >> 1), mixed.slice(ids.length >> 1)];
    return { what: `halves: ${names(some)} | ${names(others)}`, links: between(some, others) };
  },
  /** Each node sees a majority, no two of them the same one. */
  "majorities-ring"(ids: Ids, rng: SeededRng): Grudge {
    const ring = shuffled(ids, rng);
    const reach = Math.ceil((ids.length >> 1) / 2);
    const isNear = (i: number, j: number): boolean => {
      const distance = Math.abs(i - j);
      // A closed ring of three would cut nothing, so its ends stay apart.
      if (ring.length <= 3) return distance < ring.length - 1;
      return Math.min(distance, ring.length - distance) <= reach;
    };
    const links = ring.flatMap((from, i) =>
      ring.flatMap((to, j) => (i === j || isNear(i, j) ? [] : [{ from, to }])),
    );
    return { what: `majorities-ring: ${ring.join(" – ")}`, links };
  },
  /** Two halves, and one node that sees both. */
  bridge(ids: Ids, rng: SeededRng): Grudge {
    const [middle = "", ...others] = shuffled(ids, rng);
    const half = others.length >> 1;
    const [some, rest] = [others.slice(0, half), others.slice(half)];
    const what = `bridge: ${names(some)} | ${middle} | ${names(rest)}`;
    return { what, links: between(some, rest) };
  },
  /** One node can send but not receive, or the reverse. */
  "one-way"(ids: Ids, rng: SeededRng): Grudge {
    const [alone = "", ...others] = shuffled(ids, rng);
    const isDeaf = rng.fraction() < 0.5;
    const links = others.map((other) =>
      isDeaf ? { from: other, to: alone } : { from: alone, to: other },
    );
    return { what: `one-way: ${alone} is ${isDeaf ? "deaf" : "mute"}`, links };
  },
} as const;

export type GrudgeName = keyof typeof GRUDGES;
export const GRUDGE_NAMES = Object.keys(GRUDGES) as readonly GrudgeName[];

/** Both directions of every link between the two groups. */
export function between(ones: Ids, others: Ids): readonly Link[] {
  return ones.flatMap((a) =>
    others.flatMap((b) => [
      { from: a, to: b },
      { from: b, to: a },
    ]),
  );
}

function names(ids: Ids): string {
  return ids.join(" ");
}
