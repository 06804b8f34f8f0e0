/** The greatest height in one class, which is one pair of `reach` and `threshold`, and what reached it. */
export interface Peak<T> {
  readonly reach: number;
  readonly threshold: number;
  height: number;
  by: T;
}

/**
 * Running maxima, one for each combination of quorum sizes that a guarantee depends on. A history uses few
 * quorum sizes, so there are few classes and scanning them takes nearly constant time. This lets a
 * checker make one pass over a key's operations instead of comparing them pairwise.
 */
export class Peaks<T> {
  readonly #peaks: Peak<T>[] = [];

  note({ reach, threshold }: { reach: number; threshold: number }, height: number, by: T): void {
    for (const peak of this.#peaks) {
      if (peak.reach !== reach || peak.threshold !== threshold) continue;
      if (height > peak.height) {
        peak.height = height;
        peak.by = by;
      }
      return;
    }
    this.#peaks.push({ reach, threshold, height, by });
  }

  /** The highest among those that reach at least `reach` and whose threshold is at most `threshold`. */
  highest({ reach, threshold }: { reach: number; threshold: number }): Peak<T> | undefined {
    let highest: Peak<T> | undefined;
    for (const peak of this.#peaks) {
      if (peak.reach < reach || peak.threshold > threshold) continue;
      if (highest === undefined || peak.height > highest.height) highest = peak;
    }
    return highest;
  }
}
