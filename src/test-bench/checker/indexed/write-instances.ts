import type { History, Operation, Present, ReplicaState } from "../history.ts";
import type { LogicalWrite, WritesOfKey } from "./logical-writes.ts";

/**
 * The same history, in which each instance of a write, a pair (write, timestamp), has its own version
 * identity. A write that is retried while the outcome of its first attempt is unknown may get two timestamps.
 * The two are separate versions: each is ordered, read and superseded independently.
 *
 * An attempt or a get that returned a timestamp identifies that instance. If a version was seen with a timestamp
 * that no attempt returned, any attempt without a timestamp may have created it. It then counts as written from the
 * earliest call of those attempts, with an unknown outcome. This is sound: the acknowledgement of one instance is
 * never attributed to another, and at worst a call is assumed to be earlier than it was. Both only weaken the
 * guarantee that is checked. Likewise, an attempt without a timestamp may have created a version that a later attempt
 * found and returned, so it also counts among the attempts at that version.
 *
 * A write keeps its identity if it was attempted once, if its timestamp is never known, or if its bucket is `strong`,
 * where it takes effect only once. `no-late-effect` limits how late an instance may appear.
 */
export function splitInstances(
  history: History,
  writes: ReadonlyMap<string, WritesOfKey>,
): History {
  const split = new Map<string, WritesOfKey>();
  for (const [key, ofKey] of writes) {
    const several = new Map([...ofKey].filter(([, write]) => isSplit(write)));
    if (several.size > 0) split.set(key, several);
  }
  if (split.size === 0) return history;
  const operations = history.operations.flatMap((operation): readonly Operation[] => {
    const { key, kind, version, found } = operation;
    if (kind === "get" || split.get(key)?.has(version ?? "") !== true) {
      return [renamed(operation, split)];
    }
    // The version that a conditional write found is kept, separately from the outcome of the write.
    return found === undefined ? [] : [{ ...renamed(operation, split), outcome: "not-applied" }];
  });
  return {
    operations: [...operations, ...attemptsOf(split)],
    replicas: history.replicas.map((replica) => renamedReplica(replica, split)),
  };
}

function isSplit(write: LogicalWrite): boolean {
  if (write.isStrong || write.attempts.length < 2) return false;
  for (const timestamp of write.timestamps) if (timestamp !== undefined) return true;
  return false;
}

function* attemptsOf(split: ReadonlyMap<string, WritesOfKey>): Generator<Operation> {
  for (const writes of split.values()) {
    for (const [version, write] of writes) {
      for (const timestamp of write.timestamps) {
        for (const attempt of creatorsOf(write, timestamp)) {
          const named = { ...renamed(attempt, split), version: nameOf(version, timestamp) };
          yield attempt.found === undefined ? named : { ...named, found: undefined };
        }
      }
    }
  }
}

/** The attempts that may have created an instance. */
function creatorsOf(write: LogicalWrite, timestamp: number | undefined): readonly Operation[] {
  const claims = write.timestampedBy(timestamp);
  const others = write.withoutTimestamp;
  if (claims.length > 0) {
    const call = Math.min(...claims.map((it) => it.call));
    return [...claims, ...others.filter((it) => it.call < call).map(inDoubt)];
  }
  if (others.length > 0) return others.map(inDoubt);
  // No attempt can have created it. Other checkers report that as a violation.
  const refused = write.attempts.filter(({ outcome }) => outcome === "not-applied");
  return refused.length > 0 ? refused : write.effective.map(inDoubt);
}

function inDoubt(attempt: Operation): Operation {
  const cleared = { timestamp: undefined, expiresAt: undefined, end: undefined };
  return { ...attempt, ...cleared, outcome: "unknown" };
}

/**
 * Renames the versions that an operation read, required or found. The version that it writes is
 * renamed in `attemptsOf`.
 */
function renamed(operation: Operation, split: ReadonlyMap<string, WritesOfKey>): Operation {
  const { key, kind, outcome, condition, found } = operation;
  const ofKey = split.get(key);
  if (ofKey === undefined) return operation;
  if (kind === "get") return outcome === "ok" ? renamedPresent(operation, ofKey) : operation;
  if (condition === undefined) return operation;
  return {
    ...operation,
    condition: renamedPresent(condition, ofKey),
    ...(found !== undefined && { found: renamedPresent(found, ofKey) }),
  };
}

function renamedPresent<T extends Present>(present: T, ofKey: WritesOfKey): T {
  const { version, timestamp } = present;
  if (version === undefined || !ofKey.has(version)) return present;
  return { ...present, version: nameOf(version, timestamp) };
}

function renamedReplica(
  { node, records }: ReplicaState,
  split: ReadonlyMap<string, WritesOfKey>,
): ReplicaState {
  return {
    node,
    records: new Map(
      Array.from(records, ([key, record]) => {
        if (split.get(key)?.has(record.version) !== true) return [key, record];
        return [key, { ...record, version: nameOf(record.version, record.timestamp) }];
      }),
    ),
  };
}

function nameOf(version: string, timestamp: number | undefined): string {
  return `${version}@${timestamp ?? "?"}`;
}
