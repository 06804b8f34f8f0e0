import type { HlcTimestamp } from "../core/hlc.ts";
import type { RecordKey } from "../core/record-key.ts";
import type { PastWrite, RecentWrites } from "../core/version/recent-writes.ts";
import type { KvRecord } from "../core/version/record.ts";
import type { WriteIdHash } from "../core/version/write-identity.ts";

/** The write ids that have left the recent writes of this node's records (docs/design/017-write-ids.md). */
export interface EvictedWrites {
  /** Remembers the entries of `before` that are older than all of `after`. */
  noteEvicted(key: RecordKey, before: RecentWrites, after: RecentWrites): void;
  find(key: RecordKey, idHash: WriteIdHash): PastWrite | undefined;
  /**
   * Every write of the key that this node has stored in this many milliseconds is listed in the record, or is found here.
   *
   * @param fence the highest write fence
   */
  knownMs(key: RecordKey, record: KvRecord | undefined, fence: HlcTimestamp): number;
  /** The same three for the write-id window of a counter. */
  noteEvictedIncrements(key: RecordKey, before: Uint8Array, after: Uint8Array): void;
  findIncrement(key: RecordKey, idHash: WriteIdHash): PastWrite | undefined;
  incrementsKnownMs(key: RecordKey, fence: HlcTimestamp): number;
}
