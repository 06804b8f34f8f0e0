import {
  COLLECTION_CHECKERS,
  LWW_CHECKERS,
  SIBLINGS_CHECKERS,
  STRONG_CHECKERS,
} from "./check-all.ts";
import { convergence } from "./guarantees/convergence.ts";
import { durability } from "./guarantees/durability.ts";
import type { Checker, History } from "./history.ts";

/** These judge what the replicas held in the end. Without a dump of the replicas they can prove nothing. */
const OF_REPLICAS: ReadonlySet<Checker> = new Set([durability, convergence]);

/** The checkers of the promises that apply to this history, chosen by the kinds of its operations. */
export function checkersFor(history: History): readonly Checker[] {
  const checkers = allFor(history);
  if (history.replicas.length > 0) return checkers;
  return checkers.filter((checker) => !OF_REPLICAS.has(checker));
}

function allFor({ operations, collections = [] }: History): readonly Checker[] {
  const ofCollections = collections.length === 0 ? [] : COLLECTION_CHECKERS;
  // Clients of sets and counters report what their writes came to, and not the single writes.
  if (operations.length === 0) return [...ofCollections, convergence];
  return [...ofRegisters(operations), ...ofCollections];
}

/** A conditional write also shows that the bucket is strong, because no other takes one. */
function ofRegisters(operations: History["operations"]): readonly Checker[] {
  if (operations.some(({ causality }) => causality !== undefined)) return SIBLINGS_CHECKERS;
  const isStrong = operations.some(
    ({ condition, mode }) => mode === "strong" || condition !== undefined,
  );
  return isStrong ? STRONG_CHECKERS : LWW_CHECKERS;
}
