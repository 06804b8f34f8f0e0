import { KvError } from "../../core/errors.ts";
import type { Operation } from "../../test-bench/checker/history.ts";
import type { Call } from "./call-log.ts";

/** The fields that all operations of a history have. */
export type Timed = Pick<Operation, "client" | "call" | "end" | "outcome" | "error">;

export function timedOf(call: Call): Timed {
  const { process: client, ending } = call;
  const begun = { client, call: call.call };
  if (ending?.status === "fulfilled") return { ...begun, end: ending.at, outcome: "ok" };
  const error = errorOf(call)?.code ?? (Object(ending?.reason) as Partial<Error>).name ?? "pending";
  return isRejected(call)
    ? { ...begun, end: ending?.at, outcome: "not-applied", error }
    : { ...begun, end: undefined, outcome: "unknown", error };
}

/** Whether the call certainly had no effect. A TypeError means bad arguments, unless it is the reason of an abort. */
export function isRejected(call: Call): boolean {
  const { ending, options } = call;
  if (
    ending?.status !== "rejected" ||
    (options.signal?.aborted === true && ending.reason === options.signal.reason)
  )
    return false;
  return (
    errorOf(call)?.outcome === "not-applied" ||
    (Object(ending.reason) as Partial<Error>).name === "TypeError"
  );
}

export function errorOf({ ending }: Call): KvError | undefined {
  return ending?.status === "rejected" && ending.reason instanceof KvError
    ? ending.reason
    : undefined;
}

export function resultOf<T>({ ending }: Call): T | undefined {
  return ending?.status === "fulfilled" ? (ending.value as T) : undefined;
}
