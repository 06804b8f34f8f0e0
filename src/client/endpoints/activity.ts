/** Assumed until the first response, whose connection may need a look-up and a handshake with a distant host. */
const LATENCY_MS_START = 100;
/** The weight of a new sample, as for TCP's smoothed round-trip time. */
const LATENCY_GAIN = 1 / 8;

export interface PendingAttempt {
  /** False for a long poll, whose silence means nothing. */
  readonly isDue: boolean;
  readonly bytes: number;
  /** Ends the attempt, if its call can make another. */
  failOver(): void;
}

/** The attempts in flight at one endpoint, and how it has been responding. */
export class Activity {
  readonly pending: Set<PendingAttempt> = new Set();
  /** How many of them are due. */
  due = 0;
  /** Whether any part of a response has arrived since the silence detector last looked. */
  wasHeard = false;
  #latencyMs: number | undefined;

  get latencyMs(): number {
    return this.#latencyMs ?? LATENCY_MS_START;
  }

  begin(attempt: PendingAttempt): void {
    this.pending.add(attempt);
    if (attempt.isDue) this.due += 1;
  }

  /** @param latencyMs undefined if there was no response */
  end(attempt: PendingAttempt, latencyMs: number | undefined): void {
    if (!this.pending.delete(attempt) || !attempt.isDue) return;
    this.due -= 1;
    if (latencyMs === undefined) return;
    this.#latencyMs ??= latencyMs;
    this.#latencyMs += (latencyMs - this.#latencyMs) * LATENCY_GAIN;
  }
}
