import { cursorText } from "../../src/core/changes/change-cursor.ts";
import { NO_TIMESTAMP } from "../../src/core/hlc.ts";
import {
  BUCKET_NAME_LENGTH_MAX,
  KEY_BYTES_MAX,
  parseBucketName,
  parseKey,
  parseNodeId,
} from "../../src/core/ids.ts";
import { MEMBERS_MAX } from "../../src/core/layout/member-change.ts";

/**
 * The longest request that a subscriber has to send: in a snapshot, with the longest prefix. By default the cluster is
 * replacing all of its members, so both the old and the new ones are in the cursor.
 */
export function longestChangesRequest({
  members = 2 * MEMBERS_MAX,
  idLength = 31,
  isPartial = false,
} = {}): {
  readonly target: string;
  readonly cursor: string;
} {
  const bucket = parseBucketName("b".repeat(BUCKET_NAME_LENGTH_MAX));
  const prefix = parseKey(new Uint8Array(KEY_BYTES_MAX).fill(0xff));
  const ids = Array.from({ length: members }, (_, at) =>
    parseNodeId(`${at}`.padStart(idLength, "n")),
  );
  const clusterConfig = { finalisation: { release: "0.11.0", identity: "0".repeat(16) } };
  const positions = new Map(ids.map((id) => [id, { directory: "0".repeat(16), number: 1 }]));
  const cursor = cursorText(
    { feed: { bucket, prefix }, clusterConfig, members: ids },
    {
      since: 1,
      deliveredUpTo: NO_TIMESTAMP,
      members: positions,
      partial: isPartial ? { ahead: positions, skipped: new Set() } : undefined,
      snapshot: { deliveredUpTo: NO_TIMESTAMP, after: prefix, hasCopy: true },
    },
  );
  const query = `prefix=${"%ff".repeat(KEY_BYTES_MAX)}&since=${cursor}&values`;
  return { target: `/v1/changes/${bucket}?${query}&limit=1000&wait&timeout=30000`, cursor };
}
