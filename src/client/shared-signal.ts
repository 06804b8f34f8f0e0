import { setMaxListeners } from "node:events";
import { TurnoverMap } from "../core/limits/turnover-map.ts";

/** Adds an abort listener, and disables Node.js's leak warning at 11 listeners: many calls may share one signal. */
export function onAbort(signal: AbortSignal, listener: () => void): void {
  try {
    setMaxListeners(0, signal);
  } catch {
    // Node.js rejects a signal that is not its own, such as jsdom's, which has no such warning.
  }
  signal.addEventListener("abort", listener, { once: true });
}

/**
 * A signal that aborts with `signal` or `other`, until `unlink` is called. `AbortSignal.any` follows only the
 * runtime's own signals, and an application's may come from jsdom or a polyfill.
 */
export function linkSignals(
  signal: AbortSignal | undefined,
  other: AbortSignal,
): { readonly signal: AbortSignal; readonly unlink: () => void } {
  // A caller in JavaScript may pass null.
  if (!signal) return { signal: other, unlink: () => {} };
  const sources = [signal, other];
  const linked = new AbortController();
  const unlink = (): void => {
    for (const source of sources) source.removeEventListener("abort", abort);
  };
  const abort = (): void => {
    unlink();
    linked.abort(sources.find(({ aborted }) => aborted)?.reason);
  };
  if (sources.some(({ aborted }) => aborted)) abort();
  else for (const source of sources) onAbort(source, abort);
  return { signal: linked.signal, unlink };
}

/** Runs `call` with a signal that aborts with `signal` or `other`. */
export async function withEitherSignal<T>(
  signal: AbortSignal | undefined,
  other: AbortSignal,
  call: (either: AbortSignal) => Promise<T>,
): Promise<T> {
  const linked = linkSignals(signal, other);
  try {
    return await call(linked.signal);
  } finally {
    linked.unlink();
  }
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
  readonly #groups = new TurnoverMap<AbortSignal, Group<T>>();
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
