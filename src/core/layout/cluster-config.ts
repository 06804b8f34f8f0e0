import { DEFAULT_BUCKET } from "../buckets/bucket.ts";
import { defaultBucketProperties } from "../buckets/bucket-properties.ts";
import type { BucketNames } from "../buckets/removals.ts";
import type { PeerEntry } from "../config/config.ts";
import type { BucketName, NodeId } from "../ids.ts";
import { FIRST_EPOCH_NUMBER, Layout } from "./layout.ts";
import type { Replacements } from "./replacements.ts";
import type { Bucket } from "./replica-set.ts";
import type { MirrorConfig } from "../mirror/mirror.ts";
import type { StoredUsers } from "../access/stored-users.ts";

/** Records an irreversible step: the cluster no longer accepts any release before this one. */
export interface Finalisation {
  readonly release: string;
  /**
   * The cluster identity: 16 random hex digits that distinguish this cluster from all others, even of the same name.
   */
  readonly identity: string;
  /** When release 0.12.0 finalised its upgrade, in Unix milliseconds. See `core/membership/peer-rejection.ts`. */
  readonly idsSwitchedAtMs?: number;
}

/**
 * The cluster configuration on which all members agree: the layout and the buckets. `version` counts every change. The
 * layout's epoch counts only layout changes, so that creating a bucket does not make requests stale.
 */
export interface ClusterConfig extends BucketNames, MirrorConfig {
  readonly version: number;
  readonly layout: Layout;
  readonly buckets: ReadonlyMap<BucketName, Bucket>;
  /** The `partitionSegments` of the removed buckets that had it. It says how their remaining records are placed. */
  readonly removedSegments?: ReadonlyMap<BucketName, number> | undefined;
  /** undefined: the cluster has never been finalised. */
  readonly finalisation?: Finalisation | undefined;
  /**
   * The members whose majority decides the next configuration, each with the id of the data directory to which its vote
   * is bound. A member that loses its directory has no vote until it is enrolled again. undefined: the cluster is new,
   * or has the data of a release before 0.3.0. Its next finalisation sets them.
   */
  readonly voters?: ReadonlyMap<NodeId, string> | undefined;
  /**
   * The version that introduced voters; undefined once every member has received it. A member that missed that version
   * still uses the old protocol, which has no lease, and so never stops serving by itself.
   */
  readonly votedSince?: number | undefined;
  /**
   * Data directory ids of removed members. They are never readmitted, because their data may have since been deleted.
   */
  readonly removedDirectories?: ReadonlySet<string> | undefined;
  /** The members' earlier data directories, which no other machine may bring back. */
  readonly replacements?: Replacements | undefined;
  /** The rate limit for transfers, in bytes per second and member; undefined: each member uses its own option. */
  readonly transferLimit?: number | undefined;
  /** undefined: the cluster never had users. No change leads back to that. */
  readonly access?: StoredUsers | undefined;
}

export const FIRST_CONFIG_VERSION = 1;

/** The initial configuration. Every node derives the same one from the same static peer list. */
export function firstClusterConfig(peers: readonly PeerEntry[]): ClusterConfig {
  return {
    version: FIRST_CONFIG_VERSION,
    layout: new Layout({ number: FIRST_EPOCH_NUMBER, members: peers }),
    buckets: new Map([[DEFAULT_BUCKET, defaultBucketProperties(peers.length)]]),
    removed: new Set(),
  };
}
