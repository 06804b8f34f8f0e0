import { latin1Text } from "../../core/encoding/bytes.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { BucketName, NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { ScanPage } from "../../core/messages/scan.ts";
import { parseRecordKey, recordKeyPrefix } from "../../core/record-key.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { bucketOfBoth, isSourceOf } from "../../core/resync/sources.ts";
import { decodeMetadataRecord } from "../../core/version/metadata-record.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { MetadataStorage } from "../../ports/storage.ts";
import type { Pauses } from "../pauses.ts";
import { metadataPages } from "../replica/metadata-pages.ts";
import type { CommitQueue } from "../store/commit-queue.ts";
import { rangeOf } from "./scan-server.ts";

/** The page size for reading the local data directory. */
const OWN_PAGE = { entriesMax: 1_000, bytesMax: 256 * 1024 };

/** Failures that do not block the copy: a corrupt record stays quarantined, and a newer release's record is kept. */
const STAYS: ReadonlySet<string> = new Set(["damaged-record", "newer-record"]);

export interface MissedKeysModules {
  readonly clusterConfig: () => ClusterConfig;
  readonly commits: Pick<CommitQueue, "maintain">;
  /** The highest write fence of any member. No record with a higher timestamp has ever been garbage-collected. */
  readonly highestFence: () => HlcTimestamp;
  readonly storage: Pick<MetadataStorage, "scanMetadata">;
}

/** A source's records in one key range of a partition, or of one bucket in it. */
interface Page {
  readonly partition: number;
  readonly bucket: BucketName | undefined;
  readonly after: RecordKey | undefined;
  /** undefined if this is the last page. */
  readonly through: RecordKey | undefined;
  readonly entries: ScanPage["entries"];
}

interface Source {
  readonly peer: NodeId;
  /** The peer's local GC watermark; undefined if the peer is itself out of sync. */
  readonly floor: HlcTimestamp | undefined;
}

/** A key that is stored locally, but not on the sources in `by`. */
interface Missed {
  readonly key: RecordKey;
  readonly by: Set<NodeId>;
  /** The highest GC watermark of those sources. */
  floor: HlcTimestamp;
}

/**
 * Whether the partition may have keys that others have garbage-collected. False if it is empty, or GC has never run.
 */
export async function mayHoldCollected(
  partition: number,
  { highestFence, storage }: MissedKeysModules,
): Promise<boolean> {
  if (highestFence() === NO_TIMESTAMP) return false;
  const range = { after: recordKeyPrefix(partition), before: recordKeyPrefix(partition + 1) };
  const { entries } = await storage.scanMetadata(range, { entriesMax: 1, bytesMax: 1 });
  return entries.length > 0;
}

/**
 * Tracks the keys of a partition that are stored locally but not on its sources, the replicas from which it is being
 * copied. Without this, a data directory that was rolled back would resurrect keys whose tombstones the other replicas
 * have garbage-collected.
 */
export class MissedKeys {
  readonly #self: NodeId;
  readonly #modules: MissedKeysModules;
  readonly #copy: Pick<Pauses, "ended">;
  readonly #missed = new Map<string, Missed>();

  constructor(self: NodeId, modules: MissedKeysModules, copy: Pick<Pauses, "ended">) {
    this.#self = self;
    this.#modules = modules;
    this.#copy = copy;
  }

  /** @returns false if the page lacks a local key and the source is out of sync, so that it may have lost the key. */
  async note(page: Page, { peer, floor }: Source): Promise<boolean> {
    for await (const key of this.#notIn(page)) {
      const clusterConfig = this.#modules.clusterConfig();
      if (!isSourceOf(clusterConfig, key, peer)) continue;
      if (bucketOfBoth(clusterConfig, key, [this.#self, peer])?.mode !== "lww") continue;
      if (floor === undefined) return false;
      const id = latin1Text(key);
      const known = this.#missed.get(id) ?? { key, by: new Set(), floor };
      known.by.add(peer);
      known.floor = Math.max(known.floor, floor) as HlcTimestamp;
      this.#missed.set(id, known);
    }
    return true;
  }

  /**
   * Purges the local records that no source has, if their timestamp is not above the sources' GC watermarks. Such a key
   * was deleted, and its tombstone has been garbage-collected.
   * @returns false if a purge failed.
   */
  async forget(copied: ReadonlySet<NodeId>): Promise<boolean> {
    const { commits, clusterConfig } = this.#modules;
    for (const { key, by, floor } of this.#missed.values()) {
      const sources = [...copied].filter((peer) => isSourceOf(clusterConfig(), key, peer));
      if (!sources.every((peer) => by.has(peer))) continue;
      const isOld = (record: KvRecord): boolean => record.mode === "lww" && record.stamp <= floor;
      const response = await commits.maintain({ kind: "purge", key, canPurge: isOld });
      if (response.kind !== "ok" && !STAYS.has(response.reason)) return false;
    }
    return true;
  }

  /** The local keys in the page's range that the page lacks, and that are old enough to have been garbage-collected. */
  async *#notIn({ partition, bucket, after, through, entries }: Page): AsyncIterable<RecordKey> {
    const { highestFence, storage } = this.#modules;
    const stored = new Set(entries.map(({ key }) => latin1Text(key)));
    const whole = rangeOf(partition, bucket);
    const range = { after: after ?? whole.after, before: through ?? whole.before };
    for await (const page of metadataPages(storage, range, OWN_PAGE)) {
      if (this.#copy.ended) return;
      for (const { key: bytes, value } of page) {
        const key = parseRecordKey(bytes);
        if (key === undefined || stored.has(latin1Text(key))) continue;
        const decoded = decodeMetadataRecord(key, value);
        if (decoded.kind !== "metadata" || decoded.record.stamp <= highestFence()) yield key;
      }
    }
  }
}
