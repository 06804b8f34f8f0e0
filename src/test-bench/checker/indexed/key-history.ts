import { byEnd, type Acknowledgement } from "./acknowledgement.ts";
import type { Operation, ReplicaRecord } from "../history.ts";
import { sessionsOf, type Session } from "./session.ts";
import { VersionHistory, type Read } from "./version-history.ts";

export interface FinalRecord {
  readonly node: string;
  readonly record: ReplicaRecord;
  readonly version: VersionHistory;
}

/** The history of one key. Guarantees apply per key, so checkers work key by key. */
export class KeyHistory {
  readonly key: string;
  readonly operations: Operation[] = [];
  readonly versions = new Map<string, VersionHistory>();
  /** The version that a get returns if it finds nothing, not even a tombstone. */
  readonly nothing = new VersionHistory(undefined);
  readonly reads: Read[] = [];
  /** The conditional writes whose condition was not met. */
  readonly unmet: Operation[] = [];
  readonly finals: FinalRecord[] = [];
  /** The key's number of replicas; 0 if no operation gives it. */
  n = 0;
  #readsByCall: readonly Read[] | undefined;
  #readsByEnd: readonly Read[] | undefined;
  #acknowledged: readonly VersionHistory[] | undefined;
  #acknowledgements: readonly Acknowledgement[] | undefined;
  #sessions: readonly Session[] | undefined;

  constructor(key: string) {
    this.key = key;
  }

  add(operation: Operation): void {
    this.operations.push(operation);
    if (operation.n > this.n) this.n = operation.n;
    const { condition, found } = operation;
    for (const present of [condition, found]) {
      if (present?.version !== undefined) this.version(present.version).named(present);
    }
    if (found !== undefined) this.unmet.push(operation);
    if (operation.kind !== "get") {
      // A write without an identity was never read, so it becomes a separate version under an
      // otherwise unused name.
      this.version(operation.version ?? `unnamed ${this.operations.length}`).attempt(operation);
    } else if (operation.outcome === "ok") {
      const { version: id } = operation;
      const version = id === undefined ? this.nothing : this.version(id);
      version.read(operation);
      this.reads.push({ operation, version });
    }
  }

  hold(node: string, record: ReplicaRecord): void {
    const version = this.version(record.version);
    version.hold(record);
    this.finals.push({ node, record, version });
  }

  version(id: string): VersionHistory {
    return this.versions.getOrInsertComputed(id, () => new VersionHistory(id));
  }

  get readsByCall(): readonly Read[] {
    return (this.#readsByCall ??= this.reads.toSorted(
      (a, b) => a.operation.call - b.operation.call,
    ));
  }

  get readsByEnd(): readonly Read[] {
    return (this.#readsByEnd ??= this.reads.toSorted(
      (a, b) => (a.operation.end ?? Infinity) - (b.operation.end ?? Infinity),
    ));
  }

  /** The acknowledged versions that are durable, in the order of their acknowledgements. */
  get acknowledged(): readonly VersionHistory[] {
    if (this.#acknowledged === undefined) {
      const acknowledged: VersionHistory[] = [];
      for (const version of this.versions.values()) {
        if (version.sync && version.ackedBy !== undefined) acknowledged.push(version);
      }
      this.#acknowledged = acknowledged.sort((a, b) => a.ackedAt - b.ackedAt);
    }
    return this.#acknowledged;
  }

  /**
   * All acknowledgements of durable versions, in order. A version may have several, and a retry may
   * have asked for more replicas than the first attempt.
   */
  get acknowledgements(): readonly Acknowledgement[] {
    return (this.#acknowledgements ??= this.acknowledged
      .flatMap((version) =>
        version.attempts
          .filter(({ outcome }) => outcome === "ok")
          .map((by): Acknowledgement => ({ version, by })),
      )
      .sort(byEnd));
  }

  get sessions(): readonly Session[] {
    return (this.#sessions ??= sessionsOf(this));
  }

  /** The newest version that any replica holds in the end, which a read at R = N finds. */
  get final(): FinalRecord | undefined {
    let newest: FinalRecord | undefined;
    for (const it of this.finals) {
      if (newest === undefined || it.record.timestamp > newest.record.timestamp) newest = it;
    }
    return newest;
  }
}
