import type { CollectionOperation } from "../collection-operation.ts";
import type { ConfigHistory } from "../config-history.ts";
import type { History, Operation, ReplicaState } from "../history.ts";
import { splitInstances } from "./write-instances.ts";
import { KeyHistory } from "./key-history.ts";
import { logicalWrites, type WritesOfKey } from "./logical-writes.ts";
import { siblingHistories, type SiblingHistory } from "./sibling-history.ts";

/**
 * A history indexed by key and version, built once for all checkers. `operations` and `writes` are
 * as clients see them; `keys` distinguishes the instances of one write.
 */
export class IndexedHistory implements History {
  readonly operations: readonly Operation[];
  readonly replicas: readonly ReplicaState[];
  readonly identifiesExpired: boolean;
  readonly collections: readonly CollectionOperation[];
  readonly transactions: History["transactions"];
  readonly n: number | undefined;
  readonly documents: ConfigHistory | undefined;
  readonly writes: ReadonlyMap<string, WritesOfKey>;
  readonly keys = new Map<string, KeyHistory>();
  #siblings: readonly SiblingHistory[] | undefined;
  #oneByOne: IndexedHistory | undefined;

  constructor(history: History) {
    this.operations = history.operations;
    this.replicas = history.replicas;
    this.identifiesExpired = history.identifiesExpired === true;
    this.collections = history.collections ?? [];
    this.transactions = history.transactions;
    this.n = history.n;
    this.documents = history.documents;
    this.writes = logicalWrites(history);
    const { operations, replicas } = splitInstances(history, this.writes);
    const expiries = firstExpiries(operations);
    for (const operation of operations) {
      if (this.identifiesExpired || !mayBeExpired(operation, expiries))
        this.#key(operation.key).add(operation);
    }
    for (const { node, records } of replicas) {
      for (const [key, record] of records) this.#key(key).hold(node, record);
    }
  }

  get siblings(): readonly SiblingHistory[] {
    return (this.#siblings ??= siblingHistories(this));
  }

  /** The same history as if every sibling had been read and stored separately. */
  get oneByOne(): IndexedHistory {
    return (this.#oneByOne ??= new IndexedHistory(oneByOne(this)));
  }

  #key(key: string): KeyHistory {
    return this.keys.getOrInsertComputed(key, () => new KeyHistory(key));
  }
}

/** When the first version of each key expires, for the keys where any does. */
function firstExpiries(operations: readonly Operation[]): ReadonlyMap<string, number> {
  const first = new Map<string, number>();
  for (const { key, expiresAt } of operations) {
    if (expiresAt !== undefined) first.set(key, Math.min(expiresAt, first.get(key) ?? Infinity));
  }
  return first;
}

/**
 * Whether a get that found nothing may have found an expired version: the API reports that there is
 * one, but not which. Such a get proves nothing.
 */
function mayBeExpired(
  { key, kind, version, end = Infinity }: Operation,
  expiries: ReadonlyMap<string, number>,
): boolean {
  return kind === "get" && version === undefined && end >= (expiries.get(key) ?? Infinity);
}

/** Indexes a history, unless it is indexed already: a checker takes either. */
export function indexed(history: History): IndexedHistory {
  return history instanceof IndexedHistory ? history : new IndexedHistory(history);
}

/**
 * The same history, with a separate get for every sibling that a get returned, and a separate replica for
 * every sibling that a replica stores. This lets the single-version checkers run on siblings: a client wrote
 * the version, its outcome was reported truthfully, and it expires on time.
 */
function oneByOne({ operations, replicas, collections }: History): History {
  return {
    collections,
    operations: operations.flatMap((operation) => [...getsOf(operation)]),
    replicas: replicas.flatMap((replica) => [...replicasOf(replica)]),
  };
}

function* getsOf(operation: Operation): Generator<Operation> {
  const { kind, causality } = operation;
  if (kind !== "get" || causality === undefined || causality.siblings.length === 0) {
    yield operation;
    return;
  }
  for (const { version, timestamp, expiresAt, expired } of causality.siblings) {
    yield { ...operation, version, timestamp, expiresAt, expired };
  }
}

function* replicasOf({ node, records }: ReplicaState): Generator<ReplicaState> {
  for (const [key, record] of records) {
    for (const it of record.siblings ?? [record]) {
      const { version, timestamp } = it;
      yield { node, records: new Map([[key, { ...record, version, timestamp }]]) };
    }
  }
}
