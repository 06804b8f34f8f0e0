import { KvError } from "../errors.ts";
import type { BucketName } from "../ids.ts";
import { isWritable, mirrorOf, type Mirror, type MirrorConfig } from "./mirror.ts";

// How a client with several sites finds the one that accepts a bucket's writes, and keeps its requests from the other.

/** A request header with a value from {@link mirrorCondition}. Not `KV-*`, which a node of 0.7.0 would reject. */
export const MIRROR_HEADER = "quorate-mirror";

export type MirrorHalf = Pick<Mirror, "id" | "peerId" | "role" | "epoch"> & {
  readonly writable: boolean;
};

/** The body of `GET /v1/mirrors/{bucket}/replication`. */
export interface SiteReport {
  /** The cluster's identity, or its name until it has one. */
  readonly cluster: string;
  /** Absent if the bucket has no mirror, or does not exist. */
  readonly mirror?: MirrorHalf | undefined;
}

export function halfOf(config: MirrorConfig, bucket: BucketName): MirrorHalf | undefined {
  const mirror = mirrorOf(config, bucket);
  if (mirror === undefined) return undefined;
  const { id, peerId, role, epoch } = mirror;
  return { id, peerId, role, epoch, writable: isWritable(mirror) };
}

export function mirrorCondition(bucket: string, { id, epoch }: MirrorHalf): string {
  return `${bucket} ${id} ${epoch}`;
}

/**
 * A planned promotion starts only after every member of the source is read-only. So a read that passes this check began
 * before the other site accepted its first write.
 *
 * @throws KvError `bucket-read-only` unless the bucket is writable, with this mirror and at least this epoch
 */
export function checkMirrorCondition(config: MirrorConfig, condition: string): void {
  const [, bucket, id, epoch] = /^(\S+) (\S+) (\d+)$/.exec(condition) ?? [];
  if (bucket === undefined) {
    const detail =
      "Quorate-Mirror must be a bucket, a mirror's id and an epoch, with single spaces";
    throw new KvError("header-invalid", detail);
  }
  const half = halfOf(config, bucket as BucketName);
  if (half?.writable === true && half.id === id && half.epoch >= Number(epoch)) return;
  const detail = "this site does not accept the writes of the mirror that Quorate-Mirror names";
  throw new KvError("bucket-read-only", detail);
}
