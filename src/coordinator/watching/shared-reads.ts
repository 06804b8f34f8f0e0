/** Coalesces reads with the same id: one runs at a time, and all callers that arrive meanwhile share the next one. */
export class SharedReads<T> {
  /** Reads that have not begun yet. */
  readonly #next = new Map<string, Promise<T>>();
  readonly #underWay = new Map<string, Promise<unknown>>();

  /** The result of a read that begins after this call. */
  read(id: string, begin: () => Promise<T>): Promise<T> {
    let next = this.#next.get(id);
    if (next === undefined) this.#next.set(id, (next = this.#inTurn(id, begin)));
    return next;
  }

  async #inTurn(id: string, begin: () => Promise<T>): Promise<T> {
    await this.#underWay.get(id);
    this.#next.delete(id);
    const reading = begin();
    const ended = reading.then(
      () => {},
      () => {},
    );
    this.#underWay.set(id, ended);
    try {
      return await reading;
    } finally {
      if (this.#underWay.get(id) === ended) this.#underWay.delete(id);
    }
  }
}
