interface Waiting<T, R> {
  readonly item: T;
  readonly resolve: (result: R) => void;
  readonly reject: (error: unknown) => void;
}

/** Batches the items that are added in the same turn of the event loop. */
export class Groups<T, R> {
  readonly #sizeMax: number;
  readonly #work: (items: readonly T[]) => Promise<readonly R[]>;
  #waiting: Waiting<T, R>[] = [];

  /** @param work returns one result for each item, in the order of the items */
  constructor(sizeMax: number, work: (items: readonly T[]) => Promise<readonly R[]>) {
    this.#sizeMax = sizeMax;
    this.#work = work;
  }

  /** Resolves with the item's own result; rejects when its whole group failed. */
  add(item: T): Promise<R> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ item, resolve, reject });
      if (this.#waiting.length === 1) setImmediate(() => this.#workAll());
    });
  }

  #workAll(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (let at = 0; at < waiting.length; at += this.#sizeMax) {
      void this.#workOn(waiting.slice(at, at + this.#sizeMax));
    }
  }

  async #workOn(group: readonly Waiting<T, R>[]): Promise<void> {
    try {
      const results = await this.#work(group.map(({ item }) => item));
      for (const [at, result] of results.entries()) group[at]?.resolve(result);
    } catch (error) {
      for (const { reject } of group) reject(error);
    }
  }
}
