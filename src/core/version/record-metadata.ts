import { EMPTY_BYTES } from "../encoding/bytes.ts";
import type { RecordKey } from "../record-key.ts";
import { encodeRecord, headOf } from "./lww/lww-record.ts";
import type { KvRecord } from "./record.ts";
import { encodeStrong } from "./strong/strong-record.ts";
import { Sibling } from "./siblings/sibling.ts";
import { encodeSiblings } from "./siblings/siblings-record.ts";
import type { Version } from "./version.ts";
import { withoutStaged } from "./strong/intent.ts";

/**
 * The record without its values. Merging metadata yields the same versions as merging the full records, because values
 * break a tie between two versions only if everything else is equal.
 *
 * @param withRecent keeps the recent writes and increments; two such results are equal exactly when the records are
 */
export function metadataOf(key: RecordKey, record: KvRecord, withRecent = false): KvRecord {
  // A listing does this for every key.
  if (record.mode === "lww" && record.recentAt > 0 && !withRecent) return headOf(key, record);
  const recent = withRecent ? record.recent : EMPTY_BYTES;
  if (record.mode === "lww") return encodeRecord(key, withoutValue(record.version), recent);
  if (record.mode === "strong") {
    const { promised, accepted, held } = record;
    const metadata = held && encodeRecord(key, withoutValue(held.version), recent);
    const window = withRecent ? record.window : undefined;
    return encodeStrong(key, {
      promised,
      accepted,
      held: metadata,
      window,
      intent: withoutStaged(record.intent),
    });
  }
  const entries = record.entries.map((entry) => ({
    ...entry,
    siblings: entry.siblings.map(({ version }) => Sibling.of(withoutValue(version))),
  }));
  return encodeSiblings(key, entries, recent, record.retried, record.prunedUpTo);
}

export function withoutValue(version: Version): Version {
  const { content } = version;
  if (content === undefined) return version;
  return { ...version, content: { ...content, value: EMPTY_BYTES } };
}
