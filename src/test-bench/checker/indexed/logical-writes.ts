import type { History, Operation, Present } from "../history.ts";

/**
 * What a client regards as one write: all its attempts, which share an identity, and the timestamps
 * with which its versions were seen. Each attempt that took effect was assigned at most one timestamp, so
 * outside `strong` buckets a write that was attempted twice may have become two versions.
 */
export class LogicalWrite {
  readonly id: string;
  readonly attempts: Operation[] = [];
  /** The attempts that may have taken effect. */
  readonly effective: Operation[] = [];
  /**
   * The timestamps seen in gets, conditions and replicas; undefined stands for a version seen without its timestamp.
   */
  readonly sighted = new Set<number | undefined>();

  constructor(id: string) {
    this.id = id;
  }

  get isStrong(): boolean {
    return this.attempts[0]?.mode === "strong";
  }

  /** Effective attempts that returned no timestamp. Each may have been assigned one that is seen later. */
  get withoutTimestamp(): readonly Operation[] {
    return this.effective.filter(({ timestamp }) => timestamp === undefined);
  }

  /** Effective attempts that returned this timestamp, either newly assigned or found by deduplication. */
  timestampedBy(timestamp: number | undefined): readonly Operation[] {
    return timestamp === undefined ? [] : this.effective.filter((it) => it.timestamp === timestamp);
  }

  /** All known timestamps of the write, in no particular order. */
  get timestamps(): ReadonlySet<number | undefined> {
    const timestamps = new Set(this.sighted);
    for (const { timestamp } of this.effective)
      if (timestamp !== undefined) timestamps.add(timestamp);
    return timestamps;
  }

  /** Timestamps that were seen although no effective attempt returned them. */
  get unclaimed(): readonly number[] {
    return [...this.sighted].filter(
      (timestamp): timestamp is number =>
        timestamp !== undefined && this.timestampedBy(timestamp).length === 0,
    );
  }
}

/** The writes of one key, by identity. */
export type WritesOfKey = ReadonlyMap<string, LogicalWrite>;

export function logicalWrites({ operations, replicas }: History): ReadonlyMap<string, WritesOfKey> {
  const byKey = new Map<string, Map<string, LogicalWrite>>();
  for (const operation of operations) {
    const { key, kind, version, outcome } = operation;
    if (kind === "get" || version === undefined) continue;
    const write = writeOf(byKey, key, version);
    write.attempts.push(operation);
    if (outcome !== "not-applied") write.effective.push(operation);
  }
  const sight = (key: string, { version, timestamp }: Present): void => {
    if (version !== undefined) byKey.get(key)?.get(version)?.sighted.add(timestamp);
  };
  for (const operation of operations) {
    const { key, kind, outcome, condition, found } = operation;
    if (kind === "get" && outcome === "ok") sight(key, operation);
    if (condition !== undefined) sight(key, condition);
    if (found !== undefined) sight(key, found);
  }
  for (const { records } of replicas) {
    for (const [key, { version, timestamp }] of records) {
      byKey.get(key)?.get(version)?.sighted.add(timestamp);
    }
  }
  return byKey;
}

function writeOf(
  byKey: Map<string, Map<string, LogicalWrite>>,
  key: string,
  version: string,
): LogicalWrite {
  const writes = byKey.getOrInsertComputed(key, () => new Map());
  return writes.getOrInsertComputed(version, () => new LogicalWrite(version));
}
