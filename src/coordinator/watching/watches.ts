import { latin1Text } from "../../core/encoding/bytes.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Clock } from "../../ports/clock.ts";

/**
 * The clients on this node that wait for a key to change. The local replica reports each commit here, which wakes them
 * to read the key again (`Watcher`).
 */
export class Watches {
  readonly #byKey = new Map<string, Set<Watch>>();
  #isEnded = false;

  /** Called when this node's record of the key has changed. */
  changed(key: RecordKey): void {
    // This runs on every commit, so the common case must be fast.
    if (this.#byKey.size === 0) return;
    for (const watch of this.#byKey.get(latin1Text(key)) ?? []) watch.notify();
  }

  begin(key: RecordKey): Watch {
    const id = latin1Text(key);
    const ofKey = this.#byKey.getOrInsertComputed(id, () => new Set());
    const watch = new Watch(() => {
      ofKey.delete(watch);
      if (ofKey.size === 0) this.#byKey.delete(id);
    });
    ofKey.add(watch);
    return watch;
  }

  /** Whether the node is stopping, so that watches must return. */
  get isEnded(): boolean {
    return this.#isEnded;
  }

  end(): void {
    this.#isEnded = true;
    for (const ofKey of this.#byKey.values()) for (const watch of ofKey) watch.notify();
  }
}

/** One client that waits for a key to change. */
export class Watch {
  /** To be called when the client no longer waits. */
  readonly end: () => void;
  #isNotified = false;
  #wake = (): void => {};

  constructor(end: () => void) {
    this.end = end;
  }

  notify(): void {
    this.#isNotified = true;
    this.#wake();
  }

  /** Clears any pending notification. */
  reset(): void {
    this.#isNotified = false;
  }

  /** Resolves once something has changed since {@link reset}, or after `ms`. @returns whether something has */
  async wait(clock: Clock, ms: number): Promise<boolean> {
    if (this.#isNotified) return true;
    await new Promise<void>((resolve) => {
      const timer = clock.after(ms, resolve);
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
    return this.#isNotified;
  }
}
