import { KvError } from "../../../../src/client/client.ts";
import { LOCK, LOG, type CallRecord, type Program } from "./program.ts";

/** Yields a description of each violation in a finished program's history. */
export type Checker = (program: Program) => Iterable<string>;

/** The admission queue looks for timed-out calls at most this often. */
const SWEEP_MS = 10;

const isPlainWrite = ({ kind }: CallRecord) => ["put", "stream", "delete"].includes(kind);
const isWrite = (call: CallRecord) => isPlainWrite(call) || call.kind === "update";
const isOrdinary = (call: CallRecord) => isWrite(call) || call.kind === "get";
const isDueToClose = (error: unknown) => /client (is|was) closed/.test(String(error));

export function* closeWaitsForOperations(program: Program): Iterable<string> {
  for (const { id, endedAt } of program.calls) if (endedAt === undefined) yield `${id} never ended`;
  for (const { id, endedAt = 0, error } of program.calls.filter(isOrdinary)) {
    if (endedAt > program.closedAt) yield `close() resolved before ${id} ended`;
    if (isDueToClose(error)) yield `close() cut off ${id}`;
  }
  if (!isDueToClose(program.lateError)) yield "close() did not end by rejecting calls";
  if (program.network.openConnections > 0) yield "close() left a connection open";
}

export function* outcomesMatchStore({ calls, store }: Program): Iterable<string> {
  for (const { id, kind, key, error } of calls.filter(isWrite)) {
    const applied =
      kind === "update"
        ? (store.live(LOG)?.value ?? "").split(" ")
        : store.versionsOf(key).map(({ writeId }) => writeId);
    const times = applied.filter((each) => each === id).length;
    const min = error === undefined ? 1 : 0;
    const max = error instanceof KvError && error.outcome === "not-applied" ? 0 : 1;
    if (times < min || times > max) yield `${id} was applied ${times} times, not ${min} to ${max}`;
  }
}

export function* timeoutsAndAbortsAreHonoured({ calls, network }: Program): Iterable<string> {
  for (const { id, endedAt = 0, abortedAt = Infinity, timeoutMs } of calls.filter(isOrdinary)) {
    const sentAt = network.sentAt.get(id) ?? endedAt;
    if (endedAt > abortedAt) yield `${id} ended ${endedAt - abortedAt} ms after its abort`;
    if (network.sentAt.has(id) && sentAt > abortedAt) yield `${id} was sent after its abort`;
    if (endedAt - sentAt > timeoutMs + SWEEP_MS)
      yield `${id} took ${endedAt - sentAt} ms with a timeout of ${timeoutMs} ms`;
  }
}

export function* tenuresAreExclusive({ tenures }: Program): Iterable<string> {
  for (const [at, { to = Infinity }] of tenures.entries()) {
    const overlapMs = to - (tenures[at + 1]?.from ?? Infinity);
    if (overlapMs > 0) yield `two holders had the lock for ${overlapMs} ms`;
  }
}

/** Holds only on a network without faults. */
export function* nothingFails({ calls, tenures, store, closingAt }: Program): Iterable<string> {
  for (const call of calls) {
    const { id, kind, error, abortedAt, endedAt = 0 } = call;
    const mayFail =
      abortedAt !== undefined || kind === "waiter" || (!isOrdinary(call) && endedAt >= closingAt);
    if (error instanceof Error && !mayFail) yield `${id} failed: ${error.message}`;
  }
  for (const { error } of tenures) {
    if (error instanceof Error) yield `a holder's last write failed: ${error.message}`;
  }
  if (store.versionsOf(LOCK).at(-1)?.value !== undefined) yield "the lock was not released";
}

/** With faults, a write that failed or was aborted may have an unknown outcome, and so take effect late. */
export function callOrderIsPreserved({ hasFaults }: { readonly hasFaults: boolean }): Checker {
  return function* ({ calls, store }) {
    const latest = new Map<string, { readonly id: string; readonly position: number }>();
    for (const call of calls) {
      const { id, key, kind, error, result } = call;
      const isRead = kind === "get";
      if (error !== undefined && (hasFaults || isRead)) continue;
      const at = store
        .versionsOf(key)
        .findIndex(({ writeId }) => writeId === (isRead ? result : id));
      if (!isRead && at === -1) continue;
      // A read lies between the version that it returned and the next.
      const position = isRead ? at + 0.5 : at;
      // Consecutive reads are concurrent, so a read is compared only with writes.
      const earlier = latest.get(`${key} ${isRead ? "write" : "call"}`);
      if (earlier !== undefined && position < earlier.position)
        yield `${id} overtook ${earlier.id}`;
      // A stream takes its place when it has ended, so later calls may come before it.
      if (kind === "stream") continue;
      for (const name of isRead ? [`${key} call`] : [`${key} call`, `${key} write`]) {
        if (position > (latest.get(name)?.position ?? -1)) latest.set(name, { id, position });
      }
    }
  };
}
