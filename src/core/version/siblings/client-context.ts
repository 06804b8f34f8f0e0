import {
  NOTHING_SEEN,
  newestOf,
  type CausalContext,
  type ActorEntry,
} from "../../causal/vector-clock.ts";
import type { SiblingsRecord } from "./siblings-record.ts";
import { isSubActor } from "./sub-actors.ts";

/** Limit on the actors without a version that a client's context lists. */
export const SUPERSEDED_ACTORS_MAX = 32;

/**
 * The causal context that a read of a `siblings` record returns. It lists every actor that has a version, but only the
 * 32 most recently superseded of the others. Each crash of a node adds an actor, and the context must fit into a header
 * even while garbage collection cannot prune them. Sub-actors are always listed, because `actorFor` limits them.
 *
 * Omitting an actor is safe: a smaller context discards less, never more, and the record keeps the actor's entry. The
 * omission matters only if the replica that applies this client's next write has missed all those actors' writes. With
 * R + W > N, that replica is repaired before it writes (`SettledVersions`).
 */
export function clientContext(record: SiblingsRecord | undefined): CausalContext {
  if (record === undefined) return NOTHING_SEEN;
  const { entries } = record;
  if (entries.length <= SUPERSEDED_ACTORS_MAX) return record.context;
  const current = entries.filter(isAlwaysListed);
  const superseded = entries
    .filter((entry) => !isAlwaysListed(entry))
    .toSorted(newestFirst)
    .slice(0, SUPERSEDED_ACTORS_MAX);
  return new Map([...current, ...superseded].map((entry) => [entry.actor, newestOf(entry)]));
}

function isAlwaysListed({ actor, siblings }: ActorEntry): boolean {
  return siblings.length > 0 || isSubActor(actor);
}

function newestFirst(a: ActorEntry, b: ActorEntry): number {
  return (b.supersededAt ?? 0) - (a.supersededAt ?? 0) || b.discarded - a.discarded;
}
