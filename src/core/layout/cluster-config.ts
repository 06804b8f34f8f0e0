import { DEFAULT_BUCKET } from "../buckets/bucket.ts";
import { defaultBucketProperties } from "../buckets/bucket-properties.ts";
import type { PeerEntry } from "../config/config.ts";
import type { BucketName, NodeId } from "../ids.ts";
import { FIRST_EPOCH_NUMBER, Layout } from "./layout.ts";
import type { Bucket } from "./replica-set.ts";

/** What cannot be taken back: the cluster no longer runs with any release before this one. */
export interface Finalisation {
  readonly release: string;
  /** Random, 16 hex digits: tells this cluster from all others, whatever their names. */
  readonly identity: string;
}

/**
 * What all members agree on: the layout and the buckets. `version` counts every change. The layout has an epoch
 * of its own, which counts only changes of the layout, so that creating a bucket makes no request stale.
 */
export interface ClusterConfig {
  readonly version: number;
  readonly layout: Layout;
  readonly buckets: ReadonlyMap<BucketName, Bucket>;
  /** Names of removed buckets. None is used again while a member may hold what the bucket had. */
  readonly removed: ReadonlySet<BucketName>;
  /** undefined: a member may still go back to release 0.1.0. */
  readonly finality?: Finalisation | undefined;
  /**
   * The members whose majority decides the next document, each with the directory that its vote is bound to. One that
   * has lost its directory has no vote until it is admitted again. undefined: release 0.2.0 may still run, and every
   * member has to store each change.
   */
  readonly voters?: ReadonlyMap<NodeId, string> | undefined;
  /**
   * The version that named the first voters; undefined once every member has had it. Whoever has missed it goes by the
   * former way, and never stops by itself.
   */
  readonly votedSince?: number | undefined;
  /** Directories of removed members. What they hold may have been deleted since, so they never count again. */
  readonly gone?: ReadonlySet<string> | undefined;
}

/** The document of a first start: every node derives the same one from the same static peer list. */
export function firstClusterConfig(peers: readonly PeerEntry[]): ClusterConfig {
  return {
    version: 1,
    layout: new Layout({ number: FIRST_EPOCH_NUMBER, members: peers }),
    buckets: new Map([[DEFAULT_BUCKET, defaultBucketProperties(peers.length)]]),
    removed: new Set(),
  };
}
