import { hasCode } from "../client.ts";
import type { Access, AdapterHost } from "../adapter-host.ts";

interface Overwrite {
  readonly task: () => Promise<unknown>;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** The keys that a `clear` deletes. */
interface KeyRange {
  readonly prefix: string;
  /** Deletes the keys, and passes each one's delete through `inOrder`. */
  readonly deleteAll: (
    inOrder: (key: string, remove: () => Promise<unknown>) => Promise<unknown>,
  ) => Promise<unknown>;
  readonly delete: (key: string) => Promise<unknown>;
}

interface Clearing extends KeyRange {
  /** The deletes of the keys that later operations have used. The scan must not delete these keys again. */
  readonly earlyDeletes: Map<string, Promise<unknown>>;
}

type Host = Pick<AdapterHost, "isOrdered" | "runInOrder" | "operations">;

/** Limits the values that one place in a key's queue keeps in memory. */
const COALESCED_MAX = 256;

/** Makes an adapter's operations on each key take effect in call order. An operation may make several requests. */
export class OperationOrder {
  readonly #host: Host;
  readonly #pending = { read: new Set<Promise<unknown>>(), write: new Set<Promise<unknown>>() };
  readonly #clearings = new Set<Clearing>();
  /** For each key, the overwrites that wait at the end of its queue. */
  readonly #overwrites = new Map<string, Overwrite[]>();

  constructor(host: Host) {
    this.#host = host;
  }

  run<T>(key: string, access: Access, task: () => Promise<T>): Promise<T> {
    this.#deleteIfClearing(key);
    this.#overwrites.delete(key);
    return this.#enqueue(key, access, task);
  }

  /**
   * An overwrite that makes one call, at once. A client that keeps the call order merges it with the gets and puts
   * around it, so it need not wait for those here.
   */
  async put(key: string, task: () => Promise<unknown>): Promise<void> {
    if (!this.#host.isOrdered) return this.overwrite(key, task);
    this.#deleteIfClearing(key);
    this.#overwrites.delete(key);
    await this.#track("write", this.#host.runInOrder(key, "read", task));
  }

  /**
   * A write that fully replaces the effect of the previous overwrite. Of those that wait with no other operation
   * between them, only the last is sent, so a burst on one key does not take a round trip for each.
   */
  overwrite(key: string, task: () => Promise<unknown>): Promise<void> {
    this.#deleteIfClearing(key);
    return new Promise((resolve, reject) => {
      const waiting = this.#overwrites.get(key);
      if (waiting && waiting.length < COALESCED_MAX) waiting.push({ task, resolve, reject });
      else this.#enqueueGroup(key, [{ task, resolve, reject }]);
    });
  }

  /** Runs a listing after all earlier writes. It does not delay later ones, and may see them. */
  list<T>(task: () => Promise<T>): Promise<T> {
    return this.#track("read", Promise.allSettled(this.#pending.write).then(task));
  }

  /** Deletes what earlier operations wrote. Later operations do not wait for the scan, which can take minutes. */
  clear(range: KeyRange): Promise<void> {
    const clearing: Clearing = { ...range, earlyDeletes: new Map() };
    this.#clearings.add(clearing);
    return this.#track("write", this.#scan(clearing));
  }

  /** Waits for all operations that have been started so far. */
  async settled(): Promise<void> {
    await Promise.allSettled([...this.#pending.read, ...this.#pending.write]);
  }

  async #scan(clearing: Clearing): Promise<void> {
    try {
      await this.settled();
      await clearing.deleteAll(
        (key, remove) => clearing.earlyDeletes.get(key) ?? this.#enqueueDelete(key, remove),
      );
    } finally {
      this.#clearings.delete(clearing);
    }
  }

  #deleteIfClearing(key: string): void {
    for (const clearing of this.#clearings) {
      if (!key.startsWith(clearing.prefix) || clearing.earlyDeletes.has(key)) continue;
      clearing.earlyDeletes.set(
        key,
        this.#enqueueDelete(key, () => clearing.delete(key)),
      );
    }
  }

  #enqueueDelete(key: string, remove: () => Promise<unknown>): Promise<unknown> {
    this.#overwrites.delete(key);
    return this.#enqueue(key, "write", remove);
  }

  #enqueueGroup(key: string, group: Overwrite[]): void {
    const closeGroup = (): void => {
      if (this.#overwrites.get(key) === group) this.#overwrites.delete(key);
    };
    this.#overwrites.set(key, group);
    this.#enqueue(key, "write", () => {
      closeGroup();
      return writeLast(group);
    }).catch((error: unknown) => {
      closeGroup();
      for (const { reject } of group) reject(error);
    });
  }

  #enqueue<T>(key: string, access: Access, task: () => Promise<T>): Promise<T> {
    return this.#track(access, this.#host.runInOrder(key, access, task));
  }

  #track<T>(access: Access, operation: Promise<T>): Promise<T> {
    const sets = [this.#pending[access], this.#host.operations];
    const remove = (): void => {
      for (const set of sets) set.delete(operation);
    };
    for (const set of sets) set.add(operation);
    operation.then(remove, remove);
    return operation;
  }
}

/** An invalid write, such as an oversized value, fails alone: the one before it is sent instead. */
async function writeLast(group: readonly Overwrite[]): Promise<void> {
  for (const { task, reject } of group.toReversed()) {
    try {
      await task();
      break;
    } catch (error) {
      if (!hasCode(error, "value-too-large") && !hasCode(error, "request-invalid")) throw error;
      reject(error);
    }
  }
  for (const { resolve } of group) resolve();
}
