import { timestampOfMs, type HlcTimestamp } from "../hlc.ts";
import type { RecordKey } from "../record-key.ts";
import { encodeRecord, type LwwRecord } from "../version/lww/lww-record.ts";
import type { KvRecord } from "../version/record.ts";
import { Sibling } from "../version/siblings/sibling.ts";
import { encodeSiblings, type SiblingsRecord } from "../version/siblings/siblings-record.ts";
import { encodeStrong } from "../version/strong/strong-record.ts";
import { isExpired, type Version, type VersionRef } from "../version/version.ts";
import type { ReplacedVersion } from "./entry.ts";
import { isSameRef, refOf } from "./origin.ts";

// How one version replaces another: which versions a merge loses, and how a `strong` version names its parent.

const NONE: readonly ReplacedVersion[] = [];

/**
 * The versions that `loser` has, and that the merge or the accepted proposal `winner` has replaced.
 *
 * @param expiredUpTo siblings that have expired by then may have been removed without a write
 */
export function replacedVersions(
  loser: KvRecord,
  winner: KvRecord,
  expiredUpTo: HlcTimestamp,
): readonly ReplacedVersion[] {
  if (loser === winner || loser.mode !== winner.mode) return NONE;
  if (loser.mode === "siblings")
    return replacedSiblings(loser, winner as SiblingsRecord, expiredUpTo);
  if (loser.mode === "lww") {
    const { version } = loser;
    const isKept = winner.versions.some((other) => isSameVersion(version, other));
    return isKept ? NONE : [{ version, replacedAt: winner.timestamp }];
  }
  // Decided versions have rising timestamps. So this is the same version, or one whose proposal was abandoned.
  if (winner.timestamp <= loser.timestamp) return NONE;
  const { version } = loser;
  if (version === undefined || isExpiryTombstone(version)) return NONE;
  // An expiry's tombstone has nearly the timestamp of its value, which was visible for longer.
  const expiredAt = winner.versions.some(isExpiryTombstone) ? (version.expiresAt ?? 0) : 0;
  const replacedAt = Math.max(winner.timestamp, timestampOfMs(expiredAt)) as HlcTimestamp;
  return [{ version, replacedAt }];
}

function replacedSiblings(
  loser: SiblingsRecord,
  winner: SiblingsRecord,
  expiredUpTo: HlcTimestamp,
): readonly ReplacedVersion[] {
  const { lastWriteAt, siblings } = winner;
  return loser.siblings.flatMap(({ actor, timestamp, version }) => {
    const kept = siblings.find((other) => other.timestamp === timestamp && other.actor === actor);
    const hasLostValue = version.content !== undefined && kept?.version.content === undefined;
    if ((kept !== undefined && !hasLostValue) || isEmptiedSibling(version)) return [];
    const expiredAt = isExpired(version, expiredUpTo) ? (version.expiresAt ?? 0) : 0;
    return { version, replacedAt: Math.max(lastWriteAt, timestampOfMs(expiredAt)) as HlcTimestamp };
  });
}

function isSameVersion(a: Version, b: Version): boolean {
  return a.timestamp === b.timestamp && a.actor === b.actor && a.writeId === b.writeId;
}

/**
 * For a `strong` version: whether it is the tombstone of an expiry (`expiryOf`), which is no version of its own. A
 * delete has an origin, unless it predates the history, and then it makes no difference.
 */
export function isExpiryTombstone({ content, origin }: Version): boolean {
  return content === undefined && origin === undefined;
}

/** For a `siblings` version: whether it is what remains of an expired value. */
export function isEmptiedSibling({ content, expiresAt }: Version): boolean {
  return content === undefined && expiresAt !== undefined;
}

/** Names a `strong` version or, for the tombstone of an expiry, the value that has expired. */
export function registerRefOf(version: Version): VersionRef {
  const ref = refOf(version);
  if (!isExpiryTombstone(version)) return ref;
  return { ...ref, timestamp: (ref.timestamp - 1) as HlcTimestamp };
}

/**
 * The value of a register's next proposal, in which a new version names the one that it replaces.
 *
 * Invariant: the parents of a decided version are exactly the decided versions before it, and each was on a majority.
 * The caller therefore has `found` accepted first if it may be undecided. Replicas cannot tell which of the versions
 * that they replace were decided: n3 alone may accept B over A, and then C over B, while n1 and n2 decide D over A. The
 * client of B may by then have been told that it was not applied. n3 records B, but D names A, so no read shows B.
 */
export function withParent(
  key: RecordKey,
  found: LwwRecord | undefined,
  next: LwwRecord | undefined,
): LwwRecord | undefined {
  if (next === undefined || next.timestamp === found?.timestamp) return next;
  const { version } = next;
  const parent = found?.version;
  const replaces = parent === undefined ? [] : [registerRefOf(parent)];
  // The value has only expired.
  if (isSameRef(registerRefOf(version), replaces[0])) return next;
  const followsExpiry =
    parent !== undefined && (isExpiryTombstone(parent) || isExpired(parent, version.timestamp));
  const wasAbsent = parent?.content === undefined || followsExpiry;
  const isPlaceholder = wasAbsent && version.content === undefined && version.origin === undefined;
  const origin = { user: version.origin?.user, replaces, followsExpiry, isPlaceholder };
  return encodeRecord(key, { ...version, origin }, next.recent);
}

/** No write of the record has a higher timestamp. */
export function lastWriteOf(record: KvRecord): HlcTimestamp {
  return record.mode === "siblings" ? record.lastWriteAt : record.timestamp;
}

/** Whether a version of the record, from this timestamp on, was written to a bucket with a history. It decodes none. */
export function hasOrigin(record: KvRecord, from = 0): boolean {
  if (record.mode === "siblings")
    return record.entries.some(({ siblings }) =>
      siblings.some((each) => each.hasOrigin && each.timestamp >= from),
    );
  return (record.mode === "lww" ? record : record.registerValue)?.hasOrigin === true;
}

/** For the other site of a mirror, which has its own users and history, and may run a release without origins. */
export function withoutOrigins(key: RecordKey, record: KvRecord): KvRecord {
  if (!hasOrigin(record)) return record;
  const plain = (version: Version): Version => ({ ...version, origin: undefined });
  if (record.mode === "lww") return encodeRecord(key, plain(record.version), record.recent);
  if (record.mode === "siblings") {
    const entries = record.entries.map((entry) => ({
      ...entry,
      siblings: entry.siblings.map(({ version }) => Sibling.of(plain(version))),
    }));
    return encodeSiblings(key, entries, record.recent, record.retried, record.prunedUpTo);
  }
  const { promised, accepted, version, window, intents } = record;
  const registerValue = version && encodeRecord(key, plain(version), record.recent);
  return encodeStrong(key, { promised, accepted, registerValue, window, intents });
}
