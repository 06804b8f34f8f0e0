/** While other groups are in progress, a partial group waits this long for more items. */
const LINGER_MS = 5;

interface Waiting<T, R> {
  readonly item: T;
  readonly resolve: (result: R) => void;
  readonly reject: (error: unknown) => void;
}

interface GroupLimits {
  readonly itemsMax: number;
  readonly bytesMax: number;
  /** Further groups wait, and the last of them keeps growing. Default: no limit. */
  readonly runningMax?: number;
}

/**
 * Collects items into groups. A full group starts at once. A partial one starts in the next turn of the event loop, or
 * lingers if others are in progress: otherwise every pause in the input would split the groups for good.
 */
export class Groups<T, R> {
  readonly #limits: GroupLimits;
  readonly #work: (items: readonly T[]) => Promise<readonly R[]>;
  #waiting: Waiting<T, R>[] = [];
  /** Groups that may start, oldest first. The last one may still be `#waiting`. */
  readonly #due: (readonly Waiting<T, R>[])[] = [];
  #bytes = 0;
  #running = 0;

  /** @param work returns one result for each item, in the order of the items */
  constructor(limits: GroupLimits, work: (items: readonly T[]) => Promise<readonly R[]>) {
    this.#limits = limits;
    this.#work = work;
  }

  /** Resolves with the item's own result; rejects when its whole group failed. */
  add(item: T, bytes: number): Promise<R> {
    return new Promise((resolve, reject) => {
      if (this.#bytes + bytes > this.#limits.bytesMax) this.#close();
      const group = this.#waiting;
      group.push({ item, resolve, reject });
      this.#bytes += bytes;
      if (group.length === this.#limits.itemsMax) this.#close();
      else if (group.length === 1) this.#startSoon(group);
    });
  }

  #startSoon(group: readonly Waiting<T, R>[]): void {
    const start = (): void => {
      if (group !== this.#waiting) return;
      this.#due.push(group);
      this.#startDue();
    };
    if (this.#running === 0) setImmediate(start);
    else setTimeout(start, LINGER_MS);
  }

  /** Ends the current group, because it is full. */
  #close(): void {
    const group = this.#waiting;
    if (group.length > 0 && this.#due.at(-1) !== group) this.#due.push(group);
    this.#beginGroup();
    this.#startDue();
  }

  #beginGroup(): void {
    this.#waiting = [];
    this.#bytes = 0;
  }

  #startDue(): void {
    while (this.#running < (this.#limits.runningMax ?? Infinity)) {
      const group = this.#due.shift();
      if (group === undefined) return;
      if (group === this.#waiting) this.#beginGroup();
      void this.#run(group);
    }
  }

  async #run(group: readonly Waiting<T, R>[]): Promise<void> {
    this.#running += 1;
    try {
      const results = await this.#work(group.map(({ item }) => item));
      for (const [at, result] of results.entries()) group[at]?.resolve(result);
    } catch (error) {
      for (const { reject } of group) reject(error);
    } finally {
      this.#running -= 1;
      this.#startDue();
    }
  }
}
