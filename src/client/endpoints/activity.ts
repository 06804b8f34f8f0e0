import { TurnoverMap } from "../../core/limits/turnover-map.ts";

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
  /** How many of them are due. */
  due = 0;
  /** Whether any part of a response has arrived since the silence detector last looked. */
  wasHeard = false;
  readonly #pending = new TurnoverMap<PendingAttempt, true>();
  #latencyMs: number | undefined;

  get pending(): readonly PendingAttempt[] {
    return Array.from(this.#pending.entries(), ([attempt]) => attempt);
  }

  get latencyMs(): number {
    return this.#latencyMs ?? LATENCY_MS_START;
  }

  begin(attempt: PendingAttempt): void {
    this.#pending.set(attempt, true);
    if (attempt.isDue) this.due += 1;
  }

  /** @param latencyMs undefined if there was no response */
  end(attempt: PendingAttempt, latencyMs: number | undefined): void {
    if (this.#pending.get(attempt) === undefined) return;
    this.#pending.delete(attempt);
    if (!attempt.isDue) return;
    this.due -= 1;
    if (latencyMs === undefined) return;
    this.#latencyMs ??= latencyMs;
    this.#latencyMs += (latencyMs - this.#latencyMs) * LATENCY_GAIN;
  }
}
