/** An overload ends with garbage collections, while its connections close. A shorter backlog leaves no such work. */
const LASTS_MS = { saturated: 1_000, overloaded: 5_000 };

export type BacklogCause = keyof typeof LASTS_MS;

/** Tells the parts that time peers whether this process gets more client requests than it has CPU time for. */
export class Backlog {
  #endsAt = Number.NEGATIVE_INFINITY;
  readonly #onNote: ((cause: BacklogCause) => void) | undefined;

  /** @param onNote a worker tells its member, which stores the worker's writes and shares its cores */
  constructor(onNote?: (cause: BacklogCause) => void) {
    this.#onNote = onNote;
  }

  note(cause: BacklogCause, now: number): void {
    this.#onNote?.(cause);
    this.#endsAt = Math.max(this.#endsAt, now + LASTS_MS[cause]);
  }

  lastsAt(now: number): boolean {
    return now < this.#endsAt;
  }
}
