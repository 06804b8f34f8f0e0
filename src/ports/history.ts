import type { HlcTimestamp } from "../core/hlc.ts";
import type { BucketName, Key } from "../core/ids.ts";
import type { Version } from "../core/version/version.ts";
import type { Operations, QuorumFacts, ReadResult, Traced } from "./operations.ts";

// The operations on the past versions of keys, in a bucket that has `historySeconds`.

/** One key, or all keys with a prefix. The empty prefix selects the whole bucket. */
export type HistoryScope =
  | { readonly key: Key; readonly prefix?: undefined }
  | { readonly prefix: Uint8Array; readonly key?: undefined };

export interface HistoryRequest extends Traced {
  readonly bucket: BucketName;
  readonly scope: HistoryScope;
  readonly timeoutMs: number | undefined;
}

export interface HistoryPageRequest extends HistoryRequest {
  /** From the previous page of the same request, on any node. */
  readonly cursor: string | undefined;
  /** The maximum number of items, up to `LIST_LIMIT_MAX`. A page with values is also limited in bytes. */
  readonly limit: number;
  /** Without it, every `content.value` in the result may be empty. */
  readonly withValues: boolean;
}

export interface HistoryPage {
  /** undefined on the last page. Any other page may be short or empty. */
  readonly cursor: string | undefined;
  /** The earliest moment that the history of the scope covers, in Unix milliseconds. */
  readonly earliestMs: number;
  readonly quorum: QuorumFacts;
  /** As in `ListResult`. */
  readonly work?: number | undefined;
}

export interface VersionsRequest extends HistoryPageRequest {
  /** Only versions with a higher timestamp. undefined: all that are kept. */
  readonly since: HlcTimestamp | undefined;
}

export interface KeyVersion {
  readonly key: Key;
  /** A delete has no `content`. */
  readonly version: Version;
  /** Who wrote it. undefined without users, for a write of the cluster itself, or if it predates the history. */
  readonly user: string | undefined;
  /** The size of its value, even if that was not requested. */
  readonly valueBytes: number;
  /** A full disk has recorded it without its value, so `content.value` is empty and `valueBytes` 0. */
  readonly isValueDropped?: boolean | undefined;
  /** No version has replaced it. It may be a delete, or have expired. Several siblings can be current. */
  readonly isCurrent: boolean;
}

export interface VersionsResult extends HistoryPage {
  /**
   * Newest first within a key, whose versions may span pages. The keys ascend, unless the request has `since` and its
   * scope has more than a page of keys.
   */
  readonly versions: readonly KeyVersion[];
}

export interface SnapshotRequest extends HistoryPageRequest {
  /** The moment, which includes the versions with this very timestamp. */
  readonly at: HlcTimestamp;
}

/** What a read at the moment would have returned. `siblings` is as in {@link ReadResult}. */
export interface KeySnapshot extends Pick<ReadResult, "siblings" | "version"> {
  readonly key: Key;
  /** The total size of its values, even if they were not requested. */
  readonly valueBytes: number;
}

export interface SnapshotResult extends HistoryPage {
  /** In ascending key order. Only keys that had an unexpired value at the moment. */
  readonly keys: readonly KeySnapshot[];
}

export interface PurgeRequest extends HistoryRequest {
  /** From the previous step of the same purge, on any node. */
  readonly cursor: string | undefined;
}

export interface PurgeResult {
  /** How many versions this step has erased. */
  readonly versions: number;
  /** undefined once the purge is complete. */
  readonly cursor: string | undefined;
}

/**
 * Each operation throws KvError `history-off` in a bucket without a history. A read throws `history-not-covered`, with
 * `earliest` in its data, if it may lack a version that was visible at its moment. That is checked for each page, after
 * the replicas have responded.
 *
 * A purge ends the coverage of the scopes inside its own, so that a purged key never looks as if it had been absent. A
 * wider scope stays covered, and leaves out the purged versions.
 */
export interface HistoryOperations {
  /** The versions of the keys, including the current ones and deletes. */
  versions(request: VersionsRequest): Promise<VersionsResult>;
  /** The keys as they were at a moment. */
  snapshot(request: SnapshotRequest): Promise<SnapshotResult>;
  /** One step of erasing all versions that have been replaced. After the last, no read shows them. It can be repeated. */
  purge(request: PurgeRequest): Promise<PurgeResult>;
}

/** All that a node offers its front ends. */
export interface OperationsWithHistory extends Operations {
  readonly history: HistoryOperations;
}
