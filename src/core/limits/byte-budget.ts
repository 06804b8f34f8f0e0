interface Waiting {
  readonly bytes: number;
  readonly onAdmit: () => void;
}

/** A FIFO semaphore weighted by bytes: callers that do not fit wait, and are admitted in order of arrival. */
export class ByteBudget {
  #bytesMax: number;
  #taken = 0;
  readonly #waiting = new Set<Waiting>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytesMax(): number {
    return this.#bytesMax;
  }

  /** The number of waiters. */
  get waiting(): number {
    return this.#waiting.size;
  }

  /** Growing admits waiters; shrinking does not affect those already admitted. */
  resize(bytesMax: number): void {
    this.#bytesMax = bytesMax;
    this.#admit();
  }

  /**
   * Tries to reserve bytes. An unused budget admits any size.
   *
   * @returns false if others are waiting or the bytes do not fit
   */
  enter(bytes: number): boolean {
    if (this.#waiting.size > 0 || !this.#fits(bytes)) return false;
    this.#taken += bytes;
    return true;
  }

  /** Queues for a reservation, and calls `onAdmit` later, once it is made. @returns a function that cancels the wait */
  wait(bytes: number, onAdmit: () => void): () => void {
    const waiting = { bytes, onAdmit };
    this.#waiting.add(waiting);
    return () => {
      // The next may need less.
      if (this.#waiting.delete(waiting)) this.#admit();
    };
  }

  leave(bytes: number): void {
    this.#taken -= bytes;
    this.#admit();
  }

  #fits(bytes: number): boolean {
    return this.#taken === 0 || this.#taken + bytes <= this.#bytesMax;
  }

  #admit(): void {
    for (const waiting of this.#waiting) {
      if (!this.#fits(waiting.bytes)) return;
      this.#waiting.delete(waiting);
      this.#taken += waiting.bytes;
      waiting.onAdmit();
    }
  }
}
