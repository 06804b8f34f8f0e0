import { NodeClock } from "./node-clock.ts";
import { unexpiredOf } from "./row-writer.ts";
import type { BucketRow, RowResult } from "./row-writer.ts";
import { rowText } from "./row.ts";

/** Enough rows to show whether the file was parsed as intended. */
const SHOWN_MAX = 3;

/** Stores nothing, and shows what the first rows would store. */
export class DryWriter {
  readonly #show: (text: string) => Promise<void>;
  /** The local clock, because a dry run contacts no node. */
  readonly #clock = new NodeClock(undefined);
  #shown = 0;

  constructor(show: (text: string) => Promise<void>) {
    this.#show = show;
  }

  async write(row: BucketRow): Promise<RowResult> {
    const expired = unexpiredOf(row, this.#clock.now()).length === 0;
    this.#shown += 1;
    if (this.#shown <= SHOWN_MAX) await this.#show(rowText(row));
    return { retried: false, expired };
  }
}
