import type { Operation } from "../history.ts";

/**
 * Calls and returns in the order of time, as a doubly linked list in arrays. Operations are lifted out
 * of it and put back in the reverse order. Events 2i and 2i+1 are the call and the return of operation
 * i. Writes that never return are kept apart, because they would be in the way of every step.
 */
export class Timeline {
  static readonly END = -1;
  readonly #next: Int32Array;
  readonly #previous: Int32Array;
  readonly #head: number;
  readonly #times: Float64Array;
  /** The writes that never return, in the order of their calls. */
  readonly open: readonly number[];

  constructor(operations: readonly Operation[]) {
    const events: number[] = [];
    const open: number[] = [];
    const times = new Float64Array(2 * operations.length);
    for (const [i, { call, end, outcome }] of operations.entries()) {
      times[2 * i] = call;
      times[2 * i + 1] = end ?? Infinity;
      if (outcome === "ok" && end !== undefined) events.push(2 * i, 2 * i + 1);
      else open.push(i);
    }
    this.#times = times;
    this.open = open.sort((a, b) => (times[2 * a] ?? 0) - (times[2 * b] ?? 0));
    // At one instant calls come before returns, because intervals are closed.
    events.sort((a, b) => (times[a] ?? 0) - (times[b] ?? 0) || (a & 1) - (b & 1));
    this.#head = 2 * operations.length;
    this.#next = new Int32Array(this.#head + 1).fill(Timeline.END);
    this.#previous = new Int32Array(this.#head + 1).fill(Timeline.END);
    let last = this.#head;
    for (const event of events) {
      this.#next[last] = event;
      this.#previous[event] = last;
      last = event;
    }
  }

  first(): number {
    return this.next(this.#head);
  }

  next(event: number): number {
    return this.#next[event] ?? Timeline.END;
  }

  isReturn(event: number): boolean {
    return (event & 1) === 1;
  }

  operationOf(event: number): number {
    return event >> 1;
  }

  /** Whether the open write was called by the time of the event; intervals are closed. */
  isCalled(operation: number, event: number): boolean {
    return (this.#times[2 * operation] ?? 0) <= (this.#times[event] ?? 0);
  }

  callOf(operation: number): number {
    return 2 * operation;
  }

  lift(operation: number): void {
    this.#unlink(2 * operation);
    this.#unlink(2 * operation + 1);
  }

  unlift(operation: number): void {
    this.#relink(2 * operation + 1);
    this.#relink(2 * operation);
  }

  /** The events of an open write were never in the list. They have no neighbours and stay out. */
  #unlink(event: number): void {
    const previous = this.#previous[event] ?? Timeline.END;
    const next = this.next(event);
    if (previous === Timeline.END) return;
    this.#next[previous] = next;
    if (next !== Timeline.END) this.#previous[next] = previous;
  }

  #relink(event: number): void {
    const previous = this.#previous[event] ?? Timeline.END;
    const next = this.next(event);
    if (previous === Timeline.END) return;
    this.#next[previous] = event;
    if (next !== Timeline.END) this.#previous[next] = event;
  }
}
