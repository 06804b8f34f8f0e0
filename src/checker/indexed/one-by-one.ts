import type { History, Operation, ReplicaState } from "../history.ts";

/**
 * The same history, with a separate get for every sibling that a get returned, and a separate replica for
 * every sibling that a replica stores. This lets the single-version checkers run on siblings: a client wrote
 * the version, its outcome was reported truthfully, and it expires on time.
 */
export function oneByOne({ operations, replicas, collections }: History): History {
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
