const DAY_MS = 24 * 3_600_000;
const DAY_TEXT_LENGTH = "Thu, 01 Jan 1970 ".length;

/** Formats HTTP dates. `toUTCString` is slow, so the day part is cached. */
export class HttpDates {
  readonly #clock: () => number;
  #day = Number.NaN;
  #dayText = "";
  #second = Number.NaN;
  #nowText = "";

  /** @param clock ms since 1970 */
  constructor(clock: () => number = Date.now) {
    this.#clock = clock;
  }

  /** The node's wall clock. */
  nowMs(): number {
    return this.#clock();
  }

  now(): string {
    const ms = this.#clock();
    const second = Math.floor(ms / 1_000);
    if (second !== this.#second) {
      this.#second = second;
      this.#nowText = this.text(ms);
    }
    return this.#nowText;
  }

  /**
   * The `Last-Modified` header, capped at the current time. An HLC timestamp may be ahead of the clock, but the header
   * must not be later than `Date` (RFC 9110, section 8.8.2.1).
   */
  modified(ms: number): string {
    return this.text(Math.min(ms, this.#clock()));
  }

  /** @param ms since 1970 */
  text(ms: number): string {
    const day = Math.floor(ms / DAY_MS);
    if (day !== this.#day) {
      this.#day = day;
      this.#dayText = new Date(ms).toUTCString().slice(0, DAY_TEXT_LENGTH);
    }
    const seconds = Math.floor((ms - day * DAY_MS) / 1_000);
    const minutes = Math.floor(seconds / 60);
    const hours = Math.floor(minutes / 60);
    return `${this.#dayText}${twoDigits(hours)}:${twoDigits(minutes % 60)}:${twoDigits(seconds % 60)} GMT`;
  }
}

function twoDigits(integer: number): string {
  return integer < 10 ? `0${integer}` : `${integer}`;
}
