import type { History, Operation, Present, ReplicaState } from "../history.ts";
import type { LogicalWrite, WritesOfKey } from "./logical-writes.ts";

/**
 * The same history, in which each incarnation of a write, which is (write, stamp), has a version
 * identity of its own. A write that is attempted again while the outcome of its first attempt is unknown
 * may be minted twice. The two are separate versions: each is ordered, read and superseded by itself.
 *
 * An attempt or a get that was told a stamp names that incarnation. If a version was seen under a stamp that
 * no attempt was told, any of the attempts without a stamp may have minted it. It then counts as written
 * since the earliest call of these, with an unknown outcome. This is sound: the acknowledgement of one
 * incarnation is never taken for that of another, and a call is at worst taken to be earlier than it was.
 * Both only weaken what is promised. In the same way an attempt without a stamp may have minted a version
 * that a later attempt found and was told of, so it counts among the attempts at that version as well.
 *
 * A write that was attempted once keeps its identity, and so does a write whose stamp nobody was told.
 */
export function splitIncarnations(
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
    // What the client was told about the key is kept, separately from what became of the write.
    return found === undefined ? [] : [{ ...renamed(operation, split), outcome: "not-applied" }];
  });
  return {
    operations: [...operations, ...attemptsOf(split)],
    replicas: history.replicas.map((replica) => renamedReplica(replica, split)),
  };
}

function isSplit(write: LogicalWrite): boolean {
  if (write.attempts.length < 2 && (assignsOnce(write) || write.timestamps.size < 2)) return false;
  for (const stamp of write.timestamps) if (stamp !== undefined) return true;
  return false;
}

/** Whether each attempt mints one version at most. Where siblings are kept, two replicas may mint the same attempt. */
function assignsOnce({ attempts }: LogicalWrite): boolean {
  return attempts.every(({ causality }) => causality === undefined);
}

function* attemptsOf(split: ReadonlyMap<string, WritesOfKey>): Generator<Operation> {
  for (const writes of split.values()) {
    for (const [version, write] of writes) {
      for (const stamp of write.timestamps) {
        for (const attempt of sequencersOf(write, stamp)) {
          const named = { ...renamed(attempt, split), version: nameOf(version, stamp) };
          yield attempt.found === undefined ? named : { ...named, found: undefined };
        }
      }
    }
  }
}

/** The attempts that may have minted an incarnation. */
function sequencersOf(write: LogicalWrite, stamp: number | undefined): readonly Operation[] {
  const claims = write.stampedBy(stamp);
  const others = assignsOnce(write) ? write.unstamped : write.effective;
  if (claims.length > 0) {
    const call = Math.min(...claims.map((it) => it.call));
    return [...claims, ...others.filter((it) => it.call < call).map(inDoubt)];
  }
  if (others.length > 0) return others.map(inDoubt);
  // No attempt can have minted it. That it exists at all is reported by other checkers.
  const refused = write.attempts.filter(({ outcome }) => outcome === "not-applied");
  return refused.length > 0 ? refused : write.effective.map(inDoubt);
}

function inDoubt(attempt: Operation): Operation {
  return { ...attempt, stamp: undefined, expiresAt: undefined, end: undefined, outcome: "unknown" };
}

/**
 * Renames the versions that an operation read, asked for or found. The version that it writes is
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
  const { version, stamp } = present;
  if (version === undefined || !ofKey.has(version)) return present;
  return { ...present, version: nameOf(version, stamp) };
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
        return [key, { ...record, version: nameOf(record.version, record.stamp) }];
      }),
    ),
  };
}

function nameOf(version: string, stamp: number | undefined): string {
  return `${version}@${stamp ?? "?"}`;
}
