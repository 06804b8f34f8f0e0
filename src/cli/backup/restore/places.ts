/** Tracks the part at which an interrupted restore must resume. */
export class Places {
  readonly #underWay = new Map<number, number>();
  readonly #failed = new Set<number>();
  /** The last part from which a row was taken. */
  #last: number;

  constructor(from: number) {
    this.#last = from;
  }

  taken(part: number): void {
    this.#last = part;
    this.#underWay.set(part, (this.#underWay.get(part) ?? 0) + 1);
  }

  done(part: number): void {
    const left = (this.#underWay.get(part) ?? 0) - 1;
    if (left > 0) this.#underWay.set(part, left);
    else this.#underWay.delete(part);
  }

  failed(part: number): void {
    this.#failed.add(part);
  }

  /** All parts before it are restored. */
  get next(): number {
    return Math.min(this.#last, ...this.#underWay.keys(), ...this.#failed);
  }
}
