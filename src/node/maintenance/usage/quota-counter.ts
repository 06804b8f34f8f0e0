import { utf8 } from "../../../core/encoding/bytes.ts";
import type { BucketName, NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { ReportBytes } from "../../../core/messages/report.ts";
import { parseRecordKey, recordKeysOf } from "../../../core/record-key.ts";
import type { ReplicaResponse } from "../../../core/response.ts";
import { chargeOf, type PartitionSizes, type QuotaPart } from "../../../core/usage/quota.ts";
import { decodeMetadataRecord } from "../../../core/version/metadata-record.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { Pacer } from "../../background/pacer.ts";
import { CHECKPOINT_EVERY_MS, ResumableScan } from "../resumable-scan.ts";
import { Worker } from "../../background/worker.ts";
import type { Fingerprint, SavedSizes } from "../../replica/store/quotas/stored-sizes.ts";
import type { Store } from "../../replica/store/store.ts";

/** Pages are small because the store commits no writes while one is counted. */
const PAGE = { entriesMax: 250, bytesMax: 256 * 1024 };
const RECORDS_PER_SECOND = 50_000;
const RETRY_MS = 5_000;

interface QuotaCounterModules {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  readonly isInSync: (partition: number) => boolean;
  readonly store: Pick<Store, "commits" | "storage" | "trees">;
  readonly telemetry: Telemetry;
}

/**
 * Reports how many bytes this member stores of each bucket that has a quota, per partition. Commits keep these sums up
 * to date (`commits.sizes`), but they need a starting value. So this class scans a bucket once, when it gets a quota.
 *
 * A partition's entry in `covers` says how far the scan has come: `none`, the last key counted, or `all`. Each page is
 * counted between two commits, so that no record is counted twice or missed. The sums and cursors are stored every
 * minute of a scan and when the node stops. A start then scans only the rest, and the partitions that have changed
 * since.
 */
export class QuotaCounter extends Worker {
  readonly #modules: QuotaCounterModules;
  /** Urgent, because a quota needs the count: only `RECORDS_PER_SECOND` slows it down. */
  readonly #pacer = new Pacer(this, { isUrgent: () => true, perSecond: () => RECORDS_PER_SECOND });
  readonly #checkpoint: ResumableScan<SavedSizes>;

  constructor(modules: QuotaCounterModules) {
    super(modules, { name: "quota-count", run: () => this.#count() });
    this.#modules = modules;
    this.#checkpoint = new ResumableScan("quotas", this, modules.store);
  }

  /** Restores the stored count. Call this before the node takes writes, which would outdate it. */
  async open(): Promise<void> {
    const { commits } = this.#modules.store;
    const saved = await this.#checkpoint.load();
    if (saved === undefined) return;
    this.#trackBucketsWithQuota();
    await commits.betweenCommits(async () => commits.sizes.restore(saved, this.#fingerprintOf));
  }

  /** Stores the count. Call this after the node has stopped taking writes. */
  override async close(): Promise<void> {
    await super.close();
    await this.#save();
  }

  /** To be called at the start, and whenever the cluster configuration changes. */
  onConfig(): void {
    this.#trackBucketsWithQuota();
    if (this.#modules.store.commits.sizes.names.length > 0) this.wake();
  }

  /**
   * The bytes per partition; null unless this member is an in-sync replica and has counted it. Empty without a quota.
   *
   * @param part `leases` counts only the keys of locks and the like, which have a small allowance in a full bucket
   */
  sizesOf(name: BucketName, part: QuotaPart = "all"): PartitionSizes {
    const { clusterConfig, isInSync, self, store } = this.#modules;
    const { buckets, layout } = clusterConfig();
    const [bucket, count] = [buckets.get(name), store.commits.sizes.of(name)];
    if (bucket === undefined || count === undefined) return [];
    // Make sure that the scan of the missing partitions is running.
    if (count.covers.some((covered) => covered !== "all")) this.wake();
    return count.covers.map((covered, partition) => {
      const isReplica =
        layout.currentReplicas(partition, bucket).includes(self) && isInSync(partition);
      return isReplica && covered === "all" ? count[part].of(partition) : null;
    });
  }

  /**
   * This member's response to a peer, as one JSON array: the partitions' sizes, and then the sizes of their leases.
   */
  respond(name: BucketName): ReplicaResponse<ReportBytes> {
    const sizes = [...this.sizesOf(name), ...this.sizesOf(name, "leases")];
    return { kind: "ok", value: utf8(JSON.stringify(sizes)) };
  }

  #trackBucketsWithQuota(): void {
    const { clusterConfig, store } = this.#modules;
    const withQuota = [...clusterConfig().buckets].filter(
      ([, { quotaBytes }]) => quotaBytes !== undefined,
    );
    store.commits.sizes.track(new Set(withQuota.map(([name]) => name)));
  }

  /**
   * Identifies a partition's records by their Merkle tree; undefined if its trees are not available. A tree is stored
   * in the same batches as its records, so after any restart it shows whether a saved sum is still valid.
   */
  readonly #fingerprintOf: Fingerprint = (bucket, partition) => {
    const trees = this.#modules.store.trees.of(partition);
    const { keys = 0, root = 0 } = trees?.get(bucket) ?? {};
    return trees && `${keys}/${root}`;
  };

  async #save(): Promise<void> {
    const { commits } = this.#modules.store;
    const saved =
      commits.sizes.names.length === 0
        ? undefined
        : await commits.betweenCommits(async () => commits.sizes.save(this.#fingerprintOf));
    await this.#checkpoint.save(saved);
  }

  /** The buckets take turns page by page, so that a large one does not delay the others. */
  async #count(): Promise<void> {
    const { store, telemetry } = this.#modules;
    let savedAt = this.clock.now();
    for (let isDone = false; !isDone;) {
      isDone = true;
      for (const name of store.commits.sizes.names) {
        const covers = store.commits.sizes.of(name)?.covers ?? [];
        const partition = covers.findIndex((covered) => covered !== "all");
        if (partition === -1 || this.isStopped) continue;
        isDone = false;
        try {
          const records = await store.commits.betweenCommits(() =>
            this.#countPage(name, partition),
          );
          await this.#pacer.pace(records);
        } catch (error) {
          this.noteFailure(error);
          telemetry.log.warn(
            { err: error, bucket: name },
            "a bucket's size could not be counted; will retry",
          );
          await this.pause(RETRY_MS);
        }
      }
      if (this.clock.now() - savedAt < CHECKPOINT_EVERY_MS) continue;
      await this.#save();
      savedAt = this.clock.now();
    }
  }

  /** @returns the number of records read */
  async #countPage(name: BucketName, partition: number): Promise<number> {
    const { commits, storage } = this.#modules.store;
    const count = commits.sizes.of(name);
    const covered = count?.covers[partition] ?? "all";
    if (count === undefined || covered === "all") return 0;
    const range = recordKeysOf(partition, name);
    const after = covered === "none" ? range.after : covered;
    const { entries, ended } = await storage.scanMetadata({ ...range, after }, PAGE);
    for (const entry of entries) {
      const key = parseRecordKey(entry.key);
      if (key === undefined) continue;
      const stored = decodeMetadataRecord(key, entry.value);
      // Every readable record decodes as `metadata`. The others, such as corrupt ones, count as 0 bytes.
      if (stored.kind === "metadata") count.add(partition, chargeOf(key, stored));
    }
    count.covers[partition] = ended ? "all" : (entries.at(-1)?.key ?? "all");
    return entries.length;
  }
}
