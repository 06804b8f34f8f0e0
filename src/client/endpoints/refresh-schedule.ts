/** The interval between refreshes. It starts at `min`, and doubles while they are incomplete. */
const REFRESH_MS = { min: 1_000, max: 60_000 };

/** Runs a refresh of the members when one is due, one at a time. Calls drive it, so an idle client has no timer. */
export class RefreshSchedule {
  readonly #refresh: () => Promise<boolean>;
  readonly #now: () => number;
  #isRefreshing = false;
  #refreshedAt = -Infinity;
  #dueAt = -Infinity;
  #retryMs = REFRESH_MS.min;

  /** @param refresh returns whether it is complete, and never rejects */
  constructor(refresh: () => Promise<boolean>, now: () => number) {
    this.#refresh = refresh;
    this.#now = now;
  }

  poll(): void {
    if (!this.#isRefreshing && this.#now() >= this.#dueAt) void this.#run();
  }

  /** Makes a refresh due after the shortest interval. */
  refreshSoon(): void {
    this.#dueAt = Math.min(this.#dueAt, this.#refreshedAt + REFRESH_MS.min);
    this.poll();
  }

  /** Starts a refresh now, or when the current one ends. */
  refreshNow(): void {
    this.#dueAt = -Infinity;
    this.poll();
  }

  async #run(): Promise<void> {
    this.#isRefreshing = true;
    this.#refreshedAt = this.#now();
    this.#dueAt = Infinity;
    const isComplete = await this.#refresh();
    const delayMs = isComplete ? REFRESH_MS.max : this.#retryMs;
    this.#retryMs = isComplete ? REFRESH_MS.min : Math.min(delayMs * 2, REFRESH_MS.max);
    this.#dueAt = Math.min(this.#dueAt, this.#refreshedAt + delayMs);
    this.#isRefreshing = false;
    if (this.#dueAt === -Infinity) this.poll();
  }
}
