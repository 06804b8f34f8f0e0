import type { HlcTimestamp } from "../hlc.ts";
import type { KvRecord } from "./record.ts";
import { kindOfLease } from "./strong/lease.ts";
import { isExpired, type Version } from "./version.ts";
import { writeIdentity } from "./write-identity.ts";

/** A record as a client sees it: without the versions that are deleted or expired, and without duplicates. */
export interface RecordView {
  /**
   * The single value or, if there is none, the newest tombstone or expired value; undefined if there are several values
   * or no versions.
   */
  readonly version: Version | undefined;
  readonly expired: boolean;
  /** All values of a `siblings` record, newest first, without tombstones and expired values. */
  readonly siblings: readonly Version[];
  /** The record has a version that is not shown, or only as absent, because it has expired. */
  readonly hidesExpired: boolean;
}

const NOTHING: RecordView = {
  version: undefined,
  expired: false,
  siblings: [],
  hidesExpired: false,
};

/**
 * What a read returns for a record at this clock reading. Two versions with the same write id and content are attempts
 * of one write, and are returned as one. The record and its context keep both until a write that has seen them
 * supersedes them.
 */
export function viewOf(record: KvRecord | undefined, clock: HlcTimestamp): RecordView {
  if (record === undefined) return NOTHING;
  if (record.mode !== "siblings") {
    const { version } = record;
    if (version === undefined) return NOTHING;
    const expired = isHidden(version, clock);
    return { version, expired, siblings: [], hidesExpired: expired };
  }
  const newestFirst = record.versions.toSorted(
    (a, b) => b.timestamp - a.timestamp || (a.actor < b.actor ? 1 : -1),
  );
  const siblings = withoutDuplicates(newestFirst.filter((version) => isAlive(version, clock)));
  const hidesExpired = newestFirst.some((version) => isExpired(version, clock));
  const [newest] = newestFirst;
  if (siblings.length === 0 && newest !== undefined) {
    return { version: newest, expired: isExpired(newest, clock), siblings, hidesExpired };
  }
  const version = siblings.length === 1 ? siblings[0] : undefined;
  return { version, expired: false, siblings, hidesExpired };
}

/** Whether a reader finds a value, or several, at this reading of the clock. */
export function isLive(record: KvRecord, clock: HlcTimestamp): boolean {
  // A listing calls this for every record, so the common case uses the record's flags and decodes no version.
  if (record.mode === "lww" && !record.expires) return !record.isDeleted;
  return record.versions.some((version) => isAlive(version, clock));
}

/** Whether metadata is not enough to determine the view, because only values distinguish versions with one write id. */
export function needsValues(metadata: KvRecord | undefined, clock: HlcTimestamp): boolean {
  if (metadata?.mode !== "siblings") return false;
  const alive = metadata.versions.filter((version) => isAlive(version, clock));
  return new Set(alive.map(({ writeId }) => writeId)).size < alive.length;
}

function isAlive(version: Version, clock: HlcTimestamp): boolean {
  return version.content !== undefined && !isHidden(version, clock);
}

/**
 * Whether readers treat the version as expired. The exception is a lease that a client requested as exclusive. The wall
 * clock does not end it, so it is live until its tombstone is written.
 */
export function isHidden(version: Version, clock: HlcTimestamp): boolean {
  return isExpired(version, clock) && kindOfLease(version.lease) !== "requested";
}

/** Removes duplicate attempts of the same write. */
export function withoutDuplicates(newestFirst: readonly Version[]): readonly Version[] {
  return newestFirst.filter(
    (version, at) => !newestFirst.slice(0, at).some((newer) => isSameWrite(newer, version)),
  );
}

/** Two contents under one write id are a client's mistake, and no reason to hide what was acknowledged. */
function isSameWrite(a: Version, b: Version): boolean {
  return a.writeId === b.writeId && contentHashOf(a) === contentHashOf(b);
}

/** The TTL is excluded, because versions store only their expiry, which differs between attempts. */
function contentHashOf({ writeId, content }: Version): number {
  return writeIdentity({ writeId, content, ttlSeconds: undefined }).contentHash;
}
