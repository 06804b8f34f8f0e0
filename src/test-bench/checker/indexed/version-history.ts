import type { Operation, Present, ReplicaRecord } from "../history.ts";
import { emptyZone, widen, type Zone } from "./zones.ts";

/**
 * The history of one version of one key. An `id` of undefined stands for the initial state, "never
 * written", which counts as written on every replica before everything else.
 */
export class VersionHistory {
  readonly id: string | undefined;
  readonly attempts: Operation[] = [];
  /** The gets that returned it. */
  readonly reads: Operation[] = [];
  /** Earliest call of any attempt. */
  attemptedAt = Infinity;
  /** The first-called attempt among those that may have taken effect, and its call time. */
  written: Operation | undefined;
  call = -Infinity;
  /** How many such attempts there are. */
  effective = 0;
  /** End of the earliest acknowledgement. */
  ackedAt = Infinity;
  ackedBy: Operation | undefined;
  /** W of that acknowledgement: at least this many replicas hold the version or something newer. */
  w = 0;
  /** The greatest {@link queriesFrom} of its attempts, because any of them may have created it. */
  queriesFrom = 0;
  /** No attempt used `async` durability. A version that a power loss can lose is not guaranteed to be seen again. */
  sync = true;
  timestamp: number | undefined;
  timestampedBy: Operation | undefined;
  #seen: Zone | undefined;

  constructor(id: string | undefined) {
    this.id = id;
    if (id !== undefined) return;
    this.ackedAt = -Infinity;
    this.w = Infinity;
    this.timestamp = -Infinity;
  }

  attempt(operation: Operation): void {
    const { call, end, outcome, w } = operation;
    this.attempts.push(operation);
    if (call < this.attemptedAt) this.attemptedAt = call;
    if (outcome === "not-applied") return;
    if (this.written === undefined || call < this.call) {
      this.written = operation;
      this.call = call;
    }
    this.effective += 1;
    this.queriesFrom = Math.max(this.queriesFrom, queriesFrom(operation));
    if (operation.durability === "async") this.sync = false;
    if (outcome === "ok" && (end ?? Infinity) < this.ackedAt) {
      this.ackedAt = end ?? Infinity;
      this.ackedBy = operation;
      this.w = w;
    }
    this.#reportTimestamp(operation);
  }

  /**
   * When this very version is known to have been acknowledged. If two versions share its identity,
   * either may have been the acknowledged one, so this is Infinity.
   */
  get surelyAckedAt(): number {
    return isAmbiguous(this) ? Infinity : this.ackedAt;
  }

  /** The attempt that is shown as evidence: the first one. */
  get attempted(): Operation | undefined {
    return this.written ?? this.attempts[0];
  }

  /** When majority gets, whose quorums overlap, saw the version: their first end and their last call. */
  get seen(): Zone {
    if (this.#seen === undefined) {
      this.#seen = emptyZone(this.id);
      for (const read of this.reads) if (isMajority(read)) widen(this.#seen, read);
    }
    return this.#seen;
  }

  read(operation: Operation): void {
    this.#seen = undefined;
    this.reads.push(operation);
    this.#reportTimestamp(operation);
  }

  hold(record: ReplicaRecord): void {
    this.timestamp ??= record.timestamp;
  }

  /** Records the timestamp that a condition, or the response to one, gave for this version. */
  named({ timestamp }: Present): void {
    this.timestamp ??= timestamp;
  }

  #reportTimestamp(operation: Operation): void {
    if (this.timestamp !== undefined || operation.timestamp === undefined) return;
    this.timestamp = operation.timestamp;
    this.timestampedBy = operation;
  }
}

/** Whether this may be two versions: several attempts share the identity, and no timestamp is known. */
export function isAmbiguous({ effective, timestamp, written }: VersionHistory): boolean {
  return effective > 1 && timestamp === undefined && written?.mode !== "strong";
}

/** The first acknowledgement that every attempt of the write must find. No attempt may take effect after it. */
export function finalAcknowledgement(attempts: readonly Operation[]): Operation | undefined {
  const needed = Math.max(...attempts.map(queriesFrom));
  return attempts
    .filter(
      ({ outcome, durability, w }) => outcome === "ok" && durability === "sync" && w >= needed,
    )
    .toSorted((a, b) => (a.end ?? Infinity) - (b.end ?? Infinity))[0];
}

/** The quorums of any two such gets overlap. */
export function isMajority({ n, r }: Operation): boolean {
  return r > n / 2;
}

/**
 * The smallest W with which an earlier write must have been acknowledged for this attempt's timestamp query
 * phase to be certain to find it: L + W > N with L = max(R, N + 1 − R). Infinity if no W suffices: the
 * request has R + W ≤ N and may query fewer than L replicas.
 */
export function queriesFrom({ n, r, w }: Operation): number {
  return r + w > n ? Math.min(r, n + 1 - r) : Infinity;
}

/**
 * Whether real time alone proves that `earlier` is older than `later`: it was acknowledged before `later` was
 * called, so the timestamp query phase of `later` found it and chose a greater timestamp. `later` need
 * not have been acknowledged, because its timestamp is assigned after that phase.
 */
export function precedes(earlier: VersionHistory, later: VersionHistory): boolean {
  return earlier.sync && earlier.surelyAckedAt < later.call && earlier.w >= later.queriesFrom;
}

export interface Read {
  readonly operation: Operation;
  readonly version: VersionHistory;
}
