import { holdersNeeded } from "../../core/changes/coverage.ts";
import {
  covers,
  isStable,
  mergedOf,
  type ReplicaVersions,
} from "../../core/changes/replica-versions.ts";
import { KvError } from "../../core/errors.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { ReplicaSet } from "../../core/layout/replica-set.ts";
import { hidesExpiredLease, type Mirror } from "../../core/mirror/mirror.ts";
import { keyOfRecordKey, partitionOfRecordKey, type RecordKey } from "../../core/record-key.ts";
import { withoutValue } from "../../core/version/metadata-record.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { needsValues, viewOf } from "../../core/version/view.ts";
import type { Change } from "../../ports/operations.ts";
import type { Clock, Instant } from "../../ports/clock.ts";

/** Limit on concurrent reads of keys whose replicas differ. */
const READS_MAX = 16;

/** A slow replica may have used up a short timeout. Without some time for the reads, such a subscriber would never advance. */
const READS_MS_MIN = 300;

/** When the reads of a request with this deadline must end. */
export function readsUntil({ endsAt }: { readonly endsAt: Instant }, clock: Clock): Instant {
  return Math.max(endsAt, clock.now() + READS_MS_MIN);
}

/** Reads the key from this many replicas, with read repair. @throws KvError as a read does */
export type ReadAndRepair = (
  key: RecordKey,
  replicas: number,
  until?: Instant,
) => Promise<KvRecord | undefined>;

interface ResolvePlan {
  readonly replicasOf: (partition: number) => ReplicaSet;
  /** The highest clock reading among the responding replicas. */
  readonly now: HlcTimestamp;
  readonly mirror?: Mirror | undefined;
  /** From {@link readsUntil}. Without it, each read has the node's default timeout. */
  readonly until?: Instant;
}

export interface ResolvedChanges {
  readonly changes: readonly Change[];
  /** Keys whose state cannot be determined at the moment, with the cause. */
  readonly unresolved: ReadonlyMap<RecordKey, KvError>;
}

/**
 * Determines a state for each key that later reads will not contradict: what a read would return, and at least as new
 * as anything that a replica reported.
 */
export async function resolveChanges(
  replicaVersions: readonly ReplicaVersions[],
  { replicasOf, now, mirror, until }: ResolvePlan,
  readAndRepair: ReadAndRepair,
): Promise<ResolvedChanges> {
  const changes = new Map<RecordKey, Change>();
  const unresolved = new Map<RecordKey, KvError>();
  const toRead: (ReplicaVersions & { readonly holders: number })[] = [];
  const changeOf = ({ key }: ReplicaVersions, record: KvRecord | undefined): Change => {
    const { version, expired, siblings } = viewOf(record, now);
    return {
      key: keyOfRecordKey(key),
      version: version && withoutValue(version),
      expired: expired || hidesExpiredLease(mirror, record, now),
      siblings: siblings.map(withoutValue),
    };
  };
  for (const versions of replicaVersions) {
    const holders = holdersNeeded(replicasOf(partitionOfRecordKey(versions.key)));
    const merged = mergedOf(versions);
    const isKnown = isStable(versions, holders, now) && !needsValues(merged, now);
    if (isKnown) changes.set(versions.key, changeOf(versions, merged));
    else toRead.push({ ...versions, holders });
  }
  const read = async (versions: (typeof toRead)[number]): Promise<void> => {
    const { key, holders, records } = versions;
    try {
      // A normal read could use fewer replicas, but the version that they agree on might exist only on their disks.
      const found = await readAndRepair(key, Math.max(records.length, holders), until);
      if (!covers(found, versions)) {
        throw new KvError(
          "read-unconfirmed",
          "a newer version exists on a replica that could not be read",
        );
      }
      changes.set(key, changeOf(versions, found));
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      unresolved.set(key, error);
    }
  };
  const rest = toRead.values();
  const work = async (): Promise<void> => {
    for (const versions of rest) await read(versions);
  };
  await Promise.all(Array.from({ length: Math.min(READS_MAX, toRead.length) }, work));
  return { changes: replicaVersions.flatMap(({ key }) => changes.get(key) ?? []), unresolved };
}
