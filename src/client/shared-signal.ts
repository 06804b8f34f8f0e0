import { setMaxListeners } from "node:events";

/** Adds an abort listener, and disables Node.js's leak warning at 11 listeners: many calls may share one signal. */
export function onAbort(signal: AbortSignal, listener: () => void): void {
  setMaxListeners(0, signal);
  signal.addEventListener("abort", listener, { once: true });
}

interface Group<T> {
  readonly items: Set<T>;
  readonly listener: () => void;
}

/**
 * Groups items by their abort signal, with one listener per signal. A listener per item would take quadratic time,
 * because Node.js compares each new listener with all existing ones.
 */
export class SignalGroups<T> {
  readonly #groups = new Map<AbortSignal, Group<T>>();
  readonly #end: (item: T, reason: unknown) => void;

  constructor(end: (item: T, reason: unknown) => void) {
    this.#end = end;
  }

  add(signal: AbortSignal, item: T): void {
    const group = this.#groups.get(signal) ?? this.#open(signal);
    group.items.add(item);
  }

  delete(signal: AbortSignal, item: T): void {
    const group = this.#groups.get(signal);
    if (group?.items.delete(item) !== true || group.items.size > 0) return;
    this.#groups.delete(signal);
    signal.removeEventListener("abort", group.listener);
  }

  #open(signal: AbortSignal): Group<T> {
    const items = new Set<T>();
    const listener = (): void => {
      for (const item of items) this.#end(item, signal.reason);
    };
    const group = { items, listener };
    this.#groups.set(signal, group);
    onAbort(signal, listener);
    return group;
  }
}
