import type { Bucket, IncrementResult, ReadResult } from "../../client/client.ts";
import type {
  Addition,
  CollectionOperation,
} from "../../test-bench/checker/collection-operation.ts";
import { textOf, type Call } from "./call-log.ts";
import { errorOf, isRejected, resultOf, timedOf } from "./endings.ts";

/** The calls on one counter. @returns undefined if it may have been reset, which the checkers of counters do not allow */
export function counterOperations(
  calls: readonly Call[],
  bucket: Bucket,
): readonly CollectionOperation[] | undefined {
  const writes = calls.filter((it) => it.kind !== "get" && !isRejected(it));
  const mayExpire = writes.some(
    ({ options }) => (options.ttlSeconds ?? bucket.ttlSeconds) !== null,
  );
  if (mayExpire || writes.some(({ kind }) => kind !== "increment")) return undefined;
  const increments = calls.filter(({ kind }) => kind === "increment");
  // Only the results of a counter that always grows give an order.
  const isGrowing = increments.every((it) => amountOf(it) > 0);
  const additions = [...Map.groupBy(increments, identityOf).values()].map(additionOf);
  return [
    ...additions.map((it) => (isGrowing ? it : { ...it, result: undefined })),
    ...calls.filter(({ kind }) => kind === "get").map(readOf),
  ];
}

function identityOf(call: Call): unknown {
  const writeId =
    call.options.writeId ?? resultOf<IncrementResult>(call)?.writeId ?? errorOf(call)?.data.writeId;
  return writeId === undefined ? call : `${writeId} ${amountOf(call)}`;
}

/** Calls with one write id count once, between the first call and the first acknowledgement. */
function additionOf(calls: readonly Call[]): Addition {
  const attempts = calls.map(attemptOf);
  const acknowledged = attempts
    .filter(({ outcome }) => outcome === "ok")
    .sort((a, b) => (a.end ?? 0) - (b.end ?? 0));
  const [first] = attempts as [Addition];
  return {
    ...(acknowledged[0] ?? attempts.find(({ outcome }) => outcome === "unknown") ?? first),
    call: first.call,
  };
}

function attemptOf(call: Call): Addition {
  const addition = {
    ...timedOf(call),
    kind: "add",
    key: call.name,
    value: amountOf(call),
  } as const;
  const result = resultOf<IncrementResult>(call);
  if (result?.kind !== "limited") return { ...addition, result: result?.value };
  const { outcome } = result;
  return {
    ...addition,
    outcome,
    end: outcome === "unknown" ? undefined : addition.end,
    error: "counter-limit",
  };
}

function amountOf({ options: { by = 1 } }: Call): number {
  // The client rejects any other amount.
  return Number.isSafeInteger(by) ? by : 1;
}

function readOf(call: Call): CollectionOperation {
  const reading = resultOf<ReadResult>(call);
  const value = reading?.kind === "value" ? Number(textOf(reading.value)) : reading && 0;
  return { ...timedOf(call), kind: "read", key: call.name, value };
}
