import { clearTimeout, setRealTimeout } from "../timer.ts";

/** Calls do not wait longer than this, so a slow key or a distant node costs little. */
const HOLD_MS_MAX = 20;

/** A group's calls wait while it has `requestsMin` requests in flight, until there are `callsMax` of them. */
export interface HoldLimits {
  readonly requestsMin: number;
  readonly callsMax: number;
}

interface Group<T> {
  readonly limits: HoldLimits;
  requests: number;
  /** Enough calls have been released for a batch, and others may join them until it is sent. */
  isFilled: boolean;
  readonly held: T[];
  timer: ReturnType<typeof setTimeout> | undefined;
}

/**
 * Collects the calls of a group while its last batches are in flight, as Nagle's algorithm does for TCP. The callers of
 * one response go on to read, and to write to all proposers, so without this each batch would be a fraction of the last.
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
    if (group === undefined || group.isFilled || group.requests < group.limits.requestsMin)
      return false;
    group.isFilled = group.held.push(call) >= group.limits.callsMax;
    if (group.isFilled) this.#release(group);
    else group.timer ??= setRealTimeout(() => this.#release(group), HOLD_MS_MAX);
    return true;
  }

  /** Counts a request of the group. @returns the function to call when it has ended */
  begin(name: string, limits: HoldLimits): () => void {
    const group = this.#groups.get(name) ?? {
      limits,
      requests: 0,
      isFilled: false,
      held: [],
      timer: undefined,
    };
    this.#groups.set(name, group);
    group.requests += 1;
    group.isFilled = false;
    return () => {
      group.requests -= 1;
      if (group.requests === 0) this.#groups.delete(name);
      if (group.requests < limits.requestsMin) this.#release(group);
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
