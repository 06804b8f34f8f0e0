/** An overload ends with garbage collections, while its connections close. A shorter backlog leaves no such work. */
const LASTS_MS = { saturated: 1_000, overloaded: 5_000 };

/** Tells the parts that time peers whether this process gets more client requests than it has CPU time for. */
export class Backlog {
  #endsAt = Number.NEGATIVE_INFINITY;

  note(cause: keyof typeof LASTS_MS, now: number): void {
    this.#endsAt = Math.max(this.#endsAt, now + LASTS_MS[cause]);
  }

  lastsAt(now: number): boolean {
    return now < this.#endsAt;
  }
}
