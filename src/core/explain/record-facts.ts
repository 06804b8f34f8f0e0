import { hash64 } from "../encoding/hash.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { WriteId } from "../ids.ts";
import { dotOf, type Dot } from "../version/dot.ts";
import { RECENT_ENTRY_BYTES } from "../version/recent-writes.ts";
import { digestOf, type KvRecord } from "../version/record.ts";
import { isHidden } from "../version/view.ts";
import type { Content, Version } from "../version/version.ts";

// Describes one replica's record: its versions, their sizes and their expiry. This is part of a key's explanation, the
// report that shows an operator what each replica stores (`explanation.ts`).

/** The clock against which expiry is checked: the replica's or the coordinator's. */
type ClockOwner = "replica" | "coordinator";

/** A description of a replica's record, without the value bytes. */
export interface RecordFacts {
  readonly bytes: number;
  /** Covers everything by which two records can differ: equal exactly when no merge would change either. */
  readonly digest: string;
  /** How many write ids the record keeps to recognise retries. */
  readonly recentWrites: number;
  readonly versions: readonly VersionFacts[];
}

export interface VersionFacts extends Dot {
  readonly writeId: WriteId;
  /** undefined: a tombstone. */
  readonly content: ContentFacts | undefined;
  readonly expiresAt: number | undefined;
  /** The clocks according to which the version has expired; empty if it is live. */
  readonly expiredBy: readonly ClockOwner[];
}

interface ContentFacts {
  readonly bytes: number;
  readonly contentType: string | undefined;
  readonly contentEncoding: string | undefined;
}

type ExpiryClocks = Readonly<Record<ClockOwner, HlcTimestamp>>;

export function recordFacts(record: KvRecord, clocks: ExpiryClocks): RecordFacts {
  return {
    bytes: record.bytes.length,
    digest: hash64(digestOf(record)),
    recentWrites: record.recent.length / RECENT_ENTRY_BYTES,
    versions: versionsOf(record).map((version) => versionFacts(version, clocks)),
  };
}

export function versionsOf(record: KvRecord | undefined): readonly Version[] {
  return record?.versions ?? [];
}

export function dotsOf(record: KvRecord | undefined): readonly Dot[] {
  return versionsOf(record).map(dotOf);
}

function versionFacts(version: Version, clocks: ExpiryClocks): VersionFacts {
  const { actor, timestamp, writeId, content, expiresAt } = version;
  const owners = ["replica", "coordinator"] as const;
  return {
    actor,
    timestamp,
    writeId,
    content: content === undefined ? undefined : contentFacts(content),
    expiresAt,
    expiredBy: owners.filter((owner) => isHidden(version, clocks[owner])),
  };
}

function contentFacts({ value, contentType, contentEncoding }: Content): ContentFacts {
  return { bytes: value.length, contentType, contentEncoding };
}
