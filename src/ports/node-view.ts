import type { BucketProperties } from "../core/buckets/bucket.ts";
import type { DiskLack } from "../core/limits/free-space.ts";
import type { BucketName, NodeId } from "../core/ids.ts";
import type { Report } from "../core/messages/report.ts";
import type { ClusterConfig } from "../core/layout/cluster-config.ts";
import type { ClockOffset } from "../core/membership/peer-clock.ts";
import type { AwaitedMember } from "../core/plans/blockers.ts";
import type { MemberReleaseInfo } from "../core/layout/member-releases.ts";
import type { PeerState } from "./transport.ts";

export type MemberState =
  | PeerState
  | { readonly kind: "self" }
  /** Connected, but for so long it has left requests unanswered or answered late, so it is asked last. */
  | { readonly kind: "suspect"; readonly reason: string; readonly forMs: number };

/** What a node knows of one member. */
export interface MemberView {
  readonly state: MemberState;
  /** The release that its process says it runs; undefined: this node is not connected to it. */
  readonly release: string | undefined;
  /** How far its wall clock is ahead of this node's; undefined: not measured. */
  readonly clockOffset: ClockOffset | undefined;
}

/** Why the node's own replica does not answer for some partitions, and what it waits for. */
export interface ResyncView {
  readonly cause: "new" | "lost";
  /** Partitions that may lack writes which the node once acknowledged. */
  readonly partitions: number;
  readonly awaited: readonly { readonly node: NodeId; readonly what: string }[];
}

/** Whom a node lets in. The nodes of a cluster had better agree: whoever gets into one of them gets at all keys. */
export interface AccessView {
  /** `any`, or `verified`: clients need a certificate of the cluster's authority. */
  readonly clients: string;
  /** The same on nodes with the same users; undefined: whoever asks may do anything. */
  readonly users: string | undefined;
}

/** How far the cluster's upgrade to the release of this node's program is. */
export interface UpgradeView {
  readonly programs: readonly MemberReleaseInfo[];
  /** When it becomes final by itself, in milliseconds since 1970; undefined: not before something else happens. */
  readonly finalAtMs: number | undefined;
}

/** What another node says of itself, or why it says nothing. */
export type PeerReport = { readonly node: NodeId } & (
  | { readonly report: Report }
  | { readonly state: "ready" | "not-ready" | "unreachable"; readonly reason: string }
);

/** What a node tells operators about itself and the cluster as it sees it. */
export interface NodeView {
  readonly id: string;
  readonly role: "coordinator" | "member";
  readonly clusterId: string;
  readonly version: string;
  /**
   * `read-only`: the disk is too full for client writes; everything else goes on. `starting`: the node is new
   * and has not yet heard from anybody who knows the cluster. `left`: the node is no longer a member and serves
   * nobody.
   */
  readonly state: "ready" | "read-only" | "starting" | "draining" | "left";
  readonly access: AccessView;
  readonly document: ClusterConfig;
  readonly clockOffsetMaxMs: number;
  /**
   * Set while this node coordinates nothing because of its clock, and says why; undefined: the clock is right,
   * as far as the node knows.
   */
  readonly clockProblem: string | undefined;
  /** Set while this node is cut off from others that may serve without it, and says what it hears of them. */
  readonly cutOff: string | undefined;
  /** Why the state is `read-only`. */
  readonly diskLacks: DiskLack | undefined;
  /** How long the copies of the partitions in `arriving` will take; undefined: that is not known. */
  readonly arrivingMs: number | undefined;
  /** undefined: the node's data directory lacks nothing, as far as the node knows. */
  readonly resync: ResyncView | undefined;
  /** Part of the node's database cannot be read, so other replicas cannot copy those partitions from it. */
  readonly isDamaged: boolean;
  /** Partitions that are moving to this node, because members join or leave, and that it has not copied yet. */
  readonly arriving: number;
  /** Whom the transfer that is under way waits for in its present stage, and why. */
  readonly awaited: readonly AwaitedMember[];
  readonly upgrade: UpgradeView;
  /** Nodes that coordinate only, and are connected to this one. */
  readonly coordinators: readonly NodeId[];
  member(node: NodeId): MemberView;
  /** Asks the others how they are. It takes a second at most. */
  reports(): Promise<readonly PeerReport[]>;
  bucket(name: BucketName): BucketProperties | undefined;
}
