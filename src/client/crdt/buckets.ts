import { amountsOf, eachOf, type Amounts, type Items } from "./items.ts";
import {
  CrdtKeys,
  type CrdtAddOptions,
  type CrdtGetOptions,
  type CrdtModules,
  type CrdtRemoveOptions,
} from "./keys.ts";
import type { StoredValues } from "./read.ts";

type Key = string | Uint8Array;
type Counts = Map<string, number>;

/**
 * A `siblings` bucket whose keys each hold a map of counts, such as a cart's items and their quantities. Concurrent
 * additions all count, and a removal takes only units that it has seen. Each change returns the counts as it left them,
 * without concurrent changes. The methods throw a TypeError for a key that holds another kind of value.
 */
export class CountsBucket {
  readonly #keys: CrdtKeys<Counts>;

  constructor(bucket: string, modules: CrdtModules) {
    this.#keys = new CrdtKeys({ bucket, type: "counts", present: (counts) => counts }, modules);
  }

  /** Returns the items in order, each with its positive count. An absent key has none. */
  async get(key: Key, options: CrdtGetOptions = {}): Promise<Counts> {
    return this.#keys.get(key, options);
  }

  /** Adds one of each item, or amounts such as `{ apples: 2 }`. */
  async add(key: Key, items: Items | Amounts, options: CrdtAddOptions = {}): Promise<Counts> {
    return this.#keys.change(key, { kind: "add", amounts: amountsOf(items, 1) }, options);
  }

  /**
   * Removes each item entirely, or up to amounts such as `{ apples: 1 }`. Concurrent removals take the same units: if
   * two callers see 3 apples and each removes 1, 2 are left.
   */
  async remove(
    key: Key,
    items: Items | Amounts,
    options: CrdtRemoveOptions<Counts> = {},
  ): Promise<Counts> {
    return this.#keys.change(key, { kind: "remove", amounts: amountsOf(items, Infinity) }, options);
  }

  /** Removes all items. Unlike after a delete, a concurrent change does not bring them back. */
  async clear(key: Key, options: CrdtRemoveOptions<Counts> = {}): Promise<Counts> {
    return this.#keys.change(key, { kind: "clear" }, options);
  }

  /** Returns the counts in a result of the client's `watch`, `listEntries`, `changes` or `batch`. */
  decode(result: StoredValues): Counts {
    return this.#keys.decode(result);
  }
}

/** Like {@link CountsBucket}, for sets of strings. If an item is added and removed concurrently, it stays. */
export class SetsBucket {
  readonly #keys: CrdtKeys<Set<string>>;

  constructor(bucket: string, modules: CrdtModules) {
    const present = (counts: Counts): Set<string> => new Set(counts.keys());
    this.#keys = new CrdtKeys({ bucket, type: "set", present }, modules);
  }

  /** Returns the items in order. An absent key has none. */
  async get(key: Key, options: CrdtGetOptions = {}): Promise<Set<string>> {
    return this.#keys.get(key, options);
  }

  async add(key: Key, items: Items, options: CrdtAddOptions = {}): Promise<Set<string>> {
    return this.#keys.change(key, { kind: "add", amounts: eachOf(items, 1) }, options);
  }

  async remove(
    key: Key,
    items: Items,
    options: CrdtRemoveOptions<Set<string>> = {},
  ): Promise<Set<string>> {
    return this.#keys.change(key, { kind: "remove", amounts: eachOf(items, Infinity) }, options);
  }

  /** Removes all items. Unlike after a delete, a concurrent change does not bring them back. */
  async clear(key: Key, options: CrdtRemoveOptions<Set<string>> = {}): Promise<Set<string>> {
    return this.#keys.change(key, { kind: "clear" }, options);
  }

  /** Returns the set in a result of the client's `watch`, `listEntries`, `changes` or `batch`. */
  decode(result: StoredValues): Set<string> {
    return this.#keys.decode(result);
  }
}
