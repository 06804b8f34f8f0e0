/** An item is in at most one list at a time. */
export interface Linked<T> {
  previous: T | undefined;
  next: T | undefined;
}

/** An intrusive doubly linked list, so that an aborted call leaves the middle of a long queue in constant time. */
export class LinkedList<T extends Linked<T>> {
  first: T | undefined;
  last: T | undefined;
  size = 0;

  push(item: T): void {
    this.insertAfter(this.last, item);
  }

  /** @param previous undefined: the item becomes the first */
  insertAfter(previous: T | undefined, item: T): void {
    const next = previous === undefined ? this.first : previous.next;
    this.#link(previous, item);
    this.#link(item, next);
    this.size += 1;
  }

  remove(item: T): void {
    this.#link(item.previous, item.next);
    item.previous = undefined;
    item.next = undefined;
    this.size -= 1;
  }

  *[Symbol.iterator](): Generator<T, void, undefined> {
    for (let item = this.first; item !== undefined; item = item.next) yield item;
  }

  #link(previous: T | undefined, next: T | undefined): void {
    if (previous === undefined) this.first = next;
    else previous.next = next;
    if (next === undefined) this.last = previous;
    else next.previous = previous;
  }
}
