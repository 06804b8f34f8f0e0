import { holdersNeeded } from "../../core/buckets/quorum-sizes.ts";
import {
  covers,
  isStable,
  localRecordOf,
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

/**
 * The minimum time for the reads of keys whose replicas differ. With a timeout of 100 ms, waiting for one slow member's
 * log can use up the whole request. If the reads then got no time, every retry would fail at the same key, and the
 * subscriber would never advance.
 */
const READS_MS_MIN = 300;

/** When the reads of a request must end, which may be after its deadline. */
export function readsUntil(deadline: Instant, clock: Clock): Instant {
  return Math.max(deadline, clock.now() + READS_MS_MIN);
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
  /** Set if the bucket is replicated to or from another cluster. */
  readonly mirror?: Mirror | undefined;
  /** Keeps the value of a version that the local replica has reported in full. Other values are always left out. */
  readonly withValues?: boolean | undefined;
  /** From {@link readsUntil}. Without it, each read has the node's default timeout. */
  readonly until?: Instant;
}

interface ResolvedChanges {
  readonly changes: readonly Change[];
  /** Keys whose state cannot be determined at the moment, with the cause. */
  readonly unresolved: ReadonlyMap<RecordKey, KvError>;
}

/**
 * Determines the version that a change feed page delivers for each key.
 *
 * That version must be one that later reads do not contradict, and at least as new as anything that a replica reported.
 * If enough replicas already have the newest version, their metadata suffices. Otherwise the key is read with read
 * repair. Suppose that a failed write has reached only n1. If the feed delivered it as it is and n1 then lost its disk,
 * the subscriber would keep a value that no read ever returns. If the feed skipped it, the cursor would pass n1's log
 * entry although the write can still take effect.
 */
export async function resolveChanges(
  replicaVersions: readonly ReplicaVersions[],
  plan: ResolvePlan,
  readAndRepair: ReadAndRepair,
): Promise<ResolvedChanges> {
  const { replicasOf, now, until } = plan;
  const changes = new Map<RecordKey, Change>();
  const unresolved = new Map<RecordKey, KvError>();
  const toRead: { readonly versions: ReplicaVersions; readonly holders: number }[] = [];
  for (const versions of replicaVersions) {
    // How many replicas must store a version for every later read to see it.
    const holders = holdersNeeded(replicasOf(partitionOfRecordKey(versions.key)));
    const merged = mergedOf(versions);
    // The reported metadata suffices if `holders` replicas agree on it, unless two siblings have the same write id:
    // only their values tell a retry from a client that reused the id for another write.
    const isKnown = isStable(versions, merged, holders, now) && !needsValues(merged, now);
    if (!isKnown) {
      toRead.push({ versions, holders });
      continue;
    }
    const local = plan.withValues === true ? localRecordOf(versions, merged) : undefined;
    changes.set(versions.key, changeOf(versions.key, local ?? merged, plan));
  }
  const read = async (versions: ReplicaVersions, holders: number): Promise<void> => {
    const { key, records } = versions;
    try {
      // Read from as many replicas as have reported. A read from only R of them might miss the one with the newest
      // version, or return a version that too few replicas store.
      const found = await readAndRepair(key, Math.max(records.length, holders), until);
      // The read must be at least as new as all reports. It may have reached other replicas than those that reported.
      if (!covers(found, versions)) {
        throw new KvError(
          "read-unconfirmed",
          "a newer version exists on a replica that could not be read",
        );
      }
      changes.set(key, withoutValues(changeOf(key, found, plan)));
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      unresolved.set(key, error);
    }
  };
  // The workers share one iterator, so each key is read once.
  const rest = toRead.values();
  const work = async (): Promise<void> => {
    for (const { versions, holders } of rest) await read(versions, holders);
  };
  await Promise.all(Array.from({ length: Math.min(READS_MAX, toRead.length) }, work));
  return { changes: replicaVersions.flatMap(({ key }) => changes.get(key) ?? []), unresolved };
}

function changeOf(
  key: RecordKey,
  record: KvRecord | undefined,
  { now, mirror }: ResolvePlan,
): Change {
  const { version, expired, siblings } = viewOf(record, now);
  return {
    key: keyOfRecordKey(key),
    version,
    // A `strong` value with a TTL (a lease) expires only when its tombstone is written. A read-only mirror cannot
    // write that, so there the clock ends it.
    expired: expired || hidesExpiredLease(mirror, record, now),
    siblings,
  };
}

function withoutValues({ key, version, expired, siblings }: Change): Change {
  return {
    key,
    version: version && withoutValue(version),
    expired,
    siblings: siblings.map(withoutValue),
  };
}
