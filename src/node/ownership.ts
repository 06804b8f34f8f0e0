import type { ClusterConfig } from "../core/layout/cluster-config.ts";
import type { NodeId } from "../core/ids.ts";
import type { HeartbeatResponse } from "../core/messages/heartbeat.ts";
import type { Clock } from "../ports/clock.ts";
import type { Telemetry } from "../ports/telemetry.ts";
import type { ConfigManager } from "./cluster-config/config-manager.ts";
import { LogKeeper } from "./changes/log-keeper.ts";
import { TombstoneGc } from "./tombstone-gc/tombstone-gc.ts";
import type { TombstoneGcOptions } from "./tombstone-gc/tombstone-gc.ts";
import type { Membership } from "./membership/membership.ts";
import { Copying } from "./resync/copying.ts";
import type { CopierOptions } from "./resync/copier.ts";
import { Resync } from "./resync/resync.ts";
import type { ResyncStateOptions } from "./resync/resync-state.ts";
import type { Store } from "./store/store.ts";
import { InboundTransfers } from "./transfer/inbound-transfers.ts";
import { HandoffCleanup } from "./transfer/handoff-cleanup.ts";

export type OwnershipOptions = CopierOptions & TombstoneGcOptions & ResyncStateOptions;

interface OwnershipModules {
  readonly clock: Clock;
  readonly document: () => ClusterConfig;
  readonly documents: ConfigManager;
  readonly membership: Membership;
  readonly store: Store;
  readonly telemetry: Telemetry;
}

interface HoldingsParts {
  readonly changes: LogKeeper;
  readonly resync: Resync;
  readonly arrivals: InboundTransfers;
  readonly leftovers: HandoffCleanup;
  readonly tombstoneGc: TombstoneGc;
  readonly copying: Copying;
}

/**
 * What this node has to hold, and whether it does: partitions that its directory has lost, that move to it or away from
 * it, and deletes that may be forgotten.
 */
export class Ownership {
  readonly changes: LogKeeper;
  readonly resync: Resync;
  readonly arrivals: InboundTransfers;
  readonly leftovers: HandoffCleanup;
  readonly tombstoneGc: TombstoneGc;
  readonly copying: Copying;

  private constructor(parts: HoldingsParts) {
    this.changes = parts.changes;
    this.resync = parts.resync;
    this.arrivals = parts.arrivals;
    this.leftovers = parts.leftovers;
    this.tombstoneGc = parts.tombstoneGc;
    this.copying = parts.copying;
  }

  static async open(options: OwnershipOptions, given: OwnershipModules): Promise<Ownership> {
    const { document, documents, membership, store } = given;
    const { changeLog, commits, directory, floor, quarantine, storage } = store;
    const put = store.put.bind(store);
    const isSpread = (): boolean => membership.propagation.checkInEffect();
    const modules = { ...given, commits, directory, isSpread, put, storage };
    const resync = await Resync.open(options, {
      ...modules,
      isBehind: () => documents.isBehind,
      onDamaged: (key, reason) => quarantine.add(key, reason),
    });
    const arrivals = await InboundTransfers.open(options.id, modules);
    const leftovers = await HandoffCleanup.open(options, {
      ...modules,
      renewActor: () => store.renewActor(),
    });
    const tombstoneGc = new TombstoneGc(options, {
      ...modules,
      floor,
      peers: () => document().layout.others(options.id),
      isSteady: () => membership.propagation.isSteady,
      isInSync: (peer) => membership.isInSync(peer),
      generation: () => `${document().layout.epoch.number}.${resync.generation}`,
      isFullyInSync: () => resync.isFullyInSync && !documents.isBehind,
    });
    changeLog.watchOthers(() => tombstoneGc.watermarkOfOthers);
    const changes = new LogKeeper({ ...modules, ...store.records });
    const copying = new Copying(options, {
      ...modules,
      arrivals,
      beforeInSync: (partition) => changes.onCopied(partition),
      floorOf: (peer) => tombstoneGc.floorOf(peer),
      highestFence: () => tombstoneGc.highestFence,
      isResponding: (peer) => membership.isAtLeast(peer, "late"),
      onCopied: () => tombstoneGc.copied(),
      resync,
      transport: membership.transport,
    });
    return new Ownership({ changes, resync, arrivals, leftovers, tombstoneGc, copying });
  }

  /** Begins to copy what this node lacks, once others answer. */
  start(): void {
    this.changes.start();
    this.copying.wake();
  }

  async close(): Promise<void> {
    await this.changes.close();
    await this.leftovers.close();
    await this.copying.close();
  }

  /** Because members joined or left, this node still has partitions to copy or to drop. */
  get isTransferring(): boolean {
    return !this.arrivals.isFullyInSync || !this.leftovers.areGone;
  }

  /** A peer has answered a heartbeat, and does not count as heard yet. */
  onHeard(peer: NodeId, answer: HeartbeatResponse): void {
    this.resync.onHeard(peer, answer);
    this.tombstoneGc.onHeard(peer, answer);
  }

  /** The cluster document has changed. */
  onConfig(): void {
    this.changes.onConfig();
    this.arrivals.onConfig();
    this.resync.onConfig();
    // Heartbeats wake it otherwise, but a node that is alone from now on hears none.
    this.leftovers.wake();
  }

  /** Members have told how they are: there may be more to copy or to drop. */
  wake(): void {
    this.copying.wake();
    this.leftovers.wake();
  }
}
