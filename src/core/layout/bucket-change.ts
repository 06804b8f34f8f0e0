import { changedBucket, newBucket, parseProperties } from "../buckets/bucket-properties.ts";
import { bucketNotFound, DEFAULT_BUCKET, type BucketProperties } from "../buckets/bucket.ts";
import { generationOf } from "../buckets/removals.ts";
import { fieldsOf } from "../encoding/json-fields.ts";
import { KvError } from "../errors.ts";
import { parseBucketName, type BucketName } from "../ids.ts";
import { FIRST_CONFIG_VERSION, type ClusterConfig } from "./cluster-config.ts";
import { withOriginOfN } from "./default-replicas.ts";
import { isFinal } from "./finalisation.ts";
import type { Bucket } from "./replica-set.ts";
import { mirrorOf, type Mirror } from "../mirror/mirror.ts";
import { copiedProperties, type CopiedProperties } from "../mirror/properties.ts";
import { quorumsInUse, transitionTo, unrecordedQuorums } from "../buckets/quorum-transition.ts";
import { checkSiblingsReplicas } from "./quorum-resize.ts";
import { withHistory, withoutEarlierHistory } from "../key-history/coverage.ts";

// How the creation, modification and removal of buckets and their mirrors change the cluster configuration. All
// functions are pure, and return the same object if a change has no effect, so that a retry is harmless.
//
// A bucket's name can be reused, and generations tell the buckets of one name apart. Removals are numbered: suppose
// that `carts` is removal 3. The name stays reserved, in `config.removed`, until every member has deleted its records.
// It is then freed ("released"). A new bucket's generation is the highest freed number, so the next `carts` has at
// least 3, and the old one had less. The numbers and generations are in `config.removals`. After each change made
// here, the caller runs `checkGeneration`, and assigns the numbers with `numberedRemovals`.

/** Buckets are limited because every node has all of them, sends them in one message, and compares them serially. */
export const BUCKETS_MAX = 4_096;
/** Limit on the names of removed buckets that are reserved until their data has been deleted. */
const REMOVED_MAX = 4 * BUCKETS_MAX;
/** Each mirror polls its peer, and reports to every member. */
export const MIRRORS_MAX = 64;
/** A configuration that is finalised at an earlier release does not record changes of R and W. */
const TRANSITIONS_RELEASE = "0.9.0";

/**
 * Says which bucket of this name a change is meant for, since a name can be reused while the change is delayed. The
 * first node that gets the change sets it, and it is sent as `stamp`.
 */
interface WithGeneration {
  readonly stamp?:
    | {
        /** The change is not meant for a bucket of a later generation. */
        readonly generation: number;
        /** Recorded as the creation time if the change creates the bucket. */
        readonly wallMs: number;
      }
    | undefined;
}

export type BucketChange = WithGeneration &
  (
    | {
        readonly kind: "put";
        readonly name: BucketName;
        readonly properties: Partial<BucketProperties>;
        /**
         * `absent`: create the bucket; if it exists, it must already have these properties. `present`: modify an
         * existing bucket. `any`: create or modify it.
         */
        readonly expect: "any" | "absent" | "present";
      }
    | { readonly kind: "remove"; readonly name: BucketName }
  );

/** A compare-and-set of a bucket's mirror. Only nodes create it. */
export interface MirrorChange extends WithGeneration {
  readonly kind: "mirror";
  readonly name: BucketName;
  readonly expected: Mirror | undefined;
  readonly next: Mirror | undefined;
  /** Creates the bucket in the same change, so that no client can write to it before it is a read-only copy. */
  readonly create?: Partial<BucketProperties> | undefined;
  /** Gives the existing bucket the other cluster's properties in the same change, and unsets those that are absent. */
  readonly adopt?: CopiedProperties | undefined;
}

/** Changes several mirrors in one version, or none of them. */
export interface MirrorsChange {
  readonly kind: "mirrors";
  readonly changes: readonly MirrorChange[];
}

/** Frees the names of the removals up to this number, whose records all members have deleted. Only nodes create it. */
export interface NamesChange {
  readonly kind: "release-names";
  readonly upTo: number;
}

/** Takes a bucket's `transition` as far towards its R and W as is safe. Only nodes create it. */
export interface SwitchQuorumsChange {
  readonly kind: "switch-quorums";
  readonly name: BucketName;
  /** All replicas have the writes from before this configuration version. */
  readonly repairedSince?: number | undefined;
}

/** Advice for an operator who removed a bucket only to empty it, and now finds its name reserved. */
export const EMPTY_INSTEAD_ADVICE =
  "To empty a bucket and keep its name, use 'kv del --all' instead of removing it";

/** Ties the change to the bucket that has its name in this configuration. */
export function withGenerationStamp<Change extends BucketChange | MirrorChange>(
  change: Change,
  config: ClusterConfig,
  wallMs: number,
): Change {
  // The stamp is the highest generation that the change may touch. Say `carts` is absent, and the last removal was 3:
  // - Another attempt of this change may create `carts` first, with a generation of at most 3. That one is accepted.
  // - If that `carts` is removed and created again, it has at least 4. That one is refused.
  // So the stamp is 3. A `remove` creates nothing, so it gets 0.
  const generationIfAbsent = change.kind === "remove" ? 0 : (config.removals?.last ?? 0);
  const generation = generationOf(config, change.name) ?? generationIfAbsent;
  return { ...change, stamp: { generation, wallMs: Math.floor(wallMs) } };
}

/**
 * Invariant: a change never applies to a bucket that was created after the one that it was meant for was removed. A
 * delayed removal would otherwise delete all keys of the new bucket.
 * @throws KvError `bucket-exists`
 */
export function checkGeneration(
  config: ClusterConfig,
  { name, stamp }: BucketChange | MirrorChange,
): void {
  if (stamp !== undefined && (generationOf(config, name) ?? 0) > stamp.generation)
    throw newerBucketError(name);
}

/** Clients do not retry this error, because only the operator knows which bucket is meant. */
export function newerBucketError(name: BucketName): KvError {
  return new KvError(
    "bucket-exists",
    `bucket '${name}' may have been created after this change was sent, so nothing was changed; repeat the change if it is meant for the new bucket`,
  );
}

/**
 * The configuration after the change, with the next version number; the same object if nothing changes.
 *
 * @throws KvError `bucket-not-found`, `bucket-exists`, `bucket-removed`, `bucket-property-invalid`, `too-many-buckets`
 */
export function changedBuckets(config: ClusterConfig, change: BucketChange): ClusterConfig {
  return change.kind === "put" ? withBucket(config, change) : withoutBucket(config, change.name);
}

function withBucket(
  config: ClusterConfig,
  { name, properties: wanted, expect, stamp }: Extract<BucketChange, { kind: "put" }>,
): ClusterConfig {
  // The highest N that the members can provide, both now and after the current rebalance.
  const { replicasMax } = config.layout;
  const before = config.buckets.get(name);
  if (config.removed.has(name)) throw removedError(name);
  if (before === undefined) {
    if (expect === "present") throw bucketNotFound(name);
    checkBucketCount(config);
  }
  // A creation that finds the bucket may be a retry. It is built as new too, and compared with `before` below.
  const isNew = before === undefined || expect === "absent";
  // An existing bucket is validated against its own N: during a rebalance, `replicasMax` may already be lower.
  const properties = isNew
    ? newBucket({ ...earlierDefaultsOf(before), ...wanted }, replicasMax)
    : changedBucket(before, wanted, before.n);
  if (!isNew) checkQuorumsKept(name, before, properties);
  if (before === undefined) checkSiblingsReplicas(properties);
  if (mirrorOf(config, name) !== undefined) checkMirrorable(name, properties);
  const withFeed = withChangeFeed(config, before, properties);
  const after = withHistory(config, { before, after: withFeed }, stamp?.wallMs);
  const { isNDefault, transition } = before ?? {};
  if (before && sameProperties(before, { ...after, isNDefault, transition })) return config;
  if (before !== undefined && expect === "absent") {
    const detail = `bucket '${name}' already exists with other properties: see \`kv bucket ls\``;
    throw new KvError("bucket-exists", detail);
  }
  if (before) return withStoredBucket(config, name, withTransition(config, before, after));
  const origin = { n: after.n, isNDefault: wanted.n === undefined };
  return withStoredBucket(config, name, withOriginOfN(after, origin));
}

/** The request that created a bucket under an earlier release must still succeed when it is repeated. */
function earlierDefaultsOf(before: Bucket | undefined): Partial<BucketProperties> {
  return before?.blindWrites === "overwrite" ? { blindWrites: "overwrite" } : {};
}

function withTransition(config: ClusterConfig, before: Bucket, after: Bucket): Bucket {
  if (after.r === before.r && after.w === before.w) return after;
  return { ...after, transition: transitionTo(after, quorumsInUse(before), config.version + 1) };
}

/**
 * Migrates a configuration at its finalisation: begins the repair of each bucket whose W may have been raised unrecorded.
 * Without the repair, a lower R would hide the writes that were acknowledged with the earlier W.
 */
export function withUnrecordedTransitions(
  before: ClusterConfig,
  after: ClusterConfig,
): ClusterConfig {
  const wasNeverChanged = before.version === FIRST_CONFIG_VERSION;
  if (wasNeverChanged || isFinal(before, TRANSITIONS_RELEASE)) return after;
  const buckets = new Map(after.buckets);
  for (const [name, bucket] of buckets) {
    const transition = transitionTo(bucket, unrecordedQuorums(bucket), after.version);
    if (transition !== undefined) buckets.set(name, { ...bucket, transition });
  }
  return { ...after, buckets };
}

/** A late repair counts for no later transition, even of a new bucket of this name, because versions are not reused. */
export function switchedQuorums(
  config: ClusterConfig,
  { name, repairedSince }: SwitchQuorumsChange,
): ClusterConfig {
  const bucket = config.buckets.get(name);
  const from = bucket?.transition;
  if (bucket === undefined || from === undefined) return config;
  const storedW = repairedSince === from.since ? from.w : from.storedW;
  if (storedW === from.storedW && from.w === bucket.w) return config;
  const transition = transitionTo(bucket, { ...from, storedW }, config.version + 1);
  return withStoredBucket(config, name, { ...bucket, transition });
}

function withStoredBucket(config: ClusterConfig, name: BucketName, after: Bucket): ClusterConfig {
  // Buckets with equal properties share one object, as in a parsed configuration.
  const shared = [...config.buckets.values()].find((one) => sameProperties(one, after));
  const buckets = new Map(config.buckets).set(name, shared ?? after);
  return { ...config, version: config.version + 1, buckets };
}

function checkBucketCount({ buckets }: ClusterConfig): void {
  if (buckets.size < BUCKETS_MAX) return;
  const detail = `there are ${buckets.size} buckets already, and a cluster has at most ${BUCKETS_MAX}`;
  throw new KvError("too-many-buckets", detail);
}

function checkMirrorable(name: BucketName, { changes, durability }: BucketProperties): void {
  if (changes === "on" && durability === "sync") return;
  const detail =
    changes === "on"
      ? `durability: a mirror of '${name}' needs sync, or one site could lose a write that the other keeps`
      : `changes: the mirror of '${name}' reads the change feed; remove the mirror first`;
  throw new KvError("bucket-property-invalid", detail);
}

/** Rejects a change of R or W while N is changing, because the end of the rebalance would overwrite it. */
function checkQuorumsKept(name: BucketName, before: Bucket, after: BucketProperties): void {
  const changed = (["r", "w"] as const).find((size) => after[size] !== before[size]);
  if (before.next === undefined || changed === undefined) return;
  const detail = `${changed}: n of '${name}' is going from ${before.n} to ${before.next.n}; change ${changed} after that rebalance has finished, or give n=${before.next.n} with it`;
  throw new KvError("bucket-property-invalid", detail);
}

/**
 * Sets `changesSince`, the configuration version that enabled the change feed. Re-enabling the feed sets a new version,
 * which invalidates older cursors, since they have missed changes.
 */
function withChangeFeed(config: ClusterConfig, before: Bucket | undefined, bucket: Bucket): Bucket {
  if (bucket.changes === "off") {
    return bucket.changesSince === undefined ? bucket : { ...bucket, changesSince: undefined };
  }
  // A longer retention also restarts the feed: tombstones within the new period may already be garbage-collected.
  const isKeptLonger =
    before !== undefined && bucket.deletesKeptSeconds > before.deletesKeptSeconds;
  const since = isKeptLonger ? undefined : before?.changesSince;
  return { ...bucket, changesSince: since ?? config.version + 1 };
}

function withoutBucket(config: ClusterConfig, name: BucketName): ClusterConfig {
  if (name === DEFAULT_BUCKET) {
    throw new KvError(
      "bucket-property-invalid",
      `the bucket '${name}' always exists and cannot be removed`,
    );
  }
  // A retry succeeds while the name is reserved, and for a while after it is freed (`recent`).
  if (config.removed.has(name) || config.removals?.recent.includes(name) === true) return config;
  if (!config.buckets.has(name)) throw bucketNotFound(name);
  if (mirrorOf(config, name) !== undefined)
    throw new KvError("mirror-refused", `bucket '${name}' has a mirror; run 'kv mirror rm' first`);
  if (config.removed.size >= REMOVED_MAX) {
    const detail = `the data of ${REMOVED_MAX} removed buckets has not been deleted yet; retry later`;
    throw new KvError("too-many-buckets", detail);
  }
  const buckets = new Map(config.buckets);
  buckets.delete(name);
  const removed = new Set(config.removed).add(name);
  let next: ClusterConfig = { ...config, version: config.version + 1, buckets, removed };
  // An ended mirror may have left an entry in the phase `removed`, which `mirrorOf` ignores. It goes with the bucket.
  if (config.mirrors?.has(name) === true) next = withMirror(next, name, undefined);
  // How many leading segments of a key chose its partition. That says how the remaining records are placed.
  const segments = config.buckets.get(name)?.partitionSegments;
  if (segments === undefined) return next;
  return { ...next, removedSegments: new Map(config.removedSegments).set(name, segments) };
}

/**
 * Replaces the mirror's state `expected` with `next`. Unless that ends the mirror, the same version also enables the
 * bucket's change feed, which the other cluster reads.
 *
 * @throws KvError `mirror-refused`, and as `changedBuckets`
 */
export function changedMirror(config: ClusterConfig, change: MirrorChange): ClusterConfig {
  const { name, expected, next, create } = change;
  const current = config.mirrors?.get(name);
  // Checked first, because a retry finds `next` instead of `expected`.
  if (canonicalJson(current) === canonicalJson(next)) return config;
  const isAsExpected = canonicalJson(current) === canonicalJson(expected);
  const isNameTaken = create !== undefined && config.buckets.has(name);
  if (!isAsExpected || isNameTaken)
    throw new KvError("mirror-refused", `the mirror of '${name}' has just changed; retry`);

  const version = config.version + 1;
  const changed = withMirror(config, name, next);
  // The mirror has ended, so the bucket needs no change feed for it.
  if (next === undefined || next.phase === "removed") return { ...changed, version };
  checkMirrorCount(changed);
  const buckets = new Map(withMirroredBucket(changed, change).buckets);
  const bucket = buckets.get(name);
  // Before a new copy of the other cluster's bucket (`copying`), the members delete the old one (`clearing`). That
  // leaves no tombstones, so the subscribers of the change feed must start again.
  if (bucket !== undefined && current?.phase === "clearing" && next.phase === "copying")
    buckets.set(name, {
      ...withoutEarlierHistory(bucket, change.stamp?.wallMs),
      changesSince: version,
    });
  return { ...changed, buckets, version };
}

/** Sets or deletes the bucket's entry in `mirrors`. The caller raises the version. */
function withMirror(
  config: ClusterConfig,
  name: BucketName,
  mirror: Mirror | undefined,
): ClusterConfig {
  const mirrors = new Map(config.mirrors);
  if (mirror === undefined) mirrors.delete(name);
  else mirrors.set(name, mirror);
  return { ...config, mirrors: mirrors.size === 0 ? undefined : mirrors };
}

function checkMirrorCount({ mirrors }: ClusterConfig): void {
  const inUse = [...(mirrors?.values() ?? [])].filter(({ phase }) => phase !== "removed");
  if (inUse.length > MIRRORS_MAX)
    throw new KvError("mirror-refused", `a cluster has at most ${MIRRORS_MAX} mirrors`);
}

/** Creates or modifies the mirror's bucket, with its change feed enabled. */
function withMirroredBucket(
  config: ClusterConfig,
  { name, create, adopt, stamp }: MirrorChange,
): ClusterConfig {
  const properties = { ...create, ...(adopt && copiedProperties(adopt)), changes: "on" } as const;
  const expect = create === undefined ? "present" : "absent";
  return withBucket(config, { kind: "put", name, properties, expect, stamp });
}

/**
 * JSON with sorted fields, for comparing mirrors. `JSON.stringify` omits any field that is not in the list, at every
 * depth. So when `Mirror` gets another nested object, spread it here too.
 */
function canonicalJson(mirror: Mirror | undefined): string {
  return JSON.stringify(
    mirror ?? null,
    Object.keys({
      ...mirror,
      ...mirror?.inbound,
      ...mirror?.collected,
      ...mirror?.promotion,
    }).toSorted(),
  );
}

/**
 * Frees the reserved names up to a removal number. A late repetition changes nothing, even if one of its names has
 * been removed again, because that removal has a higher number.
 */
export function withoutNames(config: ClusterConfig, { upTo }: NamesChange): ClusterConfig {
  if (config.removals === undefined) return config;
  const { last, released, reserved } = config.removals;
  if (upTo <= released || upTo > last) return config;
  // `reserved` has each name's removal number. A name without one counts as part of the latest removal.
  const removed = new Set(
    [...config.removed].filter((name) => (reserved.get(name) ?? last) > upTo),
  );
  const kept = [...(config.removedSegments ?? [])].filter(([name]) => removed.has(name));
  const removedSegments = kept.length === 0 ? undefined : new Map(kept);
  const removals = { ...config.removals, released: upTo };
  return { ...config, version: config.version + 1, removed, removedSegments, removals };
}

function removedError(name: BucketName): KvError {
  return new KvError(
    "bucket-removed",
    `the name '${name}' is reserved until every member has deleted the removed bucket's keys, which takes seconds if all are up. ${EMPTY_INSTEAD_ADVICE}`,
  );
}

/** Includes the fields that only one of them has, such as a pending change of N. */
function sameProperties(a: Bucket, b: Bucket): boolean {
  const names = [...Object.keys(a), ...Object.keys(b)];
  return names.every((name) => Reflect.get(a, name) === Reflect.get(b, name));
}

/**
 * @returns undefined if the JSON is not a bucket change
 * @throws KvError if a field is invalid
 */
export function parseBucketChange(json: unknown): BucketChange | undefined {
  if (typeof json !== "object" || json === null) return undefined;
  // `given` is the name of `properties` on the wire.
  const { kind, name, given, expect, stamp } = json as Readonly<Record<string, unknown>>;
  if (typeof name !== "string" || (kind !== "remove" && kind !== "put")) return undefined;
  const common = { name: parseBucketName(name), ...parseStamp(stamp) };
  if (kind === "remove") return { kind, ...common };
  if (expect !== "any" && expect !== "absent" && expect !== "present") return undefined;
  return { kind, ...common, properties: parseProperties(given), expect };
}

function parseStamp(json: unknown): WithGeneration {
  const fields = fieldsOf(json);
  const [generation, wallMs] = [fields?.get("generation"), fields?.get("wallMs")];
  const isValid = typeof generation === "number" && typeof wallMs === "number";
  return isValid ? { stamp: { generation, wallMs } } : {};
}
