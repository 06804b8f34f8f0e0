const KEYS_MAX = 1_000;

/**
 * Deduplicates a change feed by the last state delivered for recent keys. Each replica logs a change separately, so it
 * appears several times.
 */
export class RecentlyDelivered {
  readonly #states = new Map<string, string>();

  /** Records the state delivered for a key. @returns whether it differs from the previous one */
  add(key: string, state: string): boolean {
    const isNew = this.#states.get(key) !== state;
    // Deleting first moves the key to the end of the map, so that the least recently delivered one is evicted.
    this.#states.delete(key);
    this.#states.set(key, state);
    const [oldest] = this.#states.keys();
    if (this.#states.size > KEYS_MAX && oldest !== undefined) this.#states.delete(oldest);
    return isNew;
  }
}
