import { jsonObject } from "../responses/response.ts";
import type { Bucket } from "./bucket-calls.ts";

/** A node's own view of its cluster, as `GET /v1/cluster` tells it. */
export interface ClusterStatus {
  readonly clusterId: string;
  readonly node: string;
  /** `member`, or `coordinator`: it holds no keys. Older nodes omit it, and are members. */
  readonly role?: string;
  readonly version: string;
  /** `ready`, `read-only` (its disk is nearly full), `starting`, `draining` or `left`; a newer node may know more. */
  readonly state: string;
  /** `space` or `files`: what the disk has too little of; null: it takes writes. Older nodes omit it. */
  readonly diskLacks?: string | null;
  /** Whom the node lets in. Older nodes omit it. */
  readonly access?: AccessStatus;
  readonly epoch: number;
  readonly epochHash: string;
  readonly documentVersion: number;
  readonly partitions: number;
  /** Why the node coordinates nothing; null: its clock agrees with most members'. */
  readonly clockProblem: string | null;
  readonly clockOffsetMaxMs: number;
  /** Why the node says that it is cut off from the others; null: it is not. Older nodes omit it. */
  readonly cutOff?: string | null;
  /** Why the node's own replica answers no reads in some partitions; null: it lacks nothing. */
  readonly resync: ResyncStatus | null;
  /** Part of the node's database cannot be read, so no node can copy those partitions from it. Older nodes omit it. */
  readonly damaged?: boolean;
  /** Partitions that the last transfer left where they were, each with all members in order. Older nodes omit it. */
  readonly kept?: Readonly<Record<string, readonly string[]>>;
  /** Null unless members join or leave. Older nodes omit it. */
  readonly transfer?: TransferStatus | null;
  /** Partitions that move to the node and are not copied yet. */
  readonly arriving?: number;
  /** How long the copies of these partitions will take; null: that is not known. Older nodes omit it. */
  readonly arrivingMs?: number | null;
  /** How far the upgrade to the node's release is. Older nodes omit it. */
  readonly upgrade?: UpgradeStatus;
  readonly members: readonly MemberStatus[];
  /** Nodes that hold no keys and are connected to this one. Older nodes omit it. */
  readonly coordinators?: readonly string[];
  /** `own`: only the buckets that the caller may use are listed. Older nodes omit it, and list all. */
  readonly bucketsShown?: string;
  readonly buckets: readonly BucketStatus[];
}

interface AccessStatus {
  /** `any`, or `verified`: clients need a certificate of the cluster's authority. */
  readonly clients: string;
  /** The same on nodes with the same users; null: whoever asks may do anything. */
  readonly users: string | null;
}

interface ResyncStatus {
  /** `new` or `lost`; a newer node may know more. */
  readonly cause: string;
  readonly partitions: number;
  readonly awaited: readonly { readonly node: string; readonly what: string }[];
}

export interface TransferStatus {
  /** `planned` or `moving`. */
  readonly stage: string;
  /** Ids of all members before the transfer, and after it. */
  readonly from: readonly string[];
  readonly to: readonly string[];
  /** Those that leave and are taken for dead. Older nodes omit it, and what follows. */
  readonly dead?: readonly string[];
  /** Partitions that it leaves where they are, because members are away, as in `kept` of the cluster. */
  readonly kept?: Readonly<Record<string, readonly string[]>>;
  /** Those that stay and get another zone or weight, as they will be. */
  readonly adjust?: readonly Pick<MemberStatus, "id" | "zone" | "weight">[];
  /** Whom the present stage waits for, as far as the node can see, and why. */
  readonly awaited?: readonly { readonly node: string; readonly why: string }[];
}

export interface UpgradeStatus {
  /** The node's release, without its patches. */
  readonly release: string;
  /** No earlier release than this one can join any more; null: release 0.1.0 still can. */
  readonly final: string | null;
  /** Tells the cluster from all others; null until it is final. */
  readonly identity: string | null;
  /** What has to happen before the upgrade can become final; null: nothing, or it is final. */
  readonly awaited: string | null;
  /** When it becomes final by itself, as an ISO 8601 time; null: it does not, or not yet, or is final. */
  readonly finalAt: string | null;
}

interface MemberStatus {
  readonly id: string;
  readonly zone: string | null;
  /** Older nodes omit it, and know no weights. */
  readonly weight?: number;
  readonly peerAddress: string;
  /** The release that the member runs; null: the node is not connected to it. Older nodes omit it. */
  readonly release?: string | null;
  /** Since when no earlier release has run there, as an ISO 8601 time; null: unknown, or none ever did. */
  readonly releaseSince?: string | null;
  /** `self`, `connected`, `suspect` or `unreachable`; a newer node may know more. */
  readonly state: string;
  readonly reason: string | null;
  /**
   * Why the process at the member's address refuses the connection: `secret`, `other-cluster`, `other-node` or
   * `peer-list`; a newer node may know more. null: none of these. Older nodes omit it.
   */
  readonly refusal?: string | null;
  /** For how long the member has been `suspect`; null: it is not. Older nodes omit it. */
  readonly suspectMs?: number | null;
  /** How far the member's clock is ahead of the node's; null: not measured. */
  readonly clockOffsetMs: number | null;
}

interface BucketStatus extends Pick<
  Bucket,
  "name" | "mode" | "n" | "r" | "w" | "durability" | "valueBytesMax"
> {
  /** What it has after the change that is under way; absent: the same. */
  readonly next?: Pick<Bucket, "n" | "r" | "w"> | undefined;
}

/** @returns undefined for anything that a Quorate node would not say. */
export function clusterStatusOf(body: Uint8Array): ClusterStatus | undefined {
  const fields = jsonObject(body);
  const looksRight =
    fields !== undefined &&
    ["clusterId", "node", "version", "state", "epochHash"].every(
      (name) => typeof fields.get(name) === "string",
    ) &&
    ["epoch", "documentVersion", "partitions"].every(
      (name) => typeof fields.get(name) === "number",
    ) &&
    Array.isArray(fields.get("members")) &&
    Array.isArray(fields.get("buckets"));
  return looksRight ? (Object.fromEntries(fields) as unknown as ClusterStatus) : undefined;
}
