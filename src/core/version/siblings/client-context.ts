import { NOTHING_SEEN, type CausalContext } from "../../causal/causal-context.ts";
import { newestOf, type ActorEntry, type SiblingsRecord } from "./siblings-record.ts";

/** Limit on the actors without a version that a client's context lists. */
export const SUPERSEDED_ACTORS_MAX = 32;

/**
 * The causal context for a client that has read the record: every actor that has a version, and the most recently
 * superseded of the others. It fits into a header however long pruning is held up.
 *
 * Omitting an entry can never discard a version. Nor does it lose the entry, which stays in the record. It only
 * matters to a sequencer that has missed all those actors' writes, and that one is repaired before it writes if
 * R + W > N (`SettledVersions`).
 */
export function clientContext(record: SiblingsRecord | undefined): CausalContext {
  if (record === undefined) return NOTHING_SEEN;
  const { entries } = record;
  if (entries.length <= SUPERSEDED_ACTORS_MAX) return record.context;
  const current = entries.filter(({ siblings }) => siblings.length > 0);
  const superseded = entries
    .filter(({ siblings }) => siblings.length === 0)
    .toSorted(newestFirst)
    .slice(0, SUPERSEDED_ACTORS_MAX);
  return new Map([...current, ...superseded].map((entry) => [entry.actor, newestOf(entry)]));
}

function newestFirst(a: ActorEntry, b: ActorEntry): number {
  return (b.supersededAt ?? 0) - (a.supersededAt ?? 0) || b.discarded - a.discarded;
}
