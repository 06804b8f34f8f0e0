interface Waiting {
  readonly bytes: number;
  readonly onTurn: () => void;
}

/** Room for so many bytes. Who finds none waits, and those who wait enter in the order in which they came. */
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

  /** How many wait. */
  get waiting(): number {
    return this.#waiting.size;
  }

  /** More room lets others in; with less, those who are in stay. */
  resize(bytesMax: number): void {
    this.#bytesMax = bytesMax;
    this.#admit();
  }

  /** @returns false: others wait, or there is no room. Whoever comes into an empty room finds some, however much it needs. */
  enter(bytes: number): boolean {
    if (this.#waiting.size > 0 || !this.#fits(bytes)) return false;
    this.#taken += bytes;
    return true;
  }

  /** Calls `onTurn`, later, once this one is in. @returns gives up the wait. */
  wait(bytes: number, onTurn: () => void): () => void {
    const waiting = { bytes, onTurn };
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
      waiting.onTurn();
    }
  }
}
