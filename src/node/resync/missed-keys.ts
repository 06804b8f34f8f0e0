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

/** How much of this directory is read at a time. */
const OWN_PAGE = { entriesMax: 1_000, bytesMax: 256 * 1024 };

/** A record that is damaged here stays in quarantine, and one of a newer version as it is. */
const STAYS: ReadonlySet<string> = new Set(["damaged-record", "newer-record"]);

export interface MissedKeysModules {
  readonly document: () => ClusterConfig;
  readonly commits: Pick<CommitQueue, "maintain">;
  /** No record with a higher stamp was ever forgotten. */
  readonly highestFence: () => HlcTimestamp;
  readonly storage: Pick<MetadataStorage, "scanMetadata">;
}

/** What a source holds of a partition, or of one bucket in it, between two of its keys. */
interface Page {
  readonly partition: number;
  readonly bucket: BucketName | undefined;
  readonly after: RecordKey | undefined;
  /** undefined: the partition has no more. */
  readonly through: RecordKey | undefined;
  readonly entries: ScanPage["entries"];
}

interface Source {
  readonly peer: NodeId;
  /** undefined: the peer lacks something itself. */
  readonly floor: HlcTimestamp | undefined;
}

/** A key that this directory holds, and the sources in `by` do not. */
interface Missed {
  readonly key: RecordKey;
  readonly by: Set<NodeId>;
  /** The highest floor of those sources. */
  floor: HlcTimestamp;
}

/** Whether this directory may hold what others have forgotten: not if nothing was forgotten, or nothing is here. */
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
 * The keys of a partition that this directory holds and the sources of its copy do not. A directory that was rolled
 * back would otherwise revive keys whose deletes the others have forgotten.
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

  /** @returns false when the page lacks a key, and the source may merely have lost it. */
  async note(page: Page, { peer, floor }: Source): Promise<boolean> {
    for await (const key of this.#notIn(page)) {
      const document = this.#modules.document();
      if (!isSourceOf(document, key, peer)) continue;
      if (bucketOfBoth(document, key, [this.#self, peer])?.mode !== "lww") continue;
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
   * Drops what this directory still holds and no source does. If its stamp is not above the sources' floors, it was
   * deleted, and the delete has been forgotten.
   * @returns false when the disk did not take a change.
   */
  async forget(copied: ReadonlySet<NodeId>): Promise<boolean> {
    const { commits, document } = this.#modules;
    for (const { key, by, floor } of this.#missed.values()) {
      const sources = [...copied].filter((peer) => isSourceOf(document(), key, peer));
      if (!sources.every((peer) => by.has(peer))) continue;
      const isOld = (record: KvRecord): boolean => record.mode === "lww" && record.stamp <= floor;
      const answer = await commits.maintain({ kind: "purge", key, canPurge: isOld });
      if (answer.kind !== "ok" && !STAYS.has(answer.reason)) return false;
    }
    return true;
  }

  /** Keys that this directory holds within a page's range, that the page lacks, and that may have been forgotten. */
  async *#notIn({ partition, bucket, after, through, entries }: Page): AsyncIterable<RecordKey> {
    const { highestFence, storage } = this.#modules;
    const held = new Set(entries.map(({ key }) => latin1Text(key)));
    const whole = rangeOf(partition, bucket);
    const range = { after: after ?? whole.after, before: through ?? whole.before };
    for await (const page of metadataPages(storage, range, OWN_PAGE)) {
      if (this.#copy.ended) return;
      for (const { key: bytes, value } of page) {
        const key = parseRecordKey(bytes);
        if (key === undefined || held.has(latin1Text(key))) continue;
        const outlined = decodeMetadataRecord(key, value);
        if (outlined.kind !== "outlined" || outlined.record.stamp <= highestFence()) yield key;
      }
    }
  }
}
