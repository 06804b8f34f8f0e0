import { signal, type ReadonlySignal } from "@preact/signals";
import { RecentlyDelivered } from "../../../../core/limits/recently-delivered.ts";
import type { NamedKey } from "../names/byte-text.ts";
import { changeOf, type Change } from "./change.ts";

/** The maximum number of changes kept. Older ones are dropped. */
export const CHANGES_MAX = 300;

export interface ChangesResponse {
  readonly changes: readonly NamedKey[];
  readonly cursor: string;
  /** Whether the subscriber has caught up. */
  readonly current: boolean;
  /** Some partitions have no quorum, so their changes come later. */
  readonly partial?: true;
}

/** @param values whether to include the value with each change */
export type ReadChanges = (
  since: string,
  values: boolean,
  signal: AbortSignal,
) => Promise<ChangesResponse>;

export interface NumberedChange extends Change {
  /** The sequence number of the change on this page. */
  readonly number: number;
}

/** Collects changes, newest first. After a pause, it resumes from its cursor. */
export class Subscriber {
  readonly #read: ReadChanges;
  readonly #changes = signal<readonly NumberedChange[]>([]);
  readonly #hasGap = signal(false);
  readonly #isPartial = signal(false);
  #cursor = "now";
  #isBehind = false;
  #count = 0;
  /** The feed can deliver a change more than once. */
  readonly #delivered = new RecentlyDelivered();

  constructor(read: ReadChanges) {
    this.#read = read;
  }

  get changes(): ReadonlySignal<readonly NumberedChange[]> {
    return this.#changes;
  }

  /** Whether changes are missing from the list because the node rejected a cursor. */
  get hasGap(): ReadonlySignal<boolean> {
    return this.#hasGap;
  }

  /** Whether the changes of some partitions are delayed, because those have no quorum. */
  get isPartial(): ReadonlySignal<boolean> {
    return this.#isPartial;
  }

  /** Makes one long-poll request, and adds its changes to the list. */
  async poll(end: AbortSignal): Promise<void> {
    // Omit the values while catching up, to reach the end sooner.
    const response = await this.#read(this.#cursor, !this.#isBehind, end);
    const { changes, cursor, current, partial = false } = response;
    end.throwIfAborted();
    this.#cursor = cursor;
    this.#isBehind = !current && !partial;
    this.#isPartial.value = partial;
    const added = changes
      .map(changeOf)
      .filter(({ key, state }) => this.#delivered.add(key, state))
      // The feed does not order the changes of different keys.
      .toSorted((a, b) => (a.at ?? "").localeCompare(b.at ?? ""))
      .map((change) => ({ ...change, number: this.#count++ }));
    if (added.length === 0) return;
    this.#changes.value = [...added.toReversed(), ...this.#changes.value].slice(0, CHANGES_MAX);
  }

  /** Restarts from the current position after the cursor has become too old. */
  skip(): void {
    this.#hasGap.value = true;
    this.#cursor = "now";
    this.#isBehind = false;
  }
}
