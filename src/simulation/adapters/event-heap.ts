import type { Instant, Timer } from "../../ports/clock.ts";

class Event implements Timer {
  /** Events at the same instant run in the order in which they were scheduled. */
  readonly sequence: number;
  /** undefined once cancelled. */
  action: (() => void) | undefined;

  constructor(sequence: number, action: () => void) {
    this.sequence = sequence;
    this.action = action;
  }

  cancel(): void {
    this.action = undefined;
  }
}

/**
 * The pending events, earliest first, in a binary heap (Williams, CACM 1964): the children of `i` are `2i + 1` and `2i
 * + 2`. The instants are kept in a separate array, so that comparing them follows no pointer.
 */
export class EventHeap {
  readonly #instants: Instant[] = [];
  readonly #events: Event[] = [];
  #sequence = 0;

  add(at: Instant, action: () => void): Timer {
    const event = new Event(this.#sequence++, action);
    let place = this.#events.length;
    // The new event goes after all others at the same instant.
    while (place > 0 && at < this.#at((place - 1) >> 1)) {
      this.#move((place - 1) >> 1, place);
      place = (place - 1) >> 1;
    }
    this.#instants[place] = at;
    this.#events[place] = event;
    return event;
  }

  /** undefined if no event is pending. */
  get nextAt(): Instant | undefined {
    while (this.#events.length > 0 && this.#events[0]?.action === undefined) this.take();
    return this.#instants[0];
  }

  /**
   * Removes the first event.
   * @returns its action
   */
  take(): (() => void) | undefined {
    const action = this.#events[0]?.action;
    const last = this.#events.length - 1;
    let place = 0;
    for (let child = 1; child < last; child = 2 * place + 1) {
      if (child + 1 < last && this.#isBefore(child + 1, child)) child += 1;
      if (this.#isBefore(last, child)) break;
      this.#move(child, place);
      place = child;
    }
    this.#move(last, place);
    this.#instants.pop();
    this.#events.pop();
    return action;
  }

  #at(place: number): Instant {
    return this.#instants[place] ?? Number.NaN;
  }

  #isBefore(a: number, b: number): boolean {
    if (this.#at(a) !== this.#at(b)) return this.#at(a) < this.#at(b);
    return (this.#events[a]?.sequence ?? 0) < (this.#events[b]?.sequence ?? 0);
  }

  #move(from: number, to: number): void {
    const event = this.#events[from];
    if (event === undefined) return;
    this.#instants[to] = this.#at(from);
    this.#events[to] = event;
  }
}
