import type { ClusterDocument } from "../core/layout/cluster-document.ts";
import type { NodeId } from "../core/ids.ts";
import type { HeartbeatAnswer } from "../core/messages/heartbeat.ts";
import type { Clock } from "../ports/clock.ts";
import type { Telemetry } from "../ports/telemetry.ts";
import type { Documents } from "./document/documents.ts";
import { LogKeeper } from "./changes/log-keeper.ts";
import { Forgetting } from "./forgetting/forgetting.ts";
import type { ForgettingOptions } from "./forgetting/forgetting.ts";
import type { Membership } from "./membership/membership.ts";
import { Copying } from "./resync/copying.ts";
import type { CopierOptions } from "./resync/copier.ts";
import { Resync } from "./resync/resync.ts";
import type { WholenessOptions } from "./resync/wholeness.ts";
import type { Store } from "./store/store.ts";
import { Arrivals } from "./transfer/arrivals.ts";
import { Leftovers } from "./transfer/leftovers.ts";

export type HoldingsOptions = CopierOptions & ForgettingOptions & WholenessOptions;

interface HoldingsModules {
  readonly clock: Clock;
  readonly document: () => ClusterDocument;
  readonly documents: Documents;
  readonly membership: Membership;
  readonly store: Store;
  readonly telemetry: Telemetry;
}

interface HoldingsParts {
  readonly changes: LogKeeper;
  readonly resync: Resync;
  readonly arrivals: Arrivals;
  readonly leftovers: Leftovers;
  readonly forgetting: Forgetting;
  readonly copying: Copying;
}

/**
 * What this node has to hold, and whether it does: partitions that its directory has lost, that move to it or away from
 * it, and deletes that may be forgotten.
 */
export class Holdings {
  readonly changes: LogKeeper;
  readonly resync: Resync;
  readonly arrivals: Arrivals;
  readonly leftovers: Leftovers;
  readonly forgetting: Forgetting;
  readonly copying: Copying;

  private constructor(parts: HoldingsParts) {
    this.changes = parts.changes;
    this.resync = parts.resync;
    this.arrivals = parts.arrivals;
    this.leftovers = parts.leftovers;
    this.forgetting = parts.forgetting;
    this.copying = parts.copying;
  }

  static async open(options: HoldingsOptions, given: HoldingsModules): Promise<Holdings> {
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
    const arrivals = await Arrivals.open(options.id, modules);
    const leftovers = await Leftovers.open(options, {
      ...modules,
      renewActor: () => store.renewActor(),
    });
    const forgetting = new Forgetting(options, {
      ...modules,
      floor,
      peers: () => document().layout.others(options.id),
      isSteady: () => membership.propagation.isSteady,
      isWhole: (peer) => membership.isWhole(peer),
      generation: () => `${document().layout.epoch.number}.${resync.generation}`,
      isWholeEverywhere: () => resync.isWholeEverywhere && !documents.isBehind,
    });
    changeLog.watchOthers(() => forgetting.floorOfOthers);
    const changes = new LogKeeper({ ...modules, ...store.records });
    const copying = new Copying(options, {
      ...modules,
      arrivals,
      beforeWhole: (partition) => changes.onCopied(partition),
      floorOf: (peer) => forgetting.floorOf(peer),
      highestFence: () => forgetting.highestFence,
      isAnswering: (peer) => membership.isAtLeast(peer, "late"),
      onCopied: () => forgetting.copied(),
      resync,
      transport: membership.transport,
    });
    return new Holdings({ changes, resync, arrivals, leftovers, forgetting, copying });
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
    return !this.arrivals.isWholeEverywhere || !this.leftovers.areGone;
  }

  /** A peer has answered a heartbeat, and does not count as heard yet. */
  onHeard(peer: NodeId, answer: HeartbeatAnswer): void {
    this.resync.onHeard(peer, answer);
    this.forgetting.onHeard(peer, answer);
  }

  /** The cluster document has changed. */
  onDocument(): void {
    this.changes.onDocument();
    this.arrivals.onDocument();
    this.resync.onDocument();
    // Heartbeats wake it otherwise, but a node that is alone from now on hears none.
    this.leftovers.wake();
  }

  /** Members have told how they are: there may be more to copy or to drop. */
  wake(): void {
    this.copying.wake();
    this.leftovers.wake();
  }
}
