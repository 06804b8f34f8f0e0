import { fieldsOf } from "../encoding/json-fields.ts";
import { parseBucketName, type BucketName } from "../ids.ts";

/**
 * What keeps a bucket apart from earlier buckets of the same name (docs/design/002-buckets.md). A record's key contains
 * only the name, so a delayed write could otherwise put an old record into the new bucket.
 *
 * Removals are numbered from 1. A removed name stays reserved until all members have deleted its records, and names are
 * released in the order of their numbers. A bucket's generation is the highest released number at its creation. If
 * `carts` is removal 3, a new `carts` therefore has a generation of at least 3. An operation that began before that
 * removal knows only of removal 2, and is refused for the new bucket (`isCurrentFor`).
 */
export interface Removals {
  /** The number of the latest removal. */
  readonly last: number;
  /** The names of all removals up to this number have been released. */
  readonly released: number;
  /** The number of each removal whose name is still reserved. */
  readonly reserved: ReadonlyMap<BucketName, number>;
  /** For each bucket, `released` at its creation, unless that was 0. It grows with each reuse of a name. */
  readonly generations: ReadonlyMap<BucketName, number>;
  /** For the same buckets, the wall clock time just before the creation. A resync tells old records by it. */
  readonly createdAtMs: ReadonlyMap<BucketName, number>;
  /** The last names that were released, oldest first, so that a retry of their removal still succeeds. */
  readonly recent: readonly BucketName[];
}

const RECENT_MAX = 256;

/** The part of the cluster configuration that concerns the names of buckets. */
export interface BucketNames {
  readonly version: number;
  readonly buckets: ReadonlyMap<BucketName, unknown>;
  /** Names of removed buckets, reserved as long as a member may still store their data. */
  readonly removed: ReadonlySet<BucketName>;
  /** Numbers the names in `removed`. Set once both hold: a bucket was removed, and 0.8.0 or later is finalised. */
  readonly removals?: Removals | undefined;
}

/** What the sender of a request knew of removals. */
export interface RemovalStamp {
  /** The version of its configuration. */
  readonly version: number;
  /** `Removals.released` in that configuration. */
  readonly released: number;
  /** All its running operations began after the removals up to this number. */
  readonly drained: number;
}

/** @returns undefined if there is no such bucket */
export function generationOf(
  { buckets, removals }: BucketNames,
  name: BucketName,
): number | undefined {
  return buckets.has(name) ? (removals?.generations.get(name) ?? 0) : undefined;
}

/**
 * Whether operations that began after the removals up to `drained` can only mean the bucket that now has this name. One
 * that began earlier may carry a record of its predecessor.
 */
export function isCurrentFor(config: BucketNames, name: BucketName, drained: number): boolean {
  // If there is no such bucket, no operation is current for it.
  return (generationOf(config, name) ?? Infinity) <= drained;
}

/**
 * Numbers the removals of a changed configuration, and gives its new buckets their generation. All names that this
 * change removes share the next number. A name that was reserved before and is free now joins `recent`.
 *
 * @param after the changed configuration, whose `removals` do not reflect its new and removed buckets yet
 * @param wallMs the creation time of new buckets
 */
export function numberedRemovals(
  before: BucketNames,
  after: BucketNames,
  wallMs = 0,
): Removals | undefined {
  if (after.removals === undefined && after.removed.size === 0) return undefined;
  const { last = 0, released = 0, recent = [] } = after.removals ?? {};

  const next = last + 1;
  const reserved = new Map<BucketName, number>();
  for (const name of after.removed) reserved.set(name, after.removals?.reserved.get(name) ?? next);
  const hasNewRemoval = [...reserved.values()].includes(next);

  const generations = new Map<BucketName, number>();
  const createdAtMs = new Map<BucketName, number>();
  for (const name of after.buckets.keys()) {
    // An existing bucket keeps its generation, and a new one gets `released`. Generation 0 is not stored.
    const generation = generationOf(before, name) ?? released;
    if (generation > 0) {
      generations.set(name, generation);
      createdAtMs.set(name, before.removals?.createdAtMs.get(name) ?? wallMs);
    }
  }

  const isFree = (name: BucketName): boolean =>
    !after.removed.has(name) && !after.buckets.has(name);
  return {
    last: hasNewRemoval ? next : last,
    released,
    reserved,
    generations,
    createdAtMs,
    recent: [...recent, ...before.removed].filter(isFree).slice(-RECENT_MAX),
  };
}

export function removalsJson(removals: Removals): unknown {
  const { last, released, reserved, generations, createdAtMs, recent } = removals;
  return {
    last,
    released,
    reserved: Object.fromEntries(reserved),
    generations: Object.fromEntries(generations),
    createdAtMs: Object.fromEntries(createdAtMs),
    recent,
  };
}

/** @returns undefined if the JSON is invalid */
export function parseRemovals(json: unknown): Removals | undefined {
  const fields = fieldsOf(json);
  const [last, released] = [fields?.get("last"), fields?.get("released")];
  const reserved = parseNumbers(fields?.get("reserved"));
  const generations = parseNumbers(fields?.get("generations"));
  const createdAtMs = parseNumbers(fields?.get("createdAtMs")) ?? new Map<BucketName, number>();
  const names: unknown = fields?.get("recent");
  if (typeof last !== "number" || typeof released !== "number" || !Array.isArray(names))
    return undefined;
  const recent = names.map((name) => parseBucketName(String(name)));
  if (reserved === undefined || generations === undefined) return undefined;
  return { last, released, reserved, generations, createdAtMs, recent };
}

function parseNumbers(json: unknown): ReadonlyMap<BucketName, number> | undefined {
  const fields = fieldsOf(json);
  if (fields === undefined) return undefined;
  return new Map([...fields].map(([name, number]) => [parseBucketName(name), Number(number)]));
}
