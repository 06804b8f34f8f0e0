import { utf8 } from "../../core/encoding/bytes.ts";
import type { BucketName, NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { Report } from "../../core/messages/report.ts";
import { parseRecordKey, recordKeysOf } from "../../core/record-key.ts";
import type { ReplicaResponse } from "../../core/response.ts";
import { quotaBytesOf, type PartitionSizes } from "../../core/usage/quota.ts";
import { decodeMetadataRecord } from "../../core/version/metadata-record.ts";
import type { Clock } from "../../ports/clock.ts";
import type { ScanRange } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { Pacer } from "../background/pacer.ts";
import { Worker } from "../background/worker.ts";
import type { PartitionCount } from "../store/quotas/stored-sizes.ts";
import type { Store } from "../store/store.ts";

/** Pages are small because commits wait for them. */
const PAGE = { entriesMax: 250, bytesMax: 256 * 1024 };
const RECORDS_PER_SECOND = 50_000;
const RETRY_MS = 5_000;

interface QuotaCounterModules {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  readonly isInSync: (partition: number) => boolean;
  readonly store: Pick<Store, "commits" | "storage">;
  readonly telemetry: Pick<Telemetry, "log">;
}

/**
 * Reports what this member stores of the buckets that have a quota. It scans a bucket when the node starts or the
 * bucket gets a quota. Nothing is persisted, so the sums also hold for a restored or salvaged data directory.
 */
export class QuotaCounter extends Worker {
  readonly #modules: QuotaCounterModules;
  readonly #pacer = new Pacer(this, { isUrgent: () => true, perSecond: () => RECORDS_PER_SECOND });

  constructor(modules: QuotaCounterModules) {
    super(modules.clock, { run: () => this.#count() });
    this.#modules = modules;
  }

  /** To be called at the start, and whenever the cluster configuration changes. */
  onConfig(): void {
    const { clusterConfig, store } = this.#modules;
    const limited = [...clusterConfig().buckets].filter(
      ([, { quotaBytes }]) => quotaBytes !== undefined,
    );
    store.commits.sizes.track(new Set(limited.map(([name]) => name)));
    if (limited.length > 0) this.wake();
  }

  /** Empty for a bucket without a quota. */
  sizesOf(name: BucketName): PartitionSizes {
    const { clusterConfig, isInSync, self, store } = this.#modules;
    const { buckets, layout } = clusterConfig();
    const [bucket, counts] = [buckets.get(name), store.commits.sizes.buckets.get(name)];
    if (bucket === undefined || counts === undefined) return [];
    if (counts.some(({ covers }) => covers !== "all")) this.wake();
    return counts.map(({ bytes, covers }, partition) => {
      const isReplica = layout.present(partition, bucket).includes(self) && isInSync(partition);
      return isReplica && covers === "all" ? bytes : null;
    });
  }

  /** This member's response to a peer, as JSON. */
  respond(name: BucketName): ReplicaResponse<Report> {
    return { kind: "ok", value: utf8(JSON.stringify(this.sizesOf(name))) };
  }

  /** The buckets take turns page by page, so that a large one does not delay the others. */
  async #count(): Promise<void> {
    const { store, telemetry } = this.#modules;
    for (let isDone = false; !isDone;) {
      isDone = true;
      for (const [name, counts] of store.commits.sizes.buckets) {
        const partition = counts.findIndex(({ covers }) => covers !== "all");
        const count = counts[partition];
        if (count === undefined || this.isStopped) continue;
        isDone = false;
        try {
          const range = recordKeysOf(partition, name);
          const records = await store.commits.betweenCommits(() => this.#countPage(count, range));
          await this.#pacer.pace(records);
        } catch (error) {
          telemetry.log.warn(
            { err: error, bucket: name },
            "a bucket's size could not be counted; will retry",
          );
          await this.pause(RETRY_MS);
        }
      }
    }
  }

  /** @returns the number of records read */
  async #countPage(count: PartitionCount, range: ScanRange): Promise<number> {
    const after = typeof count.covers === "string" ? range.after : count.covers;
    const { entries, ended } = await this.#modules.store.storage.scanMetadata(
      { ...range, after },
      PAGE,
    );
    for (const entry of entries) {
      const key = parseRecordKey(entry.key);
      if (key === undefined) continue;
      const stored = decodeMetadataRecord(key, entry.value);
      if (stored.kind === "metadata") count.bytes += quotaBytesOf(key, stored);
    }
    count.covers = ended ? "all" : (entries.at(-1)?.key ?? "all");
    return entries.length;
  }
}
