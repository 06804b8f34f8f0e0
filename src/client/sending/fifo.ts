/** Shorter queues are not compacted. */
const COMPACT_AT_MIN = 1_024;

/**
 * A FIFO queue with amortised constant-time operations. Finished items (`isOver`) are removed lazily; the queue grows
 * to at most twice the peak number of waiting items.
 */
export class Fifo<T extends { readonly isOver: boolean }> {
  #items: (T | undefined)[] = [];
  #first = 0;
  /** The length at which finished items are dropped. Otherwise a long wait at the front would retain them all. */
  #compactAt = COMPACT_AT_MIN;

  push(item: T): void {
    this.#items.push(item);
    if (this.#items.length < this.#compactAt) return;
    this.#items = this.#items.filter((each) => each?.isOver === false);
    this.#first = 0;
    this.#compactAt = Math.max(COMPACT_AT_MIN, 2 * this.#items.length);
  }

  get first(): T | undefined {
    return this.#items[this.#first];
  }

  /** Finished items are removed when they reach the front, which avoids a search. */
  firstWaiting(): T | undefined {
    while (this.first?.isOver === true) this.shift();
    return this.first;
  }

  shift(): void {
    this.#items[this.#first] = undefined;
    this.#first += 1;
    if (this.#first * 2 < this.#items.length) return;
    this.#items = this.#items.slice(this.#first);
    this.#first = 0;
  }

  *[Symbol.iterator](): Generator<T, void, undefined> {
    for (const item of this.#items) if (item !== undefined) yield item;
  }
}
