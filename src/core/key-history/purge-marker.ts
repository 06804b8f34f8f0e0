import { EMPTY_BYTES } from "../encoding/bytes.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { WriteId } from "../ids.ts";
import type { RecordKey } from "../record-key.ts";
import type { Dot } from "../version/dot.ts";
import { encodeRecord, type LwwRecord } from "../version/lww/lww-record.ts";

/** What a purge leaves in a key's history. It is stored as a tombstone whose write id has the three numbers. */
export interface PurgeMarker {
  /** Versions with a lower timestamp are never shown. */
  readonly keptFrom: HlcTimestamp;
  /** Earlier moments are not covered. */
  readonly coveredFrom: HlcTimestamp;
  /** The length of the purged prefix; above that of any prefix if one key was purged. */
  readonly scopeBytes: number;
}

export interface StoredMarker extends PurgeMarker {
  readonly timestamp: HlcTimestamp;
}

export function markerRecord(address: RecordKey, dot: Dot, marker: PurgeMarker): LwwRecord {
  return purgeTombstone(
    address,
    dot,
    `${marker.keptFrom}:${marker.coveredFrom}:${marker.scopeBytes}`,
  );
}

export function markerIn({ timestamp, version }: LwwRecord): StoredMarker {
  const [keptFrom = 0, coveredFrom = 0, scopeBytes = 0] = version.writeId.split(":").map(Number);
  return {
    keptFrom: keptFrom as HlcTimestamp,
    coveredFrom: coveredFrom as HlcTimestamp,
    scopeBytes,
    timestamp,
  };
}

/** Wins over any entry at this address (`mergeLww`). */
export function purgeTombstone(address: RecordKey, dot: Dot, writeId = "purge"): LwwRecord {
  const version = { ...dot, writeId: writeId as WriteId, content: undefined, expiresAt: undefined };
  return encodeRecord(address, version, EMPTY_BYTES);
}
