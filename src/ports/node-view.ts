import type { Address } from "../core/address.ts";
import type { MirrorStatus } from "../core/mirror/status.ts";
import type { CredentialStatus } from "../core/access/credential-status.ts";
import type { BucketProperties } from "../core/buckets/bucket.ts";
import type { ScarceResource, DiskShortfall } from "../core/limits/free-space.ts";
import type { BucketName, NodeId } from "../core/ids.ts";
import type { RecordKey } from "../core/record-key.ts";
import type { ReportBytes } from "../core/messages/report.ts";
import type { ClusterConfig } from "../core/layout/cluster-config.ts";
import { LATE_PEER } from "../core/membership/failure-detector.ts";
import type { ClockOffset } from "../core/membership/peer-clock.ts";
import type { AwaitedMember } from "../core/plans/blockers.ts";
import type { DrainProgress } from "../core/plans/drain.ts";
import type { MemberReleaseInfo } from "../core/layout/member-releases.ts";
import type { PeerState } from "./transport.ts";
import type { UsageResponse } from "../core/usage/cluster-usage.ts";
import type { CopyEstimate } from "../core/resync/copy-progress.ts";
import type { CompactionAction, CompactionStatus } from "../core/compaction.ts";
import type { ConvergenceAction, RepairStatus } from "../core/convergence.ts";
import type { QuorumRepairStatus } from "../core/buckets/quorum-transition.ts";

// What a node reports about itself and its cluster. The HTTP layer renders `NodeView` as the status and health routes,
// which `kv status` and the console read. `node/wiring/live-view.ts` implements it.

export type MemberState =
  | PeerState
  | { readonly kind: "self" }
  /** Connected, but unresponsive or slow for `forMs`, and therefore queried last. */
  | { readonly kind: "suspect"; readonly reason: string; readonly forMs: number };

/** Whether the member does not respond at all, as opposed to slowly. A rebalance avoids such members. */
export function isUnresponsive(state: MemberState): boolean {
  if (state.kind === "suspect") return state.reason !== LATE_PEER;
  return state.kind !== "connected" && state.kind !== "self";
}

export interface MemberView {
  readonly state: MemberState;
  /** The release that it reports; undefined if this node is not connected to it. */
  readonly release: string | undefined;
  /** How far its wall clock is ahead of this node's; undefined if not measured. */
  readonly clockOffset: ClockOffset | undefined;
  /** Its `--listen` when this node last connected to it. */
  readonly listen?: Address | undefined;
}

/** The progress of a resync or an inbound transfer, since it began or the node started. */
export interface CopyView extends CopyEstimate {
  readonly limitBytesPerSecond: number;
  /** The copy is slowed down because clients are active. */
  readonly yielding: boolean;
}

/** Why the local replica does not serve some partitions, and what its resync is waiting for. */
export interface ResyncView {
  readonly cause: "new" | "lost";
  /** The number of partitions that may be missing acknowledged writes. */
  readonly partitions: number;
  readonly awaited: readonly { readonly node: NodeId; readonly what: string }[];
  /** undefined until copying starts. */
  readonly progress?: CopyView | undefined;
}

/** A source from which a copy has failed. */
export interface CopyBlocker {
  readonly node: NodeId;
  readonly why: string;
}

/** How far tombstone garbage collection has advanced on a member. See `ClusterStatus.tombstoneGc`. */
export interface TombstoneGcView {
  readonly enabled: boolean;
  readonly forgetAfterMs: number;
  readonly watermarkAgeMs: number;
  readonly scrubbedAgeMs: number;
  readonly behind?: { readonly deathsPerSecond: number; readonly keysPerSecondMax: number | null };
}

/** A node's access control. All nodes should agree, because access to one node gives access to all keys. */
export interface AccessView {
  /** `any`, or `verified` if clients need a certificate from the cluster's CA. */
  readonly clients: string;
  /** A fingerprint that is equal on nodes with the same users; undefined if every client has full access. */
  readonly users: string | undefined;
  /**
   * `cluster`: the node uses the cluster's users. `same-file`, `other-file`: it uses `--users` instead, with the same users
   * or with others. Absent if the cluster has none.
   */
  readonly source?: "cluster" | "same-file" | "other-file" | undefined;
  /** Set if the node has `--mirror-tokens`, which shows that another site has users. */
  readonly hasMirrorTokens?: true;
  /** Set if the node accepts peers without a secret. */
  readonly lacksSecret?: true;
  /** Set while the node refuses all clients, because its authentication is weaker than its cluster's. */
  readonly refusal?: string | undefined;
}

/** The progress of the cluster's upgrade to this node's release. */
export interface UpgradeView {
  readonly releases: readonly MemberReleaseInfo[];
  /** When it will be finalised automatically, in milliseconds since 1970; undefined if that is not scheduled. */
  readonly finalAtMs: number | undefined;
}

export interface ProcessView {
  /** Where it listens for clients. */
  readonly address: string;
  readonly uptimeSeconds: number;
  /** The resident set size, including that of the workers. */
  readonly memoryBytes: number;
  /** The process ids of the workers that are ready. Absent on a node without workers. */
  readonly workers?: readonly number[];
  /** null on a coordinator-only node. */
  readonly diskFreeBytes: number | null;
  readonly diskSizeBytes: number | null;
}

/** Another node's status report, or the reason why there is none. */
export type PeerReport = { readonly node: NodeId } & (
  | { readonly report: ReportBytes }
  | { readonly state: "not-ready" | "unreachable"; readonly reason: string }
);

/** What a node reports to operators about itself and its view of the cluster. */
export interface NodeView {
  readonly id: string;
  readonly role: "coordinator" | "member";
  readonly clusterId: string;
  readonly version: string;
  /**
   * `read-only`: the disk is too full for client writes; everything else continues. `starting`: the node is new and has
   * not yet heard from a member that knows the cluster. `left`: the node is no longer a member and serves no requests.
   */
  readonly state: "ready" | "read-only" | "starting" | "draining" | "left";
  readonly access: AccessView;
  readonly clusterConfig: ClusterConfig;
  readonly clockOffsetMaxMs: number;
  /** Describes what the cluster needs before it is finalised at the baseline, and serves clients. */
  readonly baselineWait: string | undefined;
  /** Describes the clock skew that keeps this node from coordinating; undefined if none is known. */
  readonly clockProblem: string | undefined;
  /** Describes the unreachable members while this node is partitioned from others that may still be serving. */
  readonly cutOff: string | undefined;
  /** Most members have stopped responding. This precedes `cutOff` by seconds, and may pass. */
  readonly arePeersSilent: boolean;
  /** What the disk is short of, if the state is `read-only`. */
  readonly diskLacks: ScarceResource | undefined;
  /** The disk is too full even for repairs and copies. */
  readonly diskRefusesCopies: boolean;
  readonly diskShortfall: DiskShortfall | undefined;
  /** undefined on a coordinator-only node. */
  readonly tombstoneGc?: TombstoneGcView | undefined;
  /** The sources from which the partitions in `arriving` could not be copied. */
  readonly arrivingBlockers?: readonly CopyBlocker[] | undefined;
  /** See `Mirrors.latest`. */
  readonly mirrors: readonly MirrorStatus[];
  /** The copy of the partitions in `arriving`; undefined unless it is running. */
  readonly arrivingProgress: CopyView | undefined;
  /** undefined if the data directory is in sync, as far as the node knows. */
  readonly resync: ResyncView | undefined;
  /** Part of the node's database cannot be read, so other replicas cannot copy those partitions from it. */
  readonly isDamaged: boolean;
  readonly load?: LoadView | undefined;
  /** How many of the node's workers are in a crash loop. */
  readonly failingWorkers?: number | undefined;
  /** How many corrupt records await repair. */
  readonly quarantinedRecords?: number | undefined;
  /** Also starts a new check of the files. */
  readonly credentials?: (() => CredentialStatus | undefined) | undefined;
  readonly options?: {
    readonly requestTimeoutMaxMs: number;
    readonly salvage: boolean;
    readonly acceptDataLoss?: boolean;
  };
  /** How many of its keys a transaction has held for too long. */
  readonly stuckIntents?: number | undefined;
  /** The repairs that this member runs after changes of W. */
  readonly quorumRepairs?: readonly QuorumRepairStatus[] | undefined;
  /** undefined unless a salvage has left something for an operator to decide. */
  readonly salvageLoss?: SalvageLoss | undefined;
  /** The number of partitions that a rebalance is moving to this node and that are not copied yet. */
  readonly arriving: number;
  /** The members that the current stage of the rebalance is waiting for, and why. */
  readonly awaited: readonly AwaitedMember[];
  /** The nodes whose earlier operations the rebalance waits for; undefined if there are none. */
  readonly drain?: DrainProgress | undefined;
  /** The member's HLC, which may be ahead of its wall clock; undefined on a coordinator-only node. */
  readonly timestamp?: number | undefined;
  readonly upgrade: UpgradeView;
  /** The coordinator-only nodes that are connected to this node. */
  readonly coordinators: readonly NodeId[];
  member(node: NodeId): MemberView;
  /** Requests the status reports of the other nodes. Takes at most a second. */
  reports(): Promise<readonly PeerReport[]>;
  /** Requests the key counts and sizes of all members. Takes at most 1.5 seconds. */
  usage(timeoutMs?: number): Promise<readonly UsageResponse[]>;
  /** Requests from all members whether they are behind. Takes at most 1.5 seconds. */
  convergence(action: ConvergenceAction, timeoutMs?: number): Promise<RepairStatus>;
  /** Requests the progress of a compaction from all members, and may start one. Takes at most 1.5 seconds. */
  compaction(action: CompactionAction, timeoutMs?: number): Promise<CompactionStatus>;
  readonly writePause: Pauses;
  bucket(name: BucketName): BucketProperties | undefined;
}

/** What a pause holds back: all writes to `strong` buckets, or only new transactions. */
export type PauseScope = "writes" | "transactions";

export interface Pauses {
  /**
   * Pauses writes to `strong` buckets for at most a second, and ends the transactions in flight. A member may miss the
   * pause, so only the second part is guaranteed.
   * @throws KvError `members-missing`
   */
  pause(scope?: PauseScope): Promise<Paused>;
  /** Ends the pause early. */
  resume(): Promise<void>;
  /** Makes the members log the keys that transactions use, and ends those in flight. @param id unique */
  trackKeys(id: string): Promise<UsedKeys>;
  /** The next keys of those logs. A key is repeated until its transaction has ended. @throws KvError `request-invalid` */
  usedKeys(cursor: string): Promise<UsedKeys>;
}

export interface UsedKeys {
  readonly cursor: string;
  readonly keys: readonly RecordKey[];
  /** The `strong` buckets of which keys may be missing. */
  readonly uncovered: readonly BucketName[];
}

export interface Paused {
  /** Every transaction that had locked a key by this time has ended. */
  readonly atMs: number;
  /** The `strong` buckets, except those that a mirror writes. */
  readonly buckets: readonly BucketName[];
}

/** What a salvage may have lost, and no other replica can supply. */
export interface SalvageLoss {
  /** The node serves none of these until an operator accepts the loss. */
  readonly refusedBuckets: readonly BucketName[];
  readonly undefinedBuckets: readonly UndefinedBucket[];
}

/** A bucket that has records but no definition, with the properties that its records show. */
export interface UndefinedBucket {
  readonly name: BucketName;
  readonly mode: string;
  /** 0 if the bucket has no partition keys. */
  readonly partitionSegments: number;
}

/** The load shedding of the last seconds, and the resources that the node was short of. */
export interface LoadView {
  readonly refusedPerSecond: number;
  readonly saturated: readonly string[];
}
