import { LinkedList, type Linked } from "./linked-list.ts";
import { clearTimeout, setImmediate, setTimeout, TIMER_MS_MAX } from "../timer.ts";

/** Minimum interval between sweeps, because each visits every item. */
const SWEEP_MS_MIN = 10;

interface Entry<T> extends Linked<Entry<T>> {
  readonly item: T;
}

/** An item knows its entry, because a busy `Set` would keep past items alive (see `TurnoverMap`). */
export interface Waiting {
  waitlistEntry: unknown;
}

interface WaitlistModules<T> {
  readonly now: () => number;
  /** When the item times out. Progress may move that later. */
  readonly deadlineOf: (item: T, now: number) => number;
  /** Must delete the item. */
  readonly expire: (item: T) => void;
}

/** Times out any number of waiting calls with one timer. */
export class Waitlist<T extends Waiting> {
  readonly #items = new LinkedList<Entry<T>>();
  readonly #modules: WaitlistModules<T>;
  #sweepAt = Infinity;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(modules: WaitlistModules<T>) {
    this.#modules = modules;
  }

  get size(): number {
    return this.#items.size;
  }

  /** @param earliest no later than the item's deadline */
  add(item: T, earliest: number): void {
    const entry = { item, previous: undefined, next: undefined };
    item.waitlistEntry = entry;
    this.#items.push(entry);
    if (earliest < this.#sweepAt) this.#schedule(earliest);
  }

  delete(item: T): void {
    if (item.waitlistEntry === undefined) return;
    this.#items.remove(item.waitlistEntry as Entry<T>);
    item.waitlistEntry = undefined;
    if (this.#items.size === 0) this.#schedule(Infinity);
  }

  #schedule(at: number): void {
    clearTimeout(this.#timer);
    this.#sweepAt = at;
    this.#timer = undefined;
    if (at === Infinity) return;
    const ms = Math.min(Math.max(at - this.#modules.now(), SWEEP_MS_MIN), TIMER_MS_MAX);
    // `setImmediate` lets Node.js read the responses that arrived while the event loop was blocked.
    this.#timer = setTimeout(() => setImmediate(() => this.#sweep()), ms);
  }

  #sweep(): void {
    const { deadlineOf, expire } = this.#modules;
    const now = this.#modules.now();
    let next = Infinity;
    this.#schedule(Infinity);
    // The end of one item may end the wait of others.
    const entries = Array.from(this.#items);
    for (const entry of entries) {
      const { item } = entry;
      if (item.waitlistEntry !== entry) continue;
      const deadline = deadlineOf(item, now);
      if (deadline <= now) expire(item);
      else next = Math.min(next, deadline);
    }
    if (this.#items.size > 0 && next < this.#sweepAt) this.#schedule(next);
  }
}
