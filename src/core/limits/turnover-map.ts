/** A table is replaced after this many deletions, or as many as it has entries, so copying costs O(1) for each. */
const DELETIONS_MIN = 64;

/**
 * A long-lived map of short-lived entries, such as the keys that are being written.
 *
 * V8 links each outgrown table of a Map to the next one. Once the first is in the old generation, the entries of all
 * later ones survive until a major garbage collection, with all that they refer to. So this replaces its Map before it
 * gets old.
 */
export class TurnoverMap<K, V> {
  #entries = new Map<K, V>();
  #deletions = 0;

  get size(): number {
    return this.#entries.size;
  }

  get(key: K): V | undefined {
    return this.#entries.get(key);
  }

  entries(): Iterable<[K, V]> {
    return this.#entries.entries();
  }

  set(key: K, value: V): void {
    this.#entries.set(key, value);
  }

  delete(key: K): void {
    this.#entries.delete(key);
    this.#deletions += 1;
    if (this.#deletions < Math.max(DELETIONS_MIN, this.#entries.size)) return;
    this.#entries = new Map(this.#entries);
    this.#deletions = 0;
  }
}
