import type { RunningOperations } from "../../../coordinator/admission/running-operations.ts";
import { generationOf, isCurrentFor } from "../../../core/buckets/removals.ts";
import { utf8 } from "../../../core/encoding/bytes.ts";
import { messageOf } from "../../../core/errors.ts";
import type { BucketName } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { ReportBytes } from "../../../core/messages/report.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import {
  bucketOfRecordKey,
  parseRecordKey,
  recordKeysOf,
  type RecordKey,
} from "../../../core/record-key.ts";
import { reasonText, type ReplicaResponse } from "../../../core/response.ts";
import type { ClusterModules } from "../../../ports/base-modules.ts";
import type { ClientLoad } from "../../background/client-load.ts";
import { Pacer } from "../../background/pacer.ts";
import { Worker } from "../../background/worker.ts";
import type { Store } from "../../replica/store/store.ts";
import { assert } from "../../../core/assert.ts";

/** At most `PARTITIONS_AT_ONCE` × `PAGE_KEYS_MAX` deletions are in the commit queue, which clients' writes share. */
const PARTITIONS_AT_ONCE = 8;
const PAGE_KEYS_MAX = 64;
const OVERLOADED_PAUSE_MS = 20;
const RETRY_MS = 1_000;

/** How far a member is with the removed buckets. Peers exchange it as JSON. */
export interface PurgeState {
  /** For the removals up to this number, it stores no record and runs no operation that began before them. */
  readonly upTo: number;
  /** What it is doing about later ones. It continues a sentence that begins with the member's name. */
  readonly activity: string;
}

interface BucketPurgerModules extends ClusterModules {
  readonly clientLoad: Pick<ClientLoad, "checkBusy">;
  /**
   * False while `clusterConfig` is not yet confirmed as the cluster's. An outdated one may list a name as removed that
   * a new bucket has since reused, so nothing is purged until then.
   */
  readonly hasClusterConfig: () => boolean;
  /** A salvage kept the only copy of this bucket's records, but lost its definition. An operator may recreate it. */
  readonly awaitsOperator: (name: BucketName) => boolean;
  /** Wider than `awaitsOperator`: also true from a start without a stored configuration until the node is in sync. */
  readonly isSalvaged: (name: BucketName) => boolean;
  readonly running: Pick<RunningOperations, "drainedRemovals">;
  readonly store: Pick<Store, "commits" | "storage">;
}

/**
 * Deletes this member's records of removed buckets, and keeps new ones from being stored. Removals are numbered, and a
 * removed name stays reserved until every member has purged it.
 *
 * A record's key contains only its bucket's name, and a name can be reused. So each bucket also has a generation, which
 * is higher than that of any earlier bucket with its name (`core/buckets/removals.ts`).
 *
 * Invariant: the records under a name belong to the generation that this node's configuration has for that name. It has
 * two sides:
 *
 * 1. No old record survives into the new bucket. Normally every member purges `carts` right after its removal, and only
 *    then is the name released (`RemovedBucketNames`). But if n3's disk is restored to a state from before the removal,
 *    n3 has the old records again, and next learns of a configuration with a new `carts`. Repairs would copy them to
 *    the other replicas. So a node also purges a name before it adopts a new generation of it (`prepareFor`).
 * 2. No purge deletes a record of the new bucket. This holds because n3 cannot store one before it adopts the new
 *    generation. While it has missed the removal, `mayCrossGenerations` refuses the requests of the nodes that have
 *    released the name. Once it knows of the removal, `admits` refuses records of buckets that are not in its
 *    configuration. And each deletion checks at its commit that the name has not been reused meanwhile.
 *
 * A salvage can keep a new bucket's records but lose the configuration. They would then look old, so `hasClusterConfig`
 * and `awaitsOperator` hold back the purge after a removal, and `isSalvaged` the one in `prepareFor`. The resync drops
 * old records instead. See docs/design/002-buckets.md.
 */
export class BucketPurger extends Worker {
  readonly #modules: BucketPurgerModules;
  readonly #pacer: Pacer;
  /** The removals up to this number are purged. A name that `awaitsOperator` counts, although its records stay. */
  #purgedUpTo = 0;
  #failure: string | undefined;
  /** The names to which this configuration version gives a new generation. No writes to them until it is adopted. */
  #pendingReuse: { readonly version: number; readonly names: ReadonlySet<BucketName> } | undefined;

  constructor(modules: BucketPurgerModules) {
    super(modules, {
      name: "bucket-purge",
      run: () => this.#purgeRemoved(),
      firstMs: 0,
      retryMs: RETRY_MS,
      onError: (error) => {
        if (this.#failure === undefined && !this.isStopped)
          modules.telemetry.log.warn(
            { err: error },
            "could not purge a removed bucket; will retry",
          );
        this.#failure = messageOf(error);
      },
    });
    this.#modules = modules;
    // Urgent, because the name cannot be reused until the purge is done. It yields only while clients are busy.
    this.#pacer = new Pacer(this, { isUrgent: () => true, clientLoad: modules.clientLoad });
  }

  get state(): PurgeState {
    const { clusterConfig, running } = this.#modules;
    // `drainedRemovals` is the last removal that all running operations know of. An older operation may still write.
    const upTo = Math.min(this.#purgedUpTo, running.drainedRemovals);
    if (this.#failure !== undefined)
      return { upTo, activity: `cannot delete its keys (${this.#failure})` };
    const last = clusterConfig().removals?.last ?? 0;
    if (this.#purgedUpTo < last)
      return { upTo, activity: "is still deleting the keys of removed buckets" };
    // `activity` is shown only if the caller waits for a removal above `upTo`. If none is known here, it was missed.
    const activity =
      upTo < last ? "is finishing earlier requests" : "has not received the removal yet";
    return { upTo, activity };
  }

  respond(): ReplicaResponse<ReportBytes> {
    return { kind: "ok", value: utf8(JSON.stringify(this.state)) };
  }

  /** Whether a record may be stored under this key now. Without `removals`, no name has been reused yet. */
  admits(key: RecordKey): boolean {
    const { clusterConfig, running } = this.#modules;
    const config = clusterConfig();
    if (config.removals === undefined && this.#pendingReuse === undefined) return true;
    const name = bucketOfRecordKey(key);
    // A new bucket admits no records while an operation runs that began before its predecessor's removal, because that
    // operation may carry a record of the predecessor.
    return !this.#awaitsNewGeneration(name) && isCurrentFor(config, name, running.drainedRemovals);
  }

  /**
   * Purges the names to which `next` gives a new generation, and must finish before `next` is stored. It finds records
   * only in a data directory that was restored to an older state.
   */
  async prepareFor(next: ClusterConfig): Promise<void> {
    const { clusterConfig, isSalvaged, store } = this.#modules;
    const names: BucketName[] = [];
    for (const [name, generation] of next.removals?.generations ?? []) {
      const isReused = generationOf(clusterConfig(), name) !== generation;
      if (isReused && !isSalvaged(name)) names.push(name);
    }
    if (names.length === 0) return;
    this.#pendingReuse = { version: next.version, names: new Set(names) };
    // A write that is already queued could otherwise store an old record after the purge has passed its key.
    await store.commits.rejectUnadmitted();
    for (const name of names) await this.#purge(name, () => this.#awaitsNewGeneration(name));
  }

  /** Whether `prepareFor` has seen a new generation of this name that this node has not adopted yet. */
  #awaitsNewGeneration(name: BucketName): boolean {
    const reuse = this.#pendingReuse;
    return (
      reuse !== undefined &&
      reuse.version > this.#modules.clusterConfig().version &&
      reuse.names.has(name)
    );
  }

  /** Purges the buckets whose names are reserved. Writes of them that are already queued are refused first. */
  async #purgeRemoved(): Promise<void> {
    const { clusterConfig, hasClusterConfig, awaitsOperator, store } = this.#modules;
    if (!hasClusterConfig()) return;
    const { buckets, removals } = clusterConfig();
    if (removals === undefined || removals.last <= this.#purgedUpTo) return;
    await store.commits.rejectUnadmitted();
    for (const [name, removalNumber] of removals.reserved) {
      assert(!buckets.has(name), "no bucket has a reserved name");
      if (removalNumber > this.#purgedUpTo && !awaitsOperator(name))
        await this.#purge(name, () => clusterConfig().removed.has(name));
    }
    this.#purgedUpTo = removals.last;
    this.#failure = undefined;
  }

  /**
   * @param canPurge checked at each commit. A restarted member repeats its purges, and the name may be released and
   *   reused before it has finished.
   */
  async #purge(name: BucketName, canPurge: () => boolean): Promise<void> {
    // The concurrent loops share this iterator, so each partition is purged by one of them.
    const partitions = Array.from(
      { length: PARTITION_COUNT },
      (_, partition) => partition,
    ).values();
    const work = async (): Promise<void> => {
      for (const partition of partitions) await this.#purgePartition(partition, name, canPurge);
    };
    // Wait for all loops even if one fails, so that none is still running during the retry.
    const results = await Promise.allSettled(Array.from({ length: PARTITIONS_AT_ONCE }, work));
    for (const result of results) if (result.status === "rejected") throw result.reason;
  }

  async #purgePartition(
    partition: number,
    name: BucketName,
    canPurge: () => boolean,
  ): Promise<void> {
    const range = recordKeysOf(partition, name);
    let { after } = range;
    while (canPurge()) {
      if (this.isStopped) throw new Error("the node is stopping");
      const page = await this.#modules.store.storage.scanKeys({ ...range, after }, PAGE_KEYS_MAX);
      const last = page.keys.at(-1);
      if (last === undefined) return;
      const keys = page.keys.flatMap((bytes) => parseRecordKey(bytes) ?? []);
      const purged = await this.#pacer.step(
        () => Promise.all(keys.map((key) => this.#purgeKey(key, canPurge))),
        // All of the step's time counts as load when the pacer computes the pause.
        () => ({ units: keys.length, weight: 1 }),
      );
      // If a key must be tried again, `after` stays, and the same page is scanned again.
      if (purged.includes(false)) await this.pause(OVERLOADED_PAUSE_MS);
      else if (page.ended) return;
      else after = last;
    }
  }

  /** @returns false if it must be tried again */
  async #purgeKey(key: RecordKey, canPurge: () => boolean): Promise<boolean> {
    const { store, telemetry } = this.#modules;
    const response = await store.commits.maintain({ kind: "purge", key, canPurge });
    if (response.kind === "ok") {
      telemetry.metrics.forgottenRecords.with().add();
      return true;
    }
    if (response.reason === "damaged-record") {
      // `purge` must read the record, which is damaged. A `restore` task without a record deletes it unread.
      if (canPurge())
        await store.commits.maintain({
          kind: "restore",
          key,
          record: undefined,
          deadline: Infinity,
        });
    } else if (response.reason !== "overloaded")
      throw new Error(`it ${reasonText(response.reason)}`);
    return false;
  }
}
