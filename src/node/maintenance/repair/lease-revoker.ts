import { bucketOfRecordKey, type RecordKey } from "../../../core/record-key.ts";
import { kindOfLease, SHORT_LEASE_MS_MAX } from "../../../core/version/strong/lease.ts";
import { versionWithTtl } from "../../../core/version/record.ts";
import { awakeNow } from "../../../ports/clock.ts";
import { StorageError } from "../../../ports/storage.ts";
import { Worker } from "../../background/worker.ts";
import { LEASE_INDEX } from "../../replica/store/indexes/key-index.ts";
import type { Store } from "../../replica/store/store.ts";
import { Repairs, type RepairModules } from "./repairs.ts";
import { isWritable, mirrorOfKey } from "../../../core/mirror/mirror.ts";
import { leaseCheckpointWrite } from "../../replica/store/leases/stored-checkpoint.ts";

/** A sweep visits every timer, so leases that end at about the same time share one. */
const SWEEP_INTERVAL_MS = { min: 100, max: 1_000 };
/** The replica that runs the Paxos proposal may see the lease end a little later, so revoking is repeated this long. */
const REPEAT_MS = 2_000;
/** The R of the read that repairs a key. It is only a placeholder: a `strong` bucket uses its W instead. */
const REPLICAS_TO_READ = 1;

interface LeaseRevokerModules extends RepairModules {
  readonly store: Pick<Store, "commits" | "intents" | "leases" | "storage" | "stored">;
}

/**
 * Replaces leases that have ended with tombstones. `LeaseTimers` measures their TTLs.
 *
 * An ordinary value with a TTL needs no tombstone, because everyone can compare its expiry with the wall clock. That
 * fails in two cases: the wall clock does not end a lease that a client has requested as exclusive, and it ends any
 * lease too late after it was set back. Then only the timers know the end, and they are in memory. With a tombstone,
 * listings and the change feed report the end, and no restart can undo it.
 */
export class LeaseRevoker extends Worker {
  readonly #clockOffsetMaxMs: number;
  readonly #modules: LeaseRevokerModules;
  readonly #repairs: Repairs;
  #checkpointedAt = -Infinity;

  constructor(options: { readonly clockOffsetMaxMs: number }, modules: LeaseRevokerModules) {
    super(modules, { name: "lease-revocation", run: () => this.#sweep(), firstMs: 0 });
    this.#clockOffsetMaxMs = options.clockOffsetMaxMs;
    this.#modules = modules;
    this.#repairs = new Repairs(modules);
  }

  /** @returns the delay before the next sweep */
  async #sweep(): Promise<number> {
    const { clock, store } = this.#modules;
    const { leases } = store;
    const { min, max } = SWEEP_INTERVAL_MS;
    // Timers are missing after a restart or a failed commit, or if their memory limit has evicted some. They are
    // restored only while there is memory for them.
    if (leases.needsRestore && leases.hasCapacity && this.#hasStrongBucket()) {
      // Cleared first, because an eviction during the restore may set it again.
      leases.needsRestore = false;
      if (!(await this.#restoreTimers())) leases.needsRestore = true;
    }
    // `nextEnd` covers only running leases. Read after the revocations, it would omit one that ended during them.
    const { nextEnd } = leases;
    // `sweep` returns the keys whose lease has ended and needs a tombstone. A lease that is not exclusive needs none if
    // the wall clock ends it too, within the allowed clock skew.
    await this.#repairs.run(leases.sweep(this.#clockOffsetMaxMs), {
      repair: (key) => this.#revoke(key),
      isEnded: () => this.isStopped,
      // The next sweep finds the key again.
      onFailure: (_, error) => this.noteFailure(error),
    });
    if (awakeNow(clock) - this.#checkpointedAt >= SHORT_LEASE_MS_MAX) await this.#checkpoint();
    return Math.min(max, Math.max(min, nextEnd - awakeNow(clock)));
  }

  async #checkpoint(): Promise<void> {
    const { clock, store } = this.#modules;
    this.#checkpointedAt = awakeNow(clock);
    const checkpoint = store.leases.checkpoint();
    if (checkpoint.length === 0) return;
    try {
      await store.commits.put({ kind: "local", writes: [leaseCheckpointWrite(checkpoint)] });
    } catch (error) {
      // The previous checkpoint stays valid.
      if (!(error instanceof StorageError)) throw error;
      this.noteFailure(error);
    }
  }

  #hasStrongBucket(): boolean {
    return [...this.#modules.clusterConfig().buckets.values()].some(
      ({ mode }) => mode === "strong",
    );
  }

  /**
   * Starts the timers of the stored leases that clients have requested as exclusive (the kind `requested`). Any other
   * lease falls back on the wall clock if it has no timer.
   * @returns whether every lease in the index has one now
   */
  async #restoreTimers(): Promise<boolean> {
    const { commits, leases, storage, stored } = this.#modules.store;
    try {
      for await (const keys of LEASE_INDEX.pages(storage)) {
        if (this.isStopped) return false;
        const records = await stored.getMany(keys);
        const wronglyIndexed: RecordKey[] = [];
        for (const [at, key] of keys.entries()) {
          const found = records[at];
          if (found?.kind === "failed") return false;
          // Skip a record that cannot be decoded. The repair of a corrupt one starts its timer.
          if (found?.kind !== "full") continue;
          const version = versionWithTtl(found.record);
          if (version === undefined || kindOfLease(version.lease) !== "requested")
            wronglyIndexed.push(key);
          else if (!leases.restore(key, version)) return false; // The memory limit is reached.
        }
        // The index lists only leases that were requested as exclusive. A rewrite removes the entry of any other
        // record.
        await Promise.all(wronglyIndexed.map((key) => commits.maintain({ kind: "rewrite", key })));
      }
      return true;
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      this.noteFailure(error);
      return false;
    }
  }

  /**
   * Repairs the key. In a `strong` bucket that is a Paxos proposal, which replaces an expired value with a tombstone.
   * @returns the size of the record
   */
  async #revoke(key: RecordKey): Promise<number> {
    const { clock, clusterConfig, repair, store } = this.#modules;
    const begun = awakeNow(clock);
    const isStrong = clusterConfig().buckets.get(bucketOfRecordKey(key))?.mode === "strong";
    // A mirror's read-only site cannot write the tombstone, and gets it from the other one.
    const bytes =
      isStrong && isWritable(mirrorOfKey(clusterConfig(), key))
        ? await repair(key, REPLICAS_TO_READ)
        : 0;
    // Drop the timer once the lease has been over for `REPEAT_MS`; until then, each sweep returns the key again. A
    // transaction's lock on the key postpones the expiry, so the timer stays while there is one.
    if (!store.intents.has(key)) store.leases.dismiss(key, begun - REPEAT_MS);
    return bytes;
  }
}
