const DAY_MS = 24 * 3_600_000;
const DAY_TEXT_LENGTH = "Thu, 01 Jan 1970 ".length;
/** A write becomes visible after its timestamp: by up to the default request timeout, plus the offset of its clock. */
const WRITE_LAG_MS = 3_000;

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

  /** The `Date` header for the current time. */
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
   * The time for the `Last-Modified` header of a version that was written at `ms`.
   *
   * A date names a whole second. If a client got it while another write could still fall into that second, its
   * `If-Modified-Since` would match that write too, for good. So until then it gets the second before, which matches
   * neither. The header must also not be later than `Date` (RFC 9110, section 8.8.2.1), although an HLC timestamp may be.
   */
  modifiedMs(ms: number): number {
    const nowMs = this.#clock();
    const secondMs = Math.floor(ms / 1_000) * 1_000;
    return nowMs >= secondMs + 1_000 + WRITE_LAG_MS ? secondMs : Math.min(secondMs - 1_000, nowMs);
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
