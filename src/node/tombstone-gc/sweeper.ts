import { NO_TIMESTAMP, timestampOfMs } from "../../core/hlc.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { BucketName } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import { bucketOfRecordKey, parseRecordKey, recordKeyPrefix } from "../../core/record-key.ts";
import { isCollectable } from "../../core/version/gc-eligibility.ts";
import { decodeMetadataRecord } from "../../core/version/metadata-record.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { Clock } from "../../ports/clock.ts";
import type { MetadataStorage } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { Pauses } from "../pauses.ts";
import type { CommitQueue } from "../store/commit-queue.ts";
import { metadataPages } from "../replica/metadata-pages.ts";
import type { TombstoneGcOptions } from "./tombstone-gc.ts";

/** Read at a time. A page is small because a node does nothing else while it handles one. */
const PAGE = { entriesMax: 250, bytesMax: 256 * 1024 };

interface SweeperOptions extends TombstoneGcOptions {
  readonly antiEntropyKeysPerSecond: number;
}

interface SweeperModules {
  readonly clock: Clock;
  readonly commits: Pick<CommitQueue, "maintain">;
  /** Deletes up to this stamp can be forgotten. */
  readonly clusterWatermarkNow: () => HlcTimestamp;
  readonly document: () => Pick<ClusterConfig, "buckets" | "removed" | "version">;
  /** There may be buckets that this node has not heard of. */
  readonly isBehind: () => boolean;
  readonly storage: Pick<MetadataStorage, "scanMetadata">;
  readonly telemetry: Telemetry;
}

/** Drops from this node's disk what can be forgotten, and what removed buckets held. */
export class Sweeper {
  readonly #options: SweeperOptions;
  readonly #modules: SweeperModules;
  readonly #pauses: Pauses;
  /**
   * All that can be forgotten up to this stamp was dropped, and all that buckets held which were removed by this version
   * of the document. Names would not do: one may be removed a second time.
   */
  #swept = NO_TIMESTAMP;
  #versionSwept = 0;
  #sweeping: Promise<void> | undefined;

  constructor(options: SweeperOptions, modules: SweeperModules) {
    this.#options = options;
    this.#modules = modules;
    this.#pauses = new Pauses(modules.clock);
  }

  /** Begins to drop what lies below the horizon, from time to time. */
  start(): void {
    if (this.#options.forgetAfterMs > 0) this.#sweeping = this.#run();
  }

  /** Resolves when the sweep under way has ended. */
  async close(): Promise<void> {
    this.#pauses.end();
    await this.#sweeping;
  }

  /** A sweep reads everything that is stored, so it runs only twice in the time for which deletes are kept. */
  async #run(): Promise<void> {
    for (;;) {
      await this.#pauses.pause(this.#options.forgetAfterMs / 2);
      if (this.#pauses.ended) return;
      try {
        await this.#sweep();
      } catch (error) {
        this.#modules.telemetry.log.warn({ err: error }, "tombstone garbage collection failed");
      }
    }
  }

  async #sweep(): Promise<void> {
    const { document, clusterWatermarkNow, storage, telemetry } = this.#modules;
    const clusterWatermark = clusterWatermarkNow();
    const { removed, version } = document();
    const isDue = removed.size > 0 && version > this.#versionSwept;
    if (clusterWatermark <= this.#swept && !isDue) return;
    const range = { after: recordKeyPrefix(0), before: recordKeyPrefix(PARTITION_COUNT) };
    let isSwept = true;
    for await (const entries of metadataPages(storage, range, PAGE)) {
      const { dropped, left } = await this.#drop(entries, clusterWatermark);
      if (left > 0) isSwept = false;
      telemetry.metrics.forgottenRecords.with().add(dropped);
      const pace = Math.max(1, this.#options.antiEntropyKeysPerSecond);
      await this.#pauses.pause((1_000 * entries.length) / pace);
      if (this.#pauses.ended) return;
    }
    if (!isSwept) return;
    this.#swept = clusterWatermark;
    this.#versionSwept = version;
  }

  async #drop(
    entries: readonly { readonly key: Uint8Array; readonly value: Uint8Array }[],
    clusterWatermark: HlcTimestamp,
  ): Promise<{ dropped: number; left: number }> {
    const drops = entries.flatMap(({ key: bytes, value }) => {
      const key = parseRecordKey(bytes);
      if (key === undefined) return [];
      const bucket = bucketOfRecordKey(key);
      const until = this.#forgettable(bucket, clusterWatermark);
      const mayDrop = (record: KvRecord): boolean =>
        this.#isOfNoBucket(bucket, { record, clusterWatermark }) || isCollectable(record, until);
      const outlined = decodeMetadataRecord(key, value);
      return outlined.kind === "outlined" && mayDrop(outlined.record) ? [{ key, mayDrop }] : [];
    });
    const { commits } = this.#modules;
    const answers = await Promise.all(
      drops.map(({ key, mayDrop }) => commits.maintain({ kind: "purge", key, canPurge: mayDrop })),
    );
    const dropped = answers.filter(({ kind }) => kind === "ok").length;
    return { dropped, left: drops.length - dropped };
  }

  /** Deletes are kept for longer where somebody may follow what changes. */
  #forgettable(bucket: BucketName, clusterWatermark: HlcTimestamp): HlcTimestamp {
    const { clock, document } = this.#modules;
    const properties = document().buckets.get(bucket);
    if (properties?.changesSince === undefined) return clusterWatermark;
    const kept = timestampOfMs(Math.max(0, clock.wallMs() - 1_000 * properties.deletesKeptSeconds));
    return Math.min(clusterWatermark, kept) as HlcTimestamp;
  }

  /**
   * Whether the record's bucket was removed. The name may be forgotten already, if this directory was put back since. A
   * bucket that was created just now, and that this node will hear of next, has no record from below the horizon.
   */
  #isOfNoBucket(
    bucket: BucketName,
    {
      record,
      clusterWatermark,
    }: { readonly record: KvRecord; readonly clusterWatermark: HlcTimestamp },
  ): boolean {
    const { buckets, removed } = this.#modules.document();
    if (removed.has(bucket)) return true;
    if (buckets.has(bucket) || this.#modules.isBehind()) return false;
    return record.stamp > NO_TIMESTAMP && record.stamp <= clusterWatermark;
  }
}
