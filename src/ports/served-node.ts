import type { ScarceResource, DiskShortfall, StorageSpace } from "../core/limits/free-space.ts";
import type { NodeId } from "../core/ids.ts";
import type { ClusterConfig } from "../core/layout/cluster-config.ts";
import type { ConfigChange } from "../core/layout/config-change.ts";
import type { AwaitedMember } from "../core/plans/blockers.ts";
import type { DrainProgress } from "../core/plans/drain.ts";
import type {
  CopyBlocker,
  CopyView,
  MemberView,
  Pauses,
  PeerReport,
  ResyncView,
  SalvageLoss,
  TombstoneGcView,
  UpgradeView,
} from "./node-view.ts";
import type { OperationsWithHistory } from "./history.ts";
import type { ReportBytes } from "../core/messages/report.ts";
import type { UsageResponse } from "../core/usage/cluster-usage.ts";
import type { MemberUsage } from "../core/usage/usage.ts";
import type { CompactionAction, CompactionStatus } from "../core/compaction.ts";
import type { ConvergenceAction, RepairStatus } from "../core/convergence.ts";
import type { Mirrors } from "./mirrors.ts";
import type { Clock } from "./clock.ts";
import type { QuorumRepairStatus } from "../core/buckets/quorum-transition.ts";

/** What the HTTP layer and the process need from a node, whether it is a member or a coordinator-only node. */
export interface ServedNode {
  readonly operations: OperationsWithHistory;
  /** The clock by which `operations` reads instants. */
  readonly clock: Clock;
  readonly mirrors: Mirrors;
  /** Briefly pauses writes to `strong` buckets, and ends the transactions in flight. */
  readonly writePause: Pauses;
  readonly reports: {
    /** @param own builds this node's report whenever a peer requests it */
    open(own: () => ReportBytes): void;
    others(): Promise<readonly PeerReport[]>;
  };
  readonly clusterConfig: ClusterConfig;
  /** False until this node has learned from the members which cluster configuration is the newest. */
  readonly hasClusterConfig: boolean;
  /** Why the cluster is not finalised at the baseline yet, and so serves no client. Requires `hasClusterConfig`. */
  readonly baselineWait: string | undefined;
  /** Whether it has the newest cluster configuration, and a lease on it. */
  readonly canCoordinate: boolean;
  /** Waits for `canCoordinate`. @throws KvError `starting-or-draining` */
  configConfirmed(timeoutMs: number): Promise<void>;
  /** Calls `onChange` as soon as a newer configuration is current. */
  watchConfig(onChange: () => void): void;
  /** Why this node's clock prevents it from coordinating; undefined if it does not. */
  readonly clockProblem: string | undefined;
  /** Why this node considers itself partitioned from the others; undefined if it does not. */
  readonly cutOff: string | undefined;
  readonly arePeersSilent: boolean;
  readonly upgrade: UpgradeView;
  /** undefined on a coordinator-only node, which has no data directory and no vote. */
  readonly memberStatus: MemberStatus | undefined;
  /** Changes the cluster configuration. @throws KvError as `ConfigChanges.change` */
  change(change: ConfigChange, timeoutMs?: number): Promise<ClusterConfig>;
  /** What this node knows about a member, which may be itself. */
  member(node: NodeId): MemberView;
  /** How many keys and bytes each member stores. */
  usage(timeoutMs?: number): Promise<readonly UsageResponse[]>;
  /** Asks all members whether they have missed writes, and may start a repair. Takes at most 1.5 seconds. */
  convergence(action: ConvergenceAction, timeoutMs?: number): Promise<RepairStatus>;
  /** Requests the progress of a compaction from all members, and may start one. Takes at most 1.5 seconds. */
  compaction(action: CompactionAction, timeoutMs?: number): Promise<CompactionStatus>;
  /** Updates the gauges of the node's state before a scrape. */
  updateGauges(): void;
  /** Resolves when the node has heard enough from its peers to serve clients safely. */
  startupChecked(): Promise<void>;
  /**
   * Resolves when the node has tried once to poll each cluster to which a bucket is mirrored. Such a bucket accepts no
   * writes before that. Takes at most 5 seconds.
   */
  sourcesChecked(): Promise<void>;
  /** Ends all watches: each waiting client gets the current value at once. */
  endWatches(): void;
  /** Resolves when no client request is in flight. */
  idle(): Promise<void>;
  close(): Promise<void>;
}

/** The state that only a node with a data directory has. Each property returns the current value. */
export interface MemberStatus {
  /** False once the node has left the cluster. It then serves no requests. */
  readonly isMember: boolean;
  /** A rebalance has left this node with partitions to copy or to delete. */
  readonly isTransferring: boolean;
  /** How many partitions this node has yet to copy in the current rebalance. */
  readonly arriving: number;
  /** The copy of the partitions in `arriving`; undefined unless it is running. */
  readonly arrivingProgress: CopyView | undefined;
  /** The nodes that the current stage of the rebalance waits for, and why. */
  readonly awaited: readonly AwaitedMember[];
  /** The nodes whose earlier operations the rebalance waits for; undefined if there are none. */
  readonly drain: DrainProgress | undefined;
  /** The coordinator-only nodes that are connected to this member. */
  readonly coordinators: readonly NodeId[];
  /** The disk is too full for client writes. */
  readonly readOnly: boolean;
  /** Why the node is read-only. */
  readonly diskLacks: ScarceResource | undefined;
  /** The disk is too full even for repairs and copied partitions. */
  readonly diskRefusesCopies: boolean;
  /** How much space must be freed on the disk. */
  readonly diskShortfall: DiskShortfall | undefined;
  /** How many keys a transaction has kept locked for longer than `STUCK_INTENT_MS`. */
  readonly stuckIntents: number;
  readonly quarantinedRecords: number;
  /** The repairs that this member runs after changes of W. */
  readonly quorumRepairs: readonly QuorumRepairStatus[];
  /** The replicas from which copying the partitions in `arriving` has failed, and why. */
  readonly arrivingBlockers: readonly CopyBlocker[];
  readonly tombstoneGc: TombstoneGcView;
  /** Why this replica does not serve some partitions; undefined if it is in sync. */
  readonly resync: ResyncView | undefined;
  /** undefined unless a salvage may have lost data that no other replica has. */
  readonly salvageLoss: SalvageLoss | undefined;
  /** The HLC: no timestamp assigned so far is higher, and no later one lower. */
  readonly timestamp: number;
  /** The disk of the data directory, as last measured. */
  readonly space: StorageSpace | undefined;
  /** This member's last count of its keys, without waiting. Schedules a new count if it is outdated. */
  latestUsage(): MemberUsage | undefined;
}
