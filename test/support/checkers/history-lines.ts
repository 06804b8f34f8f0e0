import {
  allOperations,
  type History,
  type ReplicaState,
} from "../../../src/test-bench/checker/history.ts";
import {
  lineFields,
  operationLine,
  siblingFields,
} from "../../../src/test-bench/checker/lines/operation-line.ts";

export function* historyLines(history: History): Generator<string> {
  for (const operation of allOperations(history)) yield operationLine(operation);
  for (const replica of history.replicas) yield* replicaLines(replica);
}

export function* replicaLines({ node, records }: ReplicaState): Generator<string> {
  yield JSON.stringify({ type: "replica", node });
  for (const [key, record] of records) {
    const siblings = record.siblings?.map(siblingFields);
    yield JSON.stringify({ type: "record", node, key, ...lineFields(record), siblings });
  }
}
