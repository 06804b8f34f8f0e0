import { clearTimeout, setRealTimeout } from "../timer.ts";

/** Calls do not wait longer than this, so a slow key or a distant node costs little. */
const HOLD_MS_MAX = 20;
/** Nor once they fill a batch. */
const HELD_MAX = 128;

interface Group<T> {
  requests: number;
  readonly held: T[];
  timer: ReturnType<typeof setTimeout> | undefined;
}

/**
 * Collects the writes for one proposer while its last batches are in flight, as Nagle's algorithm does for TCP. The
 * callers of one response write to all proposers next, so without this each batch would be a fraction of the last.
 */
export class HeldCalls<T> {
  readonly #groups = new Map<string, Group<T>>();
  readonly #onRelease: (calls: readonly T[]) => void;

  constructor(onRelease: (calls: readonly T[]) => void) {
    this.#onRelease = onRelease;
  }

  /** @returns false if the call need not wait */
  hold(name: string, call: T): boolean {
    const group = this.#groups.get(name);
    if (group === undefined) return false;
    if (group.held.push(call) >= HELD_MAX) this.#release(group);
    else group.timer ??= setRealTimeout(() => this.#release(group), HOLD_MS_MAX);
    return true;
  }

  /** Counts a request of the group. @returns the function to call when it has ended */
  begin(name: string): () => void {
    const group = this.#groups.get(name) ?? { requests: 0, held: [], timer: undefined };
    this.#groups.set(name, group);
    group.requests += 1;
    return () => {
      group.requests -= 1;
      if (group.requests > 0) return;
      this.#groups.delete(name);
      this.#release(group);
    };
  }

  releaseAll(): void {
    for (const group of this.#groups.values()) this.#release(group);
  }

  #release(group: Group<T>): void {
    clearTimeout(group.timer);
    group.timer = undefined;
    if (group.held.length > 0) this.#onRelease(group.held.splice(0));
  }
}
