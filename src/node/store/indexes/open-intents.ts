import type { BucketName } from "../../../core/ids.ts";
import { isInBucket, type RecordKey } from "../../../core/record-key.ts";
import type { KvRecord } from "../../../core/version/record.ts";
import { keyOfText, keyTextOf, type KeyText } from "../../../core/version/strong/intent.ts";
import type { Clock, Instant } from "../../../ports/clock.ts";

/**
 * The keys whose register on this replica may have an intent, and since when. An intent is the lock and staged write of
 * a transaction that has not ended. `IntentRecovery` uses this list to end the transactions of failed coordinators, so
 * its size is limited by the transactions in flight.
 */
export class OpenIntents {
  /** false while the index on disk may list more keys. `IntentRecovery` calls {@link add} for those, and sets this. */
  isComplete = false;
  readonly #clock: Clock;
  readonly #since = new Map<KeyText, Instant>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** To be called for every change of a record. */
  note(key: RecordKey, before: KvRecord | undefined, after: KvRecord | undefined): void {
    const old = before?.mode === "strong" ? before.intent : undefined;
    const next = after?.mode === "strong" ? after.intent : undefined;
    if (old?.id === next?.id) return;
    if (next === undefined) this.#since.delete(keyTextOf(key));
    else this.#since.set(keyTextOf(key), this.#clock.now());
  }

  /** Adds a key from the index on disk. */
  add(key: RecordKey): void {
    if (!this.has(key)) this.#since.set(keyTextOf(key), this.#clock.now());
  }

  /** Removes a key that turned out to have no intent, unless it has got one after this instant. */
  dismiss(key: RecordKey, readAt: Instant): void {
    const text = keyTextOf(key);
    if ((this.#since.get(text) ?? Infinity) < readAt) this.#since.delete(text);
  }

  has(key: RecordKey): boolean {
    return this.#since.size > 0 && this.#since.has(keyTextOf(key));
  }

  /** The keys whose intent was stored by this instant. */
  keysUpTo(instant: Instant, bucket?: BucketName): readonly RecordKey[] {
    return [...this.#since]
      .flatMap(([text, since]) => (since <= instant ? [keyOfText(text)] : []))
      .filter((key) => bucket === undefined || isInBucket(key, bucket));
  }
}
