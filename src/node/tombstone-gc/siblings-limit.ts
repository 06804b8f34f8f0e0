import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";

/**
 * The timestamp that a GC watermark must exceed before it applies to `siblings` records.
 *
 * Releases up to 0.7.0 neither fenced nor always compared these records, so their watermarks prove nothing about them.
 * The limit is the highest write fence at the time when the upgrade was finalised. Each member takes its own reading of
 * that fence. Every reading is valid for the whole cluster, so the lowest one counts.
 *
 * A node must also learn the limit from heartbeats. If its disk is restored to a state from before finalisation, it has
 * no limit of its own. Its resync would then keep old values, and bring back what the others have collected since.
 */
export class SiblingsLimit {
  #above: HlcTimestamp | undefined;

  /** undefined until this node knows of a limit. */
  get above(): HlcTimestamp | undefined {
    return this.#above;
  }

  /** Records the limit that this node has stored, or that a member reports. */
  note(above: HlcTimestamp | undefined): void {
    if (above !== undefined && above < (this.#above ?? Infinity)) this.#above = above;
  }

  /** The watermark if it applies to `siblings` records, otherwise {@link NO_TIMESTAMP}. */
  applied(watermark: HlcTimestamp): HlcTimestamp {
    return watermark > (this.#above ?? Infinity) ? watermark : NO_TIMESTAMP;
  }
}
