import { isWorkerId } from "../../core/config/workers.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { CoordinatorHeartbeatMessage } from "../../core/messages/coordinator-heartbeat.ts";
import type { DrainReport } from "../../core/messages/heartbeat.ts";
import { awakeNow, type Clock, type Instant, type Timer } from "../../ports/clock.ts";
import type { Storage, StorageWrite } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { encodeMeta, metaKey } from "../store/meta.ts";
import { LEASE_EXPIRY_MS } from "./config-lease.ts";

/** Present if this node has ever reported its configuration version to a coordinator-only node. */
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
  readonly #modules: CoordinatorsModules;
  readonly #known = new Map<NodeId, KnownCoordinator>();
  /** Until this time, leases that this node confirmed before its restart may still be valid. */
  readonly #unknownUntil: Instant;
  readonly #operations = new Map<NodeId, KnownOperations>();
  /** An operation may begin as a lease ends, so it may end this long after the lease was confirmed. */
  readonly #operationsMs: number;
  /** By `awakeNow`: when the operations under leases from before this node's restart have ended. */
  readonly #unknownOperationsEndBy: number;
  #isNoted: boolean;
  #isNoting = false;
  #sweepTimer: Timer | undefined;

  private constructor(
    options: CoordinatorsOptions,
    modules: CoordinatorsModules,
    isNoted: boolean,
  ) {
    this.#modules = modules;
    this.#isNoted = isNoted;
    this.#unknownUntil = isNoted ? modules.clock.now() + LEASE_EXPIRY_MS : 0;
    this.#operationsMs = LEASE_EXPIRY_MS + options.requestTimeoutMaxMs;
    this.#unknownOperationsEndBy = isNoted ? awakeNow(modules.clock) + this.#operationsMs : 0;
  }

  static async open(
    options: CoordinatorsOptions,
    modules: CoordinatorsModules & { readonly storage: Storage },
  ): Promise<Coordinators> {
    const [noted] = await modules.storage.getMany([HAD_COORDINATORS_KEY]);
    return new Coordinators(options, modules, noted !== undefined);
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
   * once `HAD_COORDINATORS_KEY` is on disk: after a restart, that entry shows that such leases may still be valid.
   */
  recordRequest(heartbeat: CoordinatorHeartbeatMessage): boolean {
    const { configVersion, from, isLeaving, oldestEpoch = 0 } = heartbeat;
    if (isLeaving) {
      this.#known.delete(from);
      this.#operations.delete(from);
      return false;
    }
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
    const endBy = awakeNow(this.#modules.clock) + this.#operationsMs;
    this.#operations.set(from, { oldestEpoch, endBy });
    this.#sweepTimer ??= this.#modules.clock.after(LEASE_EXPIRY_MS, () => this.#sweep());
    return true;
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
    const unknownMs =
      now < this.#unknownUntil ? now - (this.#unknownUntil - LEASE_EXPIRY_MS) : Infinity;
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
    if (now < this.#unknownOperationsEndBy) return [{ oldestEpoch: 0, cause: "restarted" }];
    return [...this.#operations]
      .filter(([, { endBy }]) => now < endBy)
      .map(([coordinator, { oldestEpoch }]) => ({
        oldestEpoch,
        cause: "coordinator",
        coordinator,
      }));
  }

  close(): void {
    this.#sweepTimer?.cancel();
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
