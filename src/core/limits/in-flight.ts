/** A number that is never assigned. */
export const NOT_IN_FLIGHT = 2 ** 32 - 1;
/** Numbers fit into four bytes, and start again from 0 after the last. */
const NUMBER_COUNT = NOT_IN_FLIGHT;
/** A number's slot is its remainder by the slot count. The count only doubles, so growing never causes a collision. */
const SLOTS_INITIAL = 64;

/**
 * Matches responses to requests: it stores each request in flight under a number, which the response repeats. A number
 * is not reused for a long time, so that a response to an abandoned request finds nothing.
 *
 * It is not a Map because of the high turnover. V8 links each outgrown table of a Map to the next one, so once the
 * first is in the old generation, all past entries survive until a major garbage collection. That took seven times the
 * CPU time.
 */
export class InFlight<T> {
  #values: (T | undefined)[] = Array.from({ length: SLOTS_INITIAL });
  #numbers = new Uint32Array(SLOTS_INITIAL);
  #next = 0;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  add(value: T): number {
    // Half of the slots are free, so the next free one is near.
    if (2 * this.#size >= this.#values.length) this.#grow();
    while (this.#values[this.#slotOf(this.#next)] !== undefined) this.#step();
    const number = this.#next;
    this.#step();
    const slot = this.#slotOf(number);
    this.#values[slot] = value;
    this.#numbers[slot] = number;
    this.#size += 1;
    return number;
  }

  get(number: number): T | undefined {
    const slot = this.#slotOf(number);
    return this.#numbers[slot] === number ? this.#values[slot] : undefined;
  }

  /** Frees the number. @returns its item, if any */
  take(number: number): T | undefined {
    const value = this.get(number);
    if (value === undefined) return undefined;
    this.#values[this.#slotOf(number)] = undefined;
    this.#size -= 1;
    return value;
  }

  /** All items in flight, in no particular order. */
  entries(): readonly (readonly [number: number, value: T])[] {
    const entries: [number, T][] = [];
    for (let slot = 0; entries.length < this.#size; slot++) {
      const value = this.#values[slot];
      if (value !== undefined) entries.push([this.#numbers[slot] ?? 0, value]);
    }
    return entries;
  }

  #slotOf(number: number): number {
    return number % this.#values.length;
  }

  #step(): void {
    this.#next = (this.#next + 1) % NUMBER_COUNT;
  }

  #grow(): void {
    const entries = this.entries();
    this.#values = Array.from({ length: 2 * this.#values.length });
    this.#numbers = new Uint32Array(this.#values.length);
    for (const [number, value] of entries) {
      this.#values[this.#slotOf(number)] = value;
      this.#numbers[this.#slotOf(number)] = number;
    }
  }
}
