import { RETRY_HORIZON_MS } from "../../core/attempts/attempt.ts";
import { keyedIdOf, WriteIdTable } from "../../core/attempts/write-id-table.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { TimestampQuery } from "../../core/messages/key-group.ts";
import { awakeNow, type Clock } from "../../ports/clock.ts";

/** About 10 MiB. With more queries in a minute, retries take precautions that they would not need. */
const ATTEMPTS_MAX = 2 ** 18;

/**
 * Remembers, in memory, the attempts of `lww` and `siblings` writes that have queried this replica for a timestamp, and
 * the timestamps that they may write with.
 *
 * A client that times out retries with the same write id, but its first attempt may still be alive. Say that it has
 * taken timestamp 300 and stalled. If the retry succeeded with 200, and another client then wrote with 250, the first
 * attempt could still arrive and overwrite that later write. So the response to a query has the highest timestamp of
 * the write's other attempts (`rivalOf`). The retry then stores a guard in the key's record (`raiseBarrier`), so that
 * later writes go above 300. See docs/design/017-write-ids.md.
 *
 * An entry is needed only until the retry, which a client must send within a minute (`RETRY_HORIZON_MS`), and is kept
 * for two minutes. From the retry on, the guard protects the key, however long the first attempt stalls.
 *
 * A retry that comes after the entry has expired is outside the guarantee, and `isComplete` does not detect it. The
 * risk is small. With the default timeouts, the first attempt's coordinator has long stopped sending, so its write can
 * only be in the network or on a minority of the replicas. In an `lww` bucket, that write wins only if its timestamp
 * was two minutes ahead of the retry's clock. In a `siblings` bucket, it may appear as an extra sibling.
 */
export class AttemptLog {
  readonly #clock: Clock;
  readonly #openedAt: number;
  /** When the last query arrived. */
  #now: number;
  readonly #table = new WriteIdTable({ entriesMax: ATTEMPTS_MAX, ageMsMax: 2 * RETRY_HORIZON_MS });

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#openedAt = awakeNow(clock);
    this.#now = this.#openedAt;
  }

  /** Whether the log reaches back as far as a retry can: no restart or overflow has lost an earlier attempt of it. */
  get isComplete(): boolean {
    const since = Math.max(this.#openedAt, this.#table.droppedUpTo);
    return this.#now - since >= RETRY_HORIZON_MS;
  }

  /** Records the timestamp that each attempt proposes. `attempt.tag` tells it from the write's other attempts. */
  note(queries: readonly TimestampQuery[]): void {
    const now = awakeNow(this.#clock);
    this.#now = now;
    for (const { key, idHash, attempt } of queries) {
      if (attempt === undefined || attempt.timestamp === NO_TIMESTAMP) continue;
      const entry = { timestamp: attempt.timestamp, tag: attempt.tag, flag: false };
      this.#table.add(keyedIdOf(key, idHash), entry, now);
    }
  }

  /**
   * Records the timestamp that the attempt will take if its proposed one is too low. An attempt that proposes 100 for a
   * key whose `newest` timestamp is 150 will take 151.
   */
  noteAbove({ key, idHash, attempt }: TimestampQuery, newest: HlcTimestamp): void {
    if (attempt === undefined || attempt.timestamp === NO_TIMESTAMP || attempt.timestamp > newest)
      return;
    const timestamp = (newest + 1) as HlcTimestamp;
    this.note([{ key, idHash, attempt: { tag: attempt.tag, timestamp } }]);
  }

  /** The highest timestamp of the write's other attempts; `NO_TIMESTAMP` if there are none. */
  rivalOf({ key, idHash, attempt }: TimestampQuery): HlcTimestamp {
    if (attempt === undefined) return NO_TIMESTAMP;
    return this.#table.highestWithout(keyedIdOf(key, idHash), attempt.tag);
  }
}
