import type { KvError } from "../../core/errors.ts";

/** How a subscriber or a watch stands. */
export type FeedStatus =
  /** It has every write that was acknowledged before its latest request. */
  | { readonly state: "current" }
  /** It is reading a snapshot or a backlog. */
  | { readonly state: "behind" }
  /** Some partitions have no quorum. It gets the changes of the others. */
  | { readonly state: "partial" }
  /** Its requests fail, and it keeps trying. */
  | { readonly state: "retrying"; readonly error: KvError };

/** Passes a status on only if its state differs from the previous one. */
export class StatusReporter {
  readonly #onStatus: ((status: FeedStatus) => void) | undefined;
  #state: FeedStatus["state"] | undefined;

  constructor(onStatus: ((status: FeedStatus) => void) | undefined) {
    this.#onStatus = onStatus;
  }

  get state(): FeedStatus["state"] | undefined {
    return this.#state;
  }

  report(status: FeedStatus): void {
    if (status.state === this.#state) return;
    this.#state = status.state;
    this.#onStatus?.(status);
  }
}
