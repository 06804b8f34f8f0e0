import type { CollectionOperation, CollectionSizes } from "../collection-operation.ts";
import type { History, Operation } from "../history.ts";

/**
 * The same history as if every request had used majority quorums and `sync` durability. The checkers
 * hold each request only to the guarantees of its own settings. So a violation that appears here, but not in the
 * original history, is an anomaly that the clients' weaker settings allow.
 */
export function asIfStrict(history: History): History {
  return {
    operations: history.operations.map(strict),
    replicas: history.replicas,
    collections: history.collections?.map(strictCollection),
    transactions: history.transactions,
  };
}

/** Whether `asIfStrict` would change the settings of any request. */
export function hasWeakSettings({ operations, collections = [] }: History): boolean {
  const isWeak = ({ n, r, w }: CollectionSizes): boolean => Math.min(r, w) <= n / 2;
  return (
    operations.some((it) => isWeak(it) || it.durability === "async") ||
    collections.some(({ sizes }) => sizes !== undefined && isWeak(sizes))
  );
}

function strict(operation: Operation): Operation {
  return { ...operation, ...strictSizes(operation), durability: "sync" };
}

function strictCollection(operation: CollectionOperation): CollectionOperation {
  const { sizes } = operation;
  return sizes === undefined ? operation : { ...operation, sizes: strictSizes(sizes) };
}

function strictSizes({ n, r, w }: CollectionSizes): CollectionSizes {
  const majority = Math.floor(n / 2) + 1;
  return { n, r: Math.max(r, majority), w: Math.max(w, majority) };
}
