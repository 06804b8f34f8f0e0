/** The maximum look-ahead. */
const HEAD_BYTES_MAX = 64 * 1024;

/** A stream whose first bytes can be inspected without consuming them. */
export class Peeked implements AsyncIterable<Uint8Array> {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #head: Buffer = Buffer.alloc(0);
  #hasEnded = false;

  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.#chunks = chunks[Symbol.asyncIterator]();
  }

  /**
   * Reads ahead until `look` returns a result, and no further: rows that are typed or piped one by one should be stored
   * immediately.
   *
   * @param look returns undefined if it needs more bytes; `isAll` is true on the last call
   */
  async look<T>(look: (head: Buffer, isAll: boolean) => T | undefined): Promise<T | undefined> {
    for (;;) {
      const isAll = this.#hasEnded || this.#head.length >= HEAD_BYTES_MAX;
      const result = look(this.#head, isAll);
      if (result !== undefined || isAll) return result;
      const next = await this.#chunks.next();
      if (next.done === true) this.#hasEnded = true;
      else this.#head = Buffer.concat([this.#head, next.value]);
    }
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    if (this.#head.length > 0) yield this.#head;
    while (!this.#hasEnded) {
      const next = await this.#chunks.next();
      if (next.done === true) return;
      yield next.value;
    }
  }
}
