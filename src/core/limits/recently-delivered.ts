const KEYS_MAX = 1_000;

/** What a follower was told last of some keys. Replicas log a change one after the other, so it comes up several times. */
export class RecentlyDelivered {
  readonly #states = new Map<string, string>();

  /** Takes note of what the follower is told of a key. @returns whether that is new */
  add(key: string, state: string): boolean {
    const isNew = this.#states.get(key) !== state;
    this.#states.delete(key);
    this.#states.set(key, state);
    const [oldest] = this.#states.keys();
    if (this.#states.size > KEYS_MAX && oldest !== undefined) this.#states.delete(oldest);
    return isNew;
  }
}
