import type { BucketName } from "../../../../core/ids.ts";
import { TurnoverMap } from "../../../../core/limits/turnover-map.ts";
import { isInBucket, type RecordKey } from "../../../../core/record-key.ts";
import type { KvRecord } from "../../../../core/version/record.ts";
import { keyOfText, keyTextOf, type KeyText } from "../../../../core/version/strong/intent.ts";
import type { Clock, Instant } from "../../../../ports/clock.ts";
import { NO_INTENTS } from "../../../../core/version/strong/intent-list.ts";

/** Stands for the intents of a key from the index on disk, which has no ids. */
const UNKNOWN_ID = "";

/**
 * The keys whose register on this replica may have an intent, and since when. `IntentRecovery` uses this list to end
 * the transactions of failed coordinators, so its size is limited by the transactions in flight.
 */
export class OpenIntents {
  /** false while the index on disk may list more keys. `IntentRecovery` calls {@link add} for those, and sets this. */
  isComplete = false;
  readonly #clock: Clock;
  readonly #startedAt: Instant;
  /** By key and id. A busy key may never be without intents, so each has its own time. */
  readonly #since = new TurnoverMap<KeyText, ReadonlyMap<string, Instant>>();

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#startedAt = clock.now();
  }

  /** To be called for every change of a record. */
  note(text: KeyText, before: KvRecord | undefined, after: KvRecord | undefined): void {
    const old = before?.mode === "strong" ? before.intents : NO_INTENTS;
    const next = after?.mode === "strong" ? after.intents : NO_INTENTS;
    if (next.length === 0) {
      if (old.length > 0) this.#since.delete(text);
      return;
    }
    const known = this.#since.get(text);
    // An intent from before a restart must be listed too: `add` skips this key from now on, so a drain would miss it.
    const sinceOf = (id: string): Instant =>
      known?.get(id) ?? (old.some((it) => it.id === id) ? this.#startedAt : this.#clock.now());
    const since = new Map<string, Instant>();
    for (const { id } of next) since.set(id, sinceOf(id));
    this.#since.set(text, since);
  }

  /** Adds a key from the index on disk. */
  add(key: RecordKey): void {
    if (!this.has(key)) this.#since.set(keyTextOf(key), new Map([[UNKNOWN_ID, this.#clock.now()]]));
  }

  /** Removes a key that turned out to have no intent, unless it has got one after this instant. */
  dismiss(key: RecordKey, readAt: Instant): void {
    const text = keyTextOf(key);
    const times = this.#since.get(text)?.values() ?? [];
    if (Math.max(...times) < readAt) this.#since.delete(text);
  }

  has(key: RecordKey): boolean {
    return this.#since.size > 0 && this.#since.get(keyTextOf(key)) !== undefined;
  }

  /** Whether the intent was stored by this instant. One without a time is from before the restart. */
  wasStoredBy(instant: Instant, key: RecordKey, id: string): boolean {
    return (this.#since.get(keyTextOf(key))?.get(id) ?? -Infinity) <= instant;
  }

  /** The keys with an intent that was stored by this instant. */
  keysUpTo(instant: Instant, bucket?: BucketName): readonly RecordKey[] {
    return [...this.#since.entries()]
      .flatMap(([text, since]) => (Math.min(...since.values()) <= instant ? [keyOfText(text)] : []))
      .filter((key) => bucket === undefined || isInBucket(key, bucket));
  }
}
