/** Counts stable, lost and never-read set elements, as Jepsen does. */
export class SetTally {
  lost = 0;
  neverRead = 0;
  /** For each stable element: how long reads still missed it after it was known. */
  readonly #staleFor: number[] = [];

  stable(staleFor: number): void {
    this.#staleFor.push(staleFor);
  }

  get isEmpty(): boolean {
    return this.decided === 0 && this.neverRead === 0;
  }

  /** Elements that are stable or lost. */
  get decided(): number {
    return this.#staleFor.length + this.lost;
  }

  /** undefined if there were no elements. */
  get text(): string | undefined {
    if (this.isEmpty) return undefined;
    const stale = this.#staleFor.filter((it) => it > 0).sort((a, b) => a - b);
    const at = (share: number): number => stale[Math.floor(share * (stale.length - 1))] ?? 0;
    const howLong = stale.length === 0 ? "" : ` (stale time: median ${at(0.5)}, max ${at(1)})`;
    return (
      `stable ${this.#staleFor.length}, of which initially stale ${stale.length}${howLong}; ` +
      `lost ${this.lost}, never read ${this.neverRead}`
    );
  }
}
