import { isWorkerId } from "../../core/config/workers.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { isFinal } from "../../core/layout/finalisation.ts";
import type { CoordinatorHeartbeatMessage } from "../../core/messages/coordinator-heartbeat.ts";
import type { DrainReport } from "../../core/messages/heartbeat.ts";
import { FEATURES } from "../../core/releases/features.ts";
import { awakeNow, type Clock, type Instant, type Timer } from "../../ports/clock.ts";
import type { Storage, StorageWrite } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { decodeMeta, encodeMeta, metaKey } from "../store/meta.ts";
import { LEASE_EXPIRY_MS } from "./config-lease.ts";

/**
 * Present if this node has ever reported its configuration version to a coordinator-only node. The value is `true` while
 * it may do so, and a list of `SavedCoordinator` after a graceful stop.
 */
const HAD_COORDINATORS_KEY = metaKey("attended");
/** A coordinator-only node that has sent no heartbeat for this long has stopped or is partitioned. */
const GONE_MS = 2_000;

interface KnownCoordinator {
  /** The version of the cluster configuration that it uses. */
  version: number;
  /** When it last sent a heartbeat and received this node's configuration version. */
  lastHeartbeatAt: Instant;
  /** When this node last confirmed the previous configuration to it. */
  previousLeaseGrantedAt: Instant | undefined;
}

/** The operations that a coordinator-only node may be running. */
interface KnownOperations {
  /** 0 if its release does not report it. */
  readonly oldestEpoch: number;
  /** By `awakeNow`: when they have ended, even if the node is never heard again. */
  readonly endBy: number;
}

interface SavedCoordinator {
  readonly id: NodeId;
  /** Absent if its lease had expired. */
  readonly version?: number | undefined;
  readonly oldestEpoch: number;
}

interface CoordinatorsOptions {
  readonly requestTimeoutMaxMs: number;
}

interface CoordinatorsModules {
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  /** Writes metadata with fsync. */
  readonly put: (write: StorageWrite) => Promise<void>;
  readonly telemetry: Telemetry;
}

/**
 * Tracks the coordinator-only nodes that send heartbeats to this member. The cluster configuration does not list them,
 * so each member tracks which of them may still hold a lease on an earlier configuration that it confirmed. Like any
 * node, they need a majority's confirmation for a lease (see `ConfigLease`).
 */
export class Coordinators {
  /** Peers have had time to report a loss, and nothing is missing. Set by the peering, which is created later. */
  isDirectoryCurrent: () => boolean = () => true;
  readonly #modules: CoordinatorsModules;
  readonly #known = new Map<NodeId, KnownCoordinator>();
  /** Leases that this node confirmed before its restart are no younger than this. */
  readonly #openedAt: Instant;
  readonly #operations = new Map<NodeId, KnownOperations>();
  /** An operation may begin as a lease ends, so it may end this long after the lease was confirmed. */
  readonly #operationsMs: number;
  /** By `awakeNow`: when the operations under leases from before this node's restart have ended. */
  readonly #earlierOperationsEndBy: number;
  /** The disk does not say who holds those leases. */
  #hasLostTrack: boolean;
  readonly #hadEntry: boolean;
  /** The entry on disk is `true`. */
  #isNoted: boolean;
  #isNoting = false;
  #isClosed = false;
  #sweepTimer: Timer | undefined;

  private constructor(
    options: CoordinatorsOptions,
    modules: CoordinatorsModules,
    entry: Uint8Array | undefined,
  ) {
    const saved = entry && decodeMeta(HAD_COORDINATORS_KEY, entry);
    const isNoted = entry !== undefined && !Array.isArray(saved);
    this.#modules = modules;
    this.#hadEntry = entry !== undefined;
    this.#isNoted = isNoted;
    this.#hasLostTrack = isNoted;
    this.#openedAt = modules.clock.now();
    this.#operationsMs = LEASE_EXPIRY_MS + options.requestTimeoutMaxMs;
    this.#earlierOperationsEndBy = awakeNow(modules.clock) + this.#operationsMs;
    if (Array.isArray(saved)) this.#restore(saved);
  }

  static async open(
    options: CoordinatorsOptions,
    modules: CoordinatorsModules & { readonly storage: Storage },
  ): Promise<Coordinators> {
    const [entry] = await modules.storage.getMany([HAD_COORDINATORS_KEY]);
    return new Coordinators(options, modules, entry);
  }

  /** No clock shows reliably how long this node was down, so each saved lease counts as confirmed just now. */
  #restore(saved: readonly SavedCoordinator[]): void {
    const { clock } = this.#modules;
    const lease = { lastHeartbeatAt: clock.now(), previousLeaseGrantedAt: undefined };
    for (const { id, oldestEpoch, version } of saved) {
      if (version !== undefined) this.#known.set(id, { ...lease, version });
      this.#recordOperations(id, oldestEpoch);
    }
    this.onConfig();
  }

  /**
   * Called when the data directory is found to be an old copy, or to replace a lost one. The runs that it lacks may have
   * confirmed leases. A saved list is replaced, because the next start may no longer see that it is outdated.
   */
  onDataLoss(): void {
    this.#hasLostTrack = true;
    if (this.#hadEntry && !this.#isNoted && !this.#isClosed && this.#mayMissOperations)
      void this.#note();
  }

  get #areEarlierLeasesUnknown(): boolean {
    return this.#hasLostTrack || !this.isDirectoryCurrent();
  }

  get #mayMissOperations(): boolean {
    return (
      awakeNow(this.#modules.clock) < this.#earlierOperationsEndBy && this.#areEarlierLeasesUnknown
    );
  }

  /** The coordinator-only nodes that have sent a heartbeat recently. Workers are part of their member. */
  get present(): readonly NodeId[] {
    const since = this.#modules.clock.now() - GONE_MS;
    return [...this.#known]
      .filter(([id, { lastHeartbeatAt }]) => lastHeartbeatAt >= since && !isWorkerId(id))
      .map(([id]) => id);
  }

  /**
   * Records a heartbeat.
   * @returns whether the response may include the configuration version. That extends a lease, so it is allowed only
   * once `HAD_COORDINATORS_KEY` is `true` on disk: after a restart, that entry shows that such leases may still be valid.
   */
  recordRequest(heartbeat: CoordinatorHeartbeatMessage): boolean {
    const { configVersion, from, isLeaving, oldestEpoch = 0 } = heartbeat;
    if (isLeaving) {
      this.#known.delete(from);
      this.#operations.delete(from);
      return false;
    }
    if (this.#isClosed) return false;
    if (!this.#isNoted) {
      void this.#note();
      return false;
    }
    const now = this.#modules.clock.now();
    const known = this.#known.get(from);
    const version = Math.max(configVersion, known?.version ?? 0);
    // From now on, responses report the current configuration and extend no lease on an earlier one.
    const previousLeaseGrantedAt =
      version >= this.#modules.clusterConfig().version ? undefined : known?.previousLeaseGrantedAt;
    this.#known.set(from, { version, lastHeartbeatAt: now, previousLeaseGrantedAt });
    this.#recordOperations(from, oldestEpoch);
    return true;
  }

  #recordOperations(from: NodeId, oldestEpoch: number): void {
    const endBy = awakeNow(this.#modules.clock) + this.#operationsMs;
    this.#operations.set(from, { oldestEpoch, endBy });
    this.#sweepTimer ??= this.#modules.clock.after(LEASE_EXPIRY_MS, () => this.#sweep());
  }

  /** Called when this node has switched to a new cluster configuration. */
  onConfig(): void {
    const { version } = this.#modules.clusterConfig();
    for (const one of this.#known.values()) {
      if (one.version < version) one.previousLeaseGrantedAt = one.lastHeartbeatAt;
    }
  }

  /** How long ago this node last confirmed an earlier configuration to a node that may still use it. */
  get quietMs(): number {
    const now = this.#modules.clock.now();
    const openMs = now - this.#openedAt;
    const unknownMs = openMs < LEASE_EXPIRY_MS && this.#areEarlierLeasesUnknown ? openMs : Infinity;
    const quiet = [...this.#known.values()].map(
      ({ previousLeaseGrantedAt }) => now - (previousLeaseGrantedAt ?? -Infinity),
    );
    return Math.min(unknownMs, ...quiet);
  }

  /** Some coordinator-only node may still hold a lease on an earlier configuration that this node confirmed. */
  get areLagging(): boolean {
    return this.quietMs < LEASE_EXPIRY_MS;
  }

  /** The layouts that the operations of coordinator-only nodes may still use. */
  get drainReports(): readonly DrainReport[] {
    const now = awakeNow(this.#modules.clock);
    if (this.#mayMissOperations) return [{ oldestEpoch: 0, cause: "restarted" }];
    return [...this.#operations]
      .filter(([, { endBy }]) => now < endBy)
      .map(([coordinator, { oldestEpoch }]) => ({
        oldestEpoch,
        cause: "coordinator",
        coordinator,
      }));
  }

  /**
   * Saves who may hold a lease, so that after the restart a change waits only for those nodes, which report at once.
   *
   * A list on disk must name every node that may hold a lease or run an operation under one. Otherwise a change would
   * take effect while a partitioned node still acknowledges writes under the old configuration. So no lease is confirmed
   * from here on, nor after the restart until `true` has replaced the list. No list is saved while leases from before the
   * start are unknown, or while a rollback is possible, because release 0.7.0 confirms leases and leaves the list as it is.
   */
  async close(): Promise<void> {
    const { clusterConfig, put, telemetry } = this.#modules;
    this.#isClosed = true;
    this.#sweepTimer?.cancel();
    if (!this.#hadEntry && !this.#isNoted) return;
    if (this.#mayMissOperations) return;
    if (!isFinal(clusterConfig(), FEATURES.workers.since)) return;
    const saved = [...this.#operations].map(([id, { oldestEpoch }]): SavedCoordinator => ({
      id,
      oldestEpoch,
      version: this.#known.get(id)?.version,
    }));
    await put({ key: HAD_COORDINATORS_KEY, value: encodeMeta(HAD_COORDINATORS_KEY, saved) }).catch(
      (err: unknown) =>
        telemetry.log.warn({ err }, "the leases of coordinator-only nodes could not be saved"),
    );
  }

  /** Removes the nodes whose last heartbeat is so old that their lease has expired, or their operations have ended. */
  #sweep(): void {
    const { clock } = this.#modules;
    const before = clock.now() - LEASE_EXPIRY_MS;
    for (const [id, { lastHeartbeatAt }] of this.#known) {
      if (lastHeartbeatAt < before) this.#known.delete(id);
    }
    for (const [id, { endBy }] of this.#operations) {
      if (endBy <= awakeNow(clock)) this.#operations.delete(id);
    }
    this.#sweepTimer =
      this.#operations.size === 0 ? undefined : clock.after(LEASE_EXPIRY_MS, () => this.#sweep());
  }

  async #note(): Promise<void> {
    if (this.#isNoting) return;
    this.#isNoting = true;
    try {
      await this.#modules.put({
        key: HAD_COORDINATORS_KEY,
        value: encodeMeta(HAD_COORDINATORS_KEY, true),
      });
      this.#isNoted = true;
    } catch (error) {
      this.#modules.telemetry.log.warn(
        { err: error },
        "cannot serve coordinator-only nodes yet: a metadata write failed",
      );
    } finally {
      this.#isNoting = false;
    }
  }
}
