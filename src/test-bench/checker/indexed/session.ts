import { byEnd, type Acknowledgement } from "./acknowledgement.ts";
import type { Operation } from "../history.ts";
import type { Read, VersionHistory } from "./version-history.ts";

/**
 * What one process did with one key. It should do one operation at a time. If some overlap, none of
 * them counts as earlier than the other.
 */
export interface Session {
  readonly client: number;
  /** Its successful gets, sorted by call time. */
  readonly reads: readonly Read[];
  readonly readsByEnd: readonly Read[];
  /** Its acknowledged `sync` writes. */
  readonly acknowledgements: readonly Acknowledgement[];
  /** The versions that its writes may have created. */
  readonly wrote: readonly VersionHistory[];
}

/** The part of a `KeyHistory` that its sessions are derived from. */
interface IndexedKey {
  readonly operations: readonly Operation[];
  readonly versions: ReadonlyMap<string, VersionHistory>;
  readonly readsByCall: readonly Read[];
  readonly readsByEnd: readonly Read[];
}

/** The sessions of the processes with more than one operation on the key. A single operation has no order to check. */
export function sessionsOf(key: IndexedKey): readonly Session[] {
  const byClient = new Map<number, SessionOfKey>();
  for (const operation of key.operations) {
    if (operation.kind !== "get") sessionOf(operation.client, byClient).write(key, operation);
  }
  for (const read of key.readsByCall) sessionOf(read.operation.client, byClient).reads.push(read);
  for (const read of key.readsByEnd) {
    sessionOf(read.operation.client, byClient).readsByEnd.push(read);
  }
  const sessions = [...byClient.values()].filter((it) => it.steps > 1);
  for (const { acknowledgements } of sessions) acknowledgements.sort(byEnd);
  return sessions;
}

class SessionOfKey implements Session {
  readonly client: number;
  readonly reads: Read[] = [];
  readonly readsByEnd: Read[] = [];
  readonly acknowledgements: Acknowledgement[] = [];
  readonly #wrote = new Set<VersionHistory>();

  constructor(client: number) {
    this.client = client;
  }

  get steps(): number {
    return this.reads.length + this.#wrote.size;
  }

  get wrote(): readonly VersionHistory[] {
    return [...this.#wrote].sort((a, b) => a.call - b.call);
  }

  write(key: IndexedKey, by: Operation): void {
    const version = by.version === undefined ? undefined : key.versions.get(by.version);
    if (version === undefined || by.outcome === "not-applied") return;
    this.#wrote.add(version);
    if (by.outcome === "ok" && version.sync) this.acknowledgements.push({ version, by });
  }
}

function sessionOf(client: number, byClient: Map<number, SessionOfKey>): SessionOfKey {
  return byClient.getOrInsertComputed(client, () => new SessionOfKey(client));
}
