import type { Bucket, BucketSettings } from "../../../../client/calls/bucket-calls.ts";
import {
  changedBucket,
  hasProperty,
  newBucket,
  parseProperties,
  PROPERTIES,
  type PropertyName,
} from "../../../../core/buckets/bucket-properties.ts";
import type { BucketProperties } from "../../../../core/buckets/bucket.ts";
import { KvError } from "../../../../core/errors.ts";
import { parseBucketName } from "../../../../core/ids.ts";
import { sizesAfter } from "../../../../core/layout/quorum-resize.ts";

export const NAMES = Object.keys(PROPERTIES) as readonly PropertyName[];

/** The text of each form field. An empty field is not sent. */
export type Typed = Readonly<Partial<Record<PropertyName, string>>>;

export function typedOf(bucket: Bucket): Typed {
  return Object.fromEntries(
    NAMES.filter((name) => name in bucket).map((name) => [name, String(bucket[name] ?? "none")]),
  );
}

/**
 * Parses the form into a request. Unchanged properties, and those that the mode does not have, are omitted. If N
 * changes, a typed R or W is sent even if it is unchanged, because a node would otherwise scale it.
 *
 * @param pendingN the N to which a rebalance is changing the bucket. The present N is then a change: it cancels that one.
 * @returns a message that quotes the first invalid field, if there is one
 */
export function propertiesFrom(
  typed: Typed,
  bucket?: Bucket,
  pendingN?: number,
): BucketSettings | string {
  const mode = typed.mode ?? "lww";
  const before = bucket === undefined ? {} : typedOf({ ...bucket, n: pendingN ?? bucket.n });
  const properties = new Map<PropertyName, unknown>();
  for (const name of NAMES.filter((each) => hasProperty(mode, each))) {
    const text = typed[name]?.trim() ?? "";
    // NAMES has n before r and w.
    const isScaled = properties.has("n") && (name === "r" || name === "w");
    if (text === "" || (text === before[name] && !isScaled)) continue;
    try {
      properties.set(name, PROPERTIES[name].parse(text) ?? null);
    } catch (error) {
      if (error instanceof KvError) return `${name}: ${error.message}`;
      throw error;
    }
  }
  return Object.fromEntries(properties) as BucketSettings;
}

/**
 * Computes all properties that the bucket would have after the change.
 *
 * @param members the number of cluster members
 * @returns an error message if the change is invalid
 */
export function outcomeOf(
  properties: BucketSettings,
  members: number,
  bucket?: Bucket,
): BucketProperties | string {
  try {
    const { n, r, w, ...others } = parseProperties(properties);
    if (bucket === undefined) return newBucket(parseProperties(properties), members);
    const { documentVersion: _, name, ...own } = bucket as Bucket & { documentVersion?: number };
    const set = Object.entries(own).filter(([, value]) => value !== undefined);
    const before = parseProperties(Object.fromEntries(set)) as BucketProperties;
    if (n === undefined) return changedBucket(before, parseProperties(properties), members);
    const sizes = sizesAfter(parseBucketName(name), before, {
      n,
      ...(r !== undefined && { r }),
      ...(w !== undefined && { w }),
    });
    return newBucket({ ...changedBucket(before, others, members), ...sizes }, members);
  } catch (error) {
    if (error instanceof KvError) return error.message;
    throw error;
  }
}
