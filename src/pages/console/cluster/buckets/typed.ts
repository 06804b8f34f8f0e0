import type { Bucket, BucketGiven } from "../../../../client/calls/bucket-calls.ts";
import {
  changedBucket,
  hasProperty,
  newBucket,
  parseProperties,
  PROPERTIES,
} from "../../../../core/buckets/bucket-properties.ts";
import type { PropertyName } from "../../../../core/buckets/bucket-properties.ts";
import type { BucketProperties } from "../../../../core/buckets/bucket.ts";
import { KvError } from "../../../../core/errors.ts";
import { parseBucketName } from "../../../../core/ids.ts";
import { sizesAfter } from "../../../../core/layout/quorum-resize.ts";

export const NAMES = Object.keys(PROPERTIES) as readonly PropertyName[];

/** What is typed into the fields, as text. Empty: not given. */
export type Typed = Readonly<Partial<Record<PropertyName, string>>>;

/** What the fields of a bucket show. */
export function typedOf(bucket: Bucket): Typed {
  return Object.fromEntries(
    NAMES.filter((name) => name in bucket).map((name) => [name, String(bucket[name] ?? "none")]),
  );
}

/**
 * What the fields ask for: nothing that the bucket's mode does not have, and nothing that stays as it is.
 *
 * @returns a message that quotes the first invalid field, if there is one
 */
export function givenBy(typed: Typed, bucket?: Bucket): BucketGiven | string {
  const mode = typed.mode ?? "lww";
  const before = bucket === undefined ? {} : typedOf(bucket);
  const given = new Map<PropertyName, unknown>();
  for (const name of NAMES.filter((each) => hasProperty(mode, each))) {
    const text = typed[name]?.trim() ?? "";
    if (text === "" || text === before[name]) continue;
    try {
      given.set(name, PROPERTIES[name].parse(text) ?? null);
    } catch (error) {
      if (error instanceof KvError) return `${name}: ${error.message}`;
      throw error;
    }
  }
  return Object.fromEntries(given) as BucketGiven;
}

/**
 * All properties that the bucket would have.
 *
 * @param members of the cluster
 * @returns a text: why it cannot be
 */
export function outcomeOf(
  given: BucketGiven,
  members: number,
  bucket?: Bucket,
): BucketProperties | string {
  try {
    const { n, r, w, ...others } = parseProperties(given);
    if (bucket === undefined) return newBucket(parseProperties(given), members);
    const { documentVersion: _, name, ...own } = bucket as Bucket & { documentVersion?: number };
    const before = parseProperties(own) as BucketProperties;
    if (n === undefined) return changedBucket(before, parseProperties(given), members);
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
