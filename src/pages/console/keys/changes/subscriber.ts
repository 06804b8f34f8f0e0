import { signal } from "@preact/signals";
import type { ReadonlySignal } from "@preact/signals";
import { RecentlyDelivered } from "../../../../core/limits/recently-delivered.ts";
import type { NamedKey } from "../names/byte-text.ts";
import { changeOf } from "./change.ts";
import type { Change } from "./change.ts";

/** Older ones are forgotten. */
export const CHANGES_MAX = 300;

export interface ChangesResponse {
  readonly changes: readonly NamedKey[];
  readonly cursor: string;
  /** There is nothing newer yet. */
  readonly current: boolean;
}

/** @param values whether each change comes with what the key holds */
export type ReadChanges = (
  since: string,
  values: boolean,
  signal: AbortSignal,
) => Promise<ChangesResponse>;

export interface NumberedChange extends Change {
  /** How many came before it. */
  readonly number: number;
}

/** Collects what changes, the newest first. It can be stopped and goes on where it was. */
export class Subscriber {
  readonly #read: ReadChanges;
  readonly #changes = signal<readonly NumberedChange[]>([]);
  readonly #hasGap = signal(false);
  #cursor = "now";
  #isCurrent = true;
  #count = 0;
  /** A change may come again. */
  readonly #told = new RecentlyDelivered();

  constructor(read: ReadChanges) {
    this.#read = read;
  }

  get changes(): ReadonlySignal<readonly NumberedChange[]> {
    return this.#changes;
  }

  /** Whether changes are missing from the list, because a cursor was refused. */
  get hasGap(): ReadonlySignal<boolean> {
    return this.#hasGap;
  }

  /** Asks once, and waits for news if there are none. */
  async follow(end: AbortSignal): Promise<void> {
    // Whoever has to catch up wants to get to the end, not to see what was there on the way.
    const { changes, cursor, current } = await this.#read(this.#cursor, this.#isCurrent, end);
    end.throwIfAborted();
    this.#cursor = cursor;
    this.#isCurrent = current;
    const news = changes
      .map(changeOf)
      .filter(({ key, state }) => this.#told.add(key, state))
      // Those of different keys come in no order.
      .toSorted((a, b) => (a.at ?? "").localeCompare(b.at ?? ""))
      .map((change) => ({ ...change, number: this.#count++ }));
    if (news.length === 0) return;
    this.#changes.value = [...news.toReversed(), ...this.#changes.value].slice(0, CHANGES_MAX);
  }

  /** Goes on with what changes from now on: too much has happened meanwhile. */
  skip(): void {
    this.#hasGap.value = true;
    this.#cursor = "now";
    this.#isCurrent = true;
  }
}
