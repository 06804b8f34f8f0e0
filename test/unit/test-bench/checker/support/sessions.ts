import type { History, Operation } from "../../../../../src/test-bench/checker/history.ts";
import { isBefore } from "./brute-force.ts";

/**
 * Assigns the operations to as few sequential processes as possible. A process stops after an operation that got
 * no response.
 */
export function inSessions(history: History): History {
  const last: Operation[] = [];
  const operations = history.operations
    .toSorted((a, b) => a.call - b.call)
    .map((operation) => {
      const free = last.findIndex(({ end }) => end !== undefined && end < operation.call);
      const client = free === -1 ? last.length : free;
      last[client] = operation;
      return { ...operation, client };
    });
  return { ...history, operations };
}

/** Input to the naive definitions, which ignore timestamps and assume one attempt per version. */
export interface Session {
  readonly gets: readonly Operation[];
  /** Writes that may have had an effect. */
  readonly writes: readonly Operation[];
}

function ofKey({ operations }: History): Session {
  return {
    gets: operations.filter((it) => it.kind === "get" && it.outcome === "ok"),
    writes: operations.filter((it) => it.kind !== "get" && it.outcome !== "not-applied"),
  };
}

/** Whether a get returned a version older than an acknowledged write of its own process. */
export function missesOwnWrite(history: History): boolean {
  const { gets, writes } = ofKey(history);
  return gets.some((get) =>
    writes.some(
      (own) =>
        own.client === get.client &&
        isBefore(own, get) &&
        (get.version === undefined ||
          writes.some((it) => it.version === get.version && isBefore(it, own))),
    ),
  );
}

/** Whether a get returned a process's write, and a later get returned that process's earlier write. */
export function reordersWrites(history: History): boolean {
  const { gets, writes } = ofKey(history);
  return writes.some((first) =>
    writes.some(
      (second) =>
        first.client === second.client &&
        isBefore(first, second) &&
        isReadBackwards(gets, [first.version, second.version]),
    ),
  );
}

/** Whether a get returned a process's write, and a later get returned what that process had read before writing. */
export function violatesWritesFollowReads(history: History): boolean {
  const { gets, writes } = ofKey(history);
  return gets.some((read) =>
    writes.some(
      (write) =>
        read.client === write.client &&
        isBefore(read, write) &&
        !writes.some((it) => it.version === read.version && isBefore(read, it)) &&
        isReadBackwards(gets, [read.version, write.version]),
    ),
  );
}

function isReadBackwards(
  gets: readonly Operation[],
  [older, newer]: readonly [string | undefined, string | undefined],
): boolean {
  return gets.some(
    (one) =>
      one.version === newer &&
      gets.some((other) => other.version === older && isBefore(one, other)),
  );
}
