import type { Operation, Present, ReplicaRecord } from "../history.ts";
import { emptyZone, widen } from "./zones.ts";
import type { Zone } from "./zones.ts";

/**
 * All that a history tells of one version of one key. An `id` of undefined stands for "nothing was
 * ever known", with which every key begins: it counts as written on every replica before all else.
 */
export class VersionHistory {
  readonly id: string | undefined;
  readonly attempts: Operation[] = [];
  /** The gets that returned it. */
  readonly reads: Operation[] = [];
  /** Earliest call of any attempt. */
  attemptedAt = Infinity;
  /** Among the attempts that were not proven without effect, the one that was called first, and its call. */
  written: Operation | undefined;
  call = -Infinity;
  /** How many such attempts there are. */
  effective = 0;
  /** End of the earliest acknowledgement. */
  ackedAt = Infinity;
  ackedBy: Operation | undefined;
  /** W of that acknowledgement: at least this many replicas hold the version or something newer. */
  w = 0;
  /** The greatest {@link queriesFrom} of its attempts, because any of them may have minted it. */
  queriesFrom = 0;
  /** No attempt renounced durability. What power loss may take is not promised to be seen again. */
  sync = true;
  stamp: number | undefined;
  stampedBy: Operation | undefined;
  #seen: Zone | undefined;

  constructor(id: string | undefined) {
    this.id = id;
    if (id !== undefined) return;
    this.ackedAt = -Infinity;
    this.w = Infinity;
    this.stamp = -Infinity;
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

  /** When gets of a majority, which meet each other, saw the version: their first end and their last call. */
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
    this.stamp ??= record.stamp;
  }

  /** Notes the stamp that a condition, or the answer to one, gave for this version. */
  named({ stamp }: Present): void {
    this.stamp ??= stamp;
  }

  #reportTimestamp(operation: Operation): void {
    if (this.stamp !== undefined || operation.stamp === undefined) return;
    this.stamp = operation.stamp;
    this.stampedBy = operation;
  }
}

/** Whether this may be two versions: several attempts share the identity, and nobody was told a stamp. */
export function isAmbiguous({ effective, stamp }: VersionHistory): boolean {
  return effective > 1 && stamp === undefined;
}

/** Any two gets of which this is true meet in some replica. */
export function isMajority({ n, r }: Operation): boolean {
  return r > n / 2;
}

/**
 * The least W with which an earlier write must have been acknowledged for the learn round of this
 * attempt to be certain to meet it: L + W > N with L = max(R, N + 1 − R). Infinity: no W suffices, the
 * request asks for R + W ≤ N and may learn from fewer than L.
 */
export function queriesFrom({ n, r, w }: Operation): number {
  return r + w > n ? Math.min(r, n + 1 - r) : Infinity;
}

/**
 * Whether `earlier` is certainly older than `later`, by times alone: it was acknowledged before
 * the other was called, so the other's learn round met it and stamped above it. The later write need
 * not have been acknowledged in turn, because it minted after it had learned.
 */
export function precedes(earlier: VersionHistory, later: VersionHistory): boolean {
  return earlier.sync && earlier.surelyAckedAt < later.call && earlier.w >= later.queriesFrom;
}
