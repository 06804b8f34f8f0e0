import type { BucketProperties } from "../buckets/bucket.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { RecordKey } from "../record-key.ts";
import type { KvRecord } from "../version/record.ts";
import type { Checkpoint } from "./checkpoint.ts";
import type { Mirror, MirrorRole } from "./mirror.ts";

// The requests that a mirror's site sends to its peer, and their responses. All of them only read: a site polls its
// peer's state and pulls its records. `core/messages/mirror.ts` encodes them.

export interface SiteRequest {
  /**
   * - `state` requests no records.
   * - `changes` reads the change feed from the cursor in `after`.
   * - `drain` does the same from every replica, if all are available. A planned promotion, in which the writable and
   *   the read-only site swap roles, uses it to miss no write.
   * - `scan` reads all keys in order, after the key in `after` (base64url).
   * - `buckets` lists all buckets, whichever bucket it is sent for.
   */
  readonly kind: "state" | "changes" | "drain" | "scan" | "buckets";
  readonly after?: string | undefined;
  /** Always sent. A site that omits it cannot store the current `siblings` records, and is refused. */
  readonly prunes?: boolean | undefined;
}

export interface PeerBucket {
  readonly bucket: string;
  /** null: it has no mirror. */
  readonly role: MirrorRole | null;
}

export interface KeyedRecord {
  readonly key: RecordKey;
  readonly record: KvRecord;
}

/** What a site reports about itself. `mirror` is its own state, and `checkpoint` how far it has received. */
export interface SiteState {
  readonly mirror: Mirror;
  readonly properties: BucketProperties;
  readonly wallMs: number;
  /**
   * At least the site's clock, its write fence and `mirror.timestampFloor`. When the peer takes over, it derives from
   * this the lowest timestamp for its own writes (`floorAbove`).
   */
  readonly timestamp: HlcTimestamp;
  readonly checkpoint: Checkpoint;
  /** The last failure of the site's worker, the member that runs the mirror. */
  readonly problem?: string | undefined;
  /** The name of the user who has sent the request; undefined if the site has no users. */
  readonly requester?: string | undefined;
  /** The site's last poll reached the mirror that it is paired with. */
  readonly reachesPeer?: boolean | undefined;
  /** Always sent, because a site of 0.12.0 refuses one that omits it. */
  readonly knowsCanonicalIds?: boolean | undefined;
  /** The site is finalised at 0.12.0 or later. Any other derives other ids from an `Idempotency-Key`, and is refused. */
  readonly knowsCurrentIds?: boolean | undefined;
}

export interface RecordPage {
  readonly records: readonly KeyedRecord[];
  /** The `after` of the next request; undefined at the end of a scan, and if the site sends no changes now. */
  readonly next?: string | undefined;
  /**
   * Set if the page reaches the end of the change feed: the site's clock and GC watermark before it read the members'
   * change logs. The receiver records them as the time and the timestamp up to which its copy is complete.
   */
  readonly end?:
    | { readonly wallMs: number; readonly watermark: HlcTimestamp; readonly isDrain: boolean }
    | undefined;
  /**
   * Set in place of `end` if the page reaches the end of the available change logs, but those of these members could
   * not be read. Acknowledged writes that only they stored may still be missing.
   */
  readonly missingMembers?: readonly string[] | undefined;
}

export type SiteResponse = SiteState & RecordPage;
