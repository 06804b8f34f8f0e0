import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";

/**
 * Only a watermark above the highest fence at finalisation applies to `siblings` records. Each member's reading of that
 * fence is valid for the whole cluster, so the lowest one counts. A node must learn it from the members: its own disk may
 * be from before finalisation, and would bring back what they have collected since.
 */
export class SiblingsLimit {
  #above: HlcTimestamp | undefined;

  get above(): HlcTimestamp | undefined {
    return this.#above;
  }

  note(above: HlcTimestamp | undefined): void {
    if (above !== undefined && above < (this.#above ?? Infinity)) this.#above = above;
  }

  /** The watermark if it applies to `siblings` records, otherwise {@link NO_TIMESTAMP}. */
  applied(watermark: HlcTimestamp): HlcTimestamp {
    return watermark > (this.#above ?? Infinity) ? watermark : NO_TIMESTAMP;
  }
}
