/** Tracks the part at which an interrupted restore must resume. */
export class ResumePoint {
  readonly #inFlight = new Map<number, number>();
  readonly #failed = new Set<number>();
  /** The last part from which a row was taken. */
  #last: number;

  constructor(from: number) {
    this.#last = from;
  }

  taken(part: number): void {
    this.#last = part;
    this.#inFlight.set(part, (this.#inFlight.get(part) ?? 0) + 1);
  }

  done(part: number): void {
    const left = (this.#inFlight.get(part) ?? 0) - 1;
    if (left > 0) this.#inFlight.set(part, left);
    else this.#inFlight.delete(part);
  }

  failed(part: number): void {
    this.#failed.add(part);
  }

  /** All parts before it are restored. */
  get next(): number {
    return Math.min(this.#last, ...this.#inFlight.keys(), ...this.#failed);
  }
}
