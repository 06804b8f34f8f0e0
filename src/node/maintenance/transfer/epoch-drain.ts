import type { RunningOperations } from "../../../coordinator/admission/running-operations.ts";
import type { NodeId } from "../../../core/ids.ts";
import { FIRST_EPOCH_NUMBER } from "../../../core/layout/layout.ts";
import type { DrainReport } from "../../../core/messages/heartbeat.ts";
import {
  undrainedOf,
  type DrainProgress,
  type DrainState,
  type UndrainedNode,
} from "../../../core/plans/drain.ts";
import type { ClusterModules } from "../../../ports/base-modules.ts";
import { awakeNow } from "../../../ports/clock.ts";
import type { Coordinators } from "../../cluster/membership/coordinators.ts";

interface EpochDrainOptions {
  readonly id: NodeId;
  readonly requestTimeoutMaxMs: number;
}

interface EpochDrainModules extends ClusterModules {
  /** Whether the current cluster configuration is in effect on all nodes. */
  readonly checkInEffect: () => boolean;
  readonly coordinators: Pick<Coordinators, "drainReports" | "oldestVersion">;
  /** The peer's latest heartbeat response; undefined while the peer is unresponsive. */
  readonly responseOf: (peer: NodeId) => DrainState | undefined;
  readonly running: Pick<RunningOperations, "oldestEpoch" | "oldestVersion">;
}

/**
 * Decides when no operation that uses an earlier layout can succeed any more. Copying and handoff cleanup wait for
 * that.
 *
 * An operation picks its replicas once, and may succeed up to `requestTimeoutMaxMs` later. Say that a partition moves
 * from n1 to n4, with N=3, R=W=2, and a slow write has picked n1, n2 and n3. If n4 copied the partition now, and n1 and
 * n2 acknowledged the write afterwards, a later read of n3 and n4 would miss it.
 *
 * An epoch numbers a layout. Epoch 5 is "drained" when no operation of epoch 4 or earlier is left. It must be in
 * effect, so that no node can begin one. Then either every member reports that its own have ended, or the longest
 * request timeout passes. Members that are declared dead or have left need not report, because no member accepts their
 * requests while partitions move (see `PeerConnections`).
 */
export class EpochDrain {
  readonly #options: EpochDrainOptions;
  readonly #modules: EpochDrainModules;
  /** The newest epoch that was found to be drained. */
  #drainedEpoch = 0;
  /** When the wait for an epoch times out. Unlike `clock.now`, `awakeNow` does not advance with a clock step. */
  #timeout: { readonly epoch: number; readonly at: number } | undefined;

  constructor(options: EpochDrainOptions, modules: EpochDrainModules) {
    this.#options = options;
    this.#modules = modules;
  }

  /**
   * For heartbeat responses: the oldest epoch that this node, or a coordinator-only node that it serves, still uses.
   */
  get report(): DrainReport {
    const { coordinators, running } = this.#modules;
    // `cause` tells operators whose operations use that epoch; `requests` means this node's own.
    return coordinators.drainReports.reduce(
      (oldest, other) => (other.oldestEpoch < oldest.oldestEpoch ? other : oldest),
      { oldestEpoch: running.oldestEpoch, cause: "requests" },
    );
  }

  /** The oldest configuration version that those nodes still use. The repair after a change of W waits for it. */
  get oldestVersion(): number {
    const { coordinators, running } = this.#modules;
    return Math.min(running.oldestVersion, coordinators.oldestVersion);
  }

  /**
   * Checks whether the current epoch is drained, and records it if so. The timeout starts with the first call that
   * finds the epoch in effect.
   */
  checkDrained(): boolean {
    const { checkInEffect, clock, clusterConfig, telemetry } = this.#modules;
    const epoch = clusterConfig().layout.epoch.number;
    if (this.#drainedEpoch === epoch) return true;
    if (this.#timeout?.epoch !== epoch) {
      if (!checkInEffect()) return false;
      this.#timeout = { epoch, at: awakeNow(clock) + this.#options.requestTimeoutMaxMs };
    }
    const awaited = this.#undrainedNodes();
    if (awaited.length > 0 && awakeNow(clock) < this.#timeout.at) return false;
    this.#drainedEpoch = epoch;
    // The first epoch has no earlier layout, so there is nothing to log.
    if (epoch > FIRST_EPOCH_NUMBER) {
      const unreported = awaited.map(({ node, why }) => `${node} ${why}`);
      const how = awaited.length === 0 ? "all nodes have reported" : "the timeout has passed";
      telemetry.log.info({ epoch, unreported }, `requests of earlier layouts have ended: ${how}`);
    }
    return true;
  }

  /** What the drain waits for, for status reports; undefined if no node. This also runs `checkDrained`. */
  get progress(): DrainProgress | undefined {
    const { clock, clusterConfig } = this.#modules;
    const awaited = this.checkDrained() ? [] : this.#undrainedNodes();
    if (awaited.length === 0) return undefined;
    const { epoch, at = 0 } = this.#timeout ?? {};
    // The timeout has not started while the current epoch is not yet in effect.
    const isTimed = epoch === clusterConfig().layout.epoch.number;
    return { awaited, leftMs: isTimed ? Math.max(0, at - awakeNow(clock)) : undefined };
  }

  /** This node counts even if it has left the cluster, because its own cleanup must wait for its own operations. */
  #undrainedNodes(): readonly UndrainedNode[] {
    const { clusterConfig, responseOf } = this.#modules;
    const { id } = this.#options;
    const { layout, version } = clusterConfig();
    const current = { epoch: layout.epoch.number, version };
    const peers = layout.others(id).filter((peer) => !layout.isDead(peer));
    const undrained = [
      undrainedOf(id, { configVersion: version, drain: this.report }, current),
      ...peers.map((peer) => undrainedOf(peer, responseOf(peer), current)),
    ].filter((one) => one !== undefined);
    // Several members may name the same coordinator-only node.
    return [...new Map(undrained.map((one) => [one.node, one])).values()];
  }
}
