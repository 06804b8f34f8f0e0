import { setMaxListeners } from "node:events";

/** Adds an abort listener, and disables Node.js's leak warning at 11 listeners: many calls may share one signal. */
export function onAbort(signal: AbortSignal, listener: () => void): void {
  try {
    setMaxListeners(0, signal);
  } catch {
    // Node.js rejects a signal that is not its own, such as jsdom's, which has no such warning.
  }
  signal.addEventListener("abort", listener, { once: true });
}

/** `AbortSignal.any`, which jsdom lacks before version 26, and since then has only for its own signals. */
export function anySignal(signals: AbortSignal[]): AbortSignal {
  if (typeof AbortSignal.any === "function" && signals.every((one) => one instanceof AbortSignal))
    return AbortSignal.any(signals);
  const combined = new AbortController();
  const abort = (): void => {
    for (const signal of signals) signal.removeEventListener("abort", abort);
    combined.abort(signals.find(({ aborted }) => aborted)?.reason);
  };
  if (signals.some(({ aborted }) => aborted)) abort();
  else for (const signal of signals) onAbort(signal, abort);
  return combined.signal;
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
