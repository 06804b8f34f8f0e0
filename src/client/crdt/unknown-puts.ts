import type { PutOptions } from "../calls/call-options.ts";

/** As long as the nodes remember a write id. */
const AGE_MS_MAX = 10 * 60_000;
const PUTS_MAX = 4_096;
/** Of all values together, in characters. */
const LENGTH_MAX = 32 * 1024 * 1024;

export interface SentPut {
  readonly value: string;
  /** All that must be the same in a retry. */
  readonly options: Pick<PutOptions, "writeId" | "context" | "contentType" | "ttlSeconds">;
}

/**
 * A client's puts of sets and counts that may or may not have been stored. When the application repeats such a call, the
 * same put is sent again, and the nodes recognise its write id. The value itself would not do on a busy key: it lists
 * only 32 changes, which one merge of siblings can replace. Beyond the limits, the oldest puts are forgotten.
 */
export class UnknownPuts {
  readonly #puts = new Map<string, SentPut & { readonly until: number }>();
  readonly #now: () => number;
  #length = 0;

  constructor(now: () => number) {
    this.#now = now;
  }

  get(change: string): SentPut | undefined {
    this.#forgetOld();
    return this.#puts.get(change);
  }

  set(change: string, put: SentPut): void {
    this.delete(change);
    this.#puts.set(change, { ...put, until: this.#now() + AGE_MS_MAX });
    this.#length += put.value.length;
    this.#forgetOld();
  }

  delete(change: string): void {
    this.#length -= this.#puts.get(change)?.value.length ?? 0;
    this.#puts.delete(change);
  }

  #forgetOld(): void {
    for (const [change, { until }] of this.#puts) {
      if (until > this.#now() && this.#puts.size <= PUTS_MAX && this.#length <= LENGTH_MAX) return;
      this.delete(change);
    }
  }
}
