import type { Addition, CollectionOperation, CollectionRead } from "../collection-operation.ts";

export interface CompletedRead<T> {
  readonly operation: CollectionRead;
  readonly value: T;
}

export interface CollectionHistory<A, T> {
  readonly key: string;
  readonly additions: readonly (Addition & { readonly value: A })[];
  /** In the order of their calls. */
  readonly reads: readonly CompletedRead<T>[];
}

type Sets = readonly CollectionHistory<string, readonly string[]>[];
type Counters = readonly CollectionHistory<number, number>[];

export function setsOf(operations: readonly CollectionOperation[]): Sets {
  return collections(
    operations,
    (it) => typeof it === "string",
    (it) => typeof it === "object",
  );
}

export function countersOf(operations: readonly CollectionOperation[]): Counters {
  return collections(operations, isNumber, isNumber);
}

function isNumber(it: unknown): it is number {
  return typeof it === "number";
}

function collections<A extends Addition["value"], T extends CollectionRead["value"]>(
  operations: readonly CollectionOperation[],
  isAddedValue: (value: Addition["value"]) => value is A,
  isReadValue: (value: CollectionRead["value"]) => value is T,
): readonly CollectionHistory<A, T>[] {
  const byKey = new Map<
    string,
    { key: string; additions: (Addition & { value: A })[]; reads: CompletedRead<T>[] }
  >();
  for (const operation of operations.toSorted((a, b) => a.call - b.call)) {
    const { key } = operation;
    const history = byKey.get(key) ?? { key, additions: [], reads: [] };
    // A failed addition may still take effect, so it is kept. A failed read observed nothing.
    if (operation.kind === "add") {
      if (!isAddedValue(operation.value)) continue;
      history.additions.push({ ...operation, value: operation.value });
    } else if (operation.kind === "read") {
      if (operation.outcome !== "ok" || !isReadValue(operation.value)) continue;
      history.reads.push({ operation, value: operation.value });
    }
    byKey.set(key, history);
  }
  return [...byKey.values()];
}

/**
 * Whether a read's quorum must overlap that of an earlier operation. When that operation has ended, W replicas store
 * an addition, and after read repair R replicas store what a read returned.
 *
 * @returns undefined if the history lacks the quorum sizes of either operation
 */
export function quorumsOverlap(
  read: CollectionOperation,
  earlier: CollectionOperation,
): boolean | undefined {
  if (read.sizes === undefined || earlier.sizes === undefined) return undefined;
  const stored = earlier.kind === "add" ? earlier.sizes.w : earlier.sizes.r;
  return read.sizes.r + stored > read.sizes.n;
}
