import type { ReplicaResponse } from "../../core/response.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type {
  Heartbeat,
  HeartbeatResponse,
  RememberedDirectory,
} from "../../core/messages/heartbeat.ts";
import type { ScanPage, ScanRequest } from "../../core/messages/scan.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { DamagedRecord } from "../../core/version/record.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { ResyncView } from "../../ports/node-view.ts";
import type { MetadataStorage, StorageWrite } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { Directory } from "../store/directory.ts";
import type { MissingPartitions } from "./copier.ts";
import { PeerDirectories } from "./peer-directories.ts";
import { ScanServer } from "./scan-server.ts";
import { ResyncState } from "./resync-state.ts";
import type { ResyncStateOptions } from "./resync-state.ts";

/** A peer that has not reported what it remembers of this node within this time is assumed to be down. */
export const PEER_REPORTS_MS_MAX = 2_000;

interface ResyncModules {
  readonly clock: Clock;
  readonly directory: Directory;
  readonly clusterConfig: () => ClusterConfig;
  /** A newer cluster configuration exists, which may have more buckets. */
  readonly isBehind: () => boolean;
  /** Called when a stored record is found to be corrupt. */
  readonly onDamaged: (key: RecordKey, reason: DamagedRecord["reason"]) => void;
  /** Writes metadata atomically, with fsync. */
  readonly put: (...writes: readonly StorageWrite[]) => Promise<void>;
  readonly storage: MetadataStorage;
  readonly telemetry: Telemetry;
}

/**
 * Detects whether this node's data directory is missing acknowledged writes, and keeps the replica from serving reads
 * while it is.
 */
export class Resync {
  readonly #modules: ResyncModules;
  readonly #peerDirectories: PeerDirectories;
  readonly #resyncState: ResyncState;
  readonly #openedAt: Instant;
  readonly #scans: ScanServer;
  #onLacking = (): void => {};
  #onDirectoryChecked: (() => void)[] = [];

  private constructor(
    modules: ResyncModules,
    parts: { memory: PeerDirectories; resyncState: ResyncState },
  ) {
    this.#modules = modules;
    this.#openedAt = modules.clock.now();
    this.#peerDirectories = parts.memory;
    this.#resyncState = parts.resyncState;
    this.#scans = new ScanServer({ ...modules, isInSync: (partition) => this.isInSync(partition) });
    this.#resyncState.watch(() => this.#changed());
  }

  static async open(options: ResyncStateOptions, modules: ResyncModules): Promise<Resync> {
    const peers = modules.clusterConfig().layout.others(options.id);
    const memory = await PeerDirectories.open(peers, modules);
    const resyncState = await ResyncState.open(options, modules);
    return new Resync(modules, { memory, resyncState });
  }

  /** Calls `onLacking` whenever there may be more to copy. */
  watch(onLacking: () => void): void {
    this.#onLacking = onLacking;
  }

  /** The partitions that need a resync. */
  get missingPartitions(): MissingPartitions {
    return this.#resyncState;
  }

  /** No partition counts as in sync until every peer has had time to report a data loss on this node. */
  isInSync(partition: number): boolean {
    return this.#resyncState.isInSync(partition) && this.hasListened;
  }

  /** Every peer has had time to report a data loss on this node. */
  get hasListened(): boolean {
    return (
      this.#resyncState.isDirectoryChecked ||
      this.#modules.clock.now() - this.#openedAt >= PEER_REPORTS_MS_MAX
    );
  }

  /** Every peer has reported what it remembers of this node. */
  get hasAllPeerReports(): boolean {
    return this.#resyncState.hasAllPeerReports;
  }

  /** A majority of the members, including this node, has checked this node for data loss. */
  get isVouchedFor(): boolean {
    return this.#resyncState.isVouchedFor;
  }

  /** Changes whenever finished copies become invalid. */
  get generation(): number {
    return this.#resyncState.generation;
  }

  get isFullyInSync(): boolean {
    return this.#resyncState.isFullyInSync;
  }

  /** Resolves when every peer has reported, and it is known whether there is anything to copy. */
  startupChecked(): Promise<void> {
    if (this.#resyncState.isDirectoryChecked) return Promise.resolve();
    return new Promise((resolve) => {
      this.#onDirectoryChecked.push(resolve);
    });
  }

  /** Why partitions are missing, and which peers have yet to report; undefined if the data directory is in sync. */
  get view(): ResyncView | undefined {
    const { cause, missing, yetToConfirm } = this.#resyncState;
    if (cause === undefined) return undefined;
    const awaited = yetToConfirm.map((node) => ({
      node,
      what: "its report on whether this node had an earlier data directory",
    }));
    return { cause, partitions: missing.size, awaited };
  }

  remembered(peer: NodeId): RememberedDirectory | undefined {
    return this.#peerDirectories.remembered(peer);
  }

  onHeartbeatResponse(peer: NodeId, response: HeartbeatResponse): void {
    this.#peerDirectories.onHeartbeatResponse(peer, response);
  }

  onHeartbeatRequest(heartbeat: Heartbeat): void {
    this.#resyncState.onHeartbeatRequest(heartbeat);
  }

  /** Called when the cluster configuration has changed. */
  onConfig(): void {
    this.#resyncState.onConfig();
  }

  scan(request: ScanRequest, deadline: Instant): Promise<ReplicaResponse<ScanPage>> {
    return this.#scans.scan(request, deadline);
  }

  #changed(): void {
    this.#onLacking();
    if (this.#resyncState.isDirectoryChecked)
      for (const resolve of this.#onDirectoryChecked.splice(0)) resolve();
  }
}
