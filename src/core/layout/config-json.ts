import { isOmittedFromConfig, newBucket, parseProperties } from "../buckets/bucket-properties.ts";
import { DEFAULT_BUCKET, type BucketProperties } from "../buckets/bucket.ts";
import { parseRemovals, removalsJson } from "../buckets/removals.ts";
import { KvError } from "../errors.ts";
import { parseBucketName, parseNodeId, type BucketName, type NodeId } from "../ids.ts";
import { fieldsOf } from "../encoding/json-fields.ts";
import { addressText } from "../address.ts";
import { isTransferLimit } from "../limits/transfer-limit.ts";
import type { ClusterConfig } from "./cluster-config.ts";
import { parseFinalisation } from "./finalisation.ts";
import { FIRST_EPOCH_NUMBER, Layout, type Transfer } from "./layout.ts";
import { memberJson, parseMember, type Member } from "./member.ts";
import type { Bucket, ReplicaSizes } from "./replica-set.ts";
import type { KeptOrders } from "./preference-lists.ts";
import { parseSizes } from "./quorum-resize.ts";
import { parseReplacements } from "./replacements.ts";
import { parseDirectoryIds, parseVoters } from "./voters.ts";
import type { Mirror } from "../mirror/mirror.ts";
import type { QuorumTransition } from "../buckets/quorum-transition.ts";
import { parseStoredUsers, storedUsersJson, type StoredUsers } from "../access/stored-users.ts";

// Converts the cluster configuration to and from the JSON that nodes store and exchange. Earlier releases read the same
// JSON during an upgrade, so field names never change, and a newer field is omitted until it is used.

interface ClusterConfigJson {
  readonly version: number;
  /** Absent: the first layout, which every node derives from its peer list. */
  readonly layout?: unknown;
  readonly buckets: Readonly<Record<string, unknown>>;
  /** The names of removed buckets, which stay reserved while a member may still store their records. */
  readonly removed: readonly string[];
  /** For those names, the bucket's `partitionSegments`, if any: how many leading segments of a key place it. */
  readonly removedSegments?: Readonly<Record<string, number>>;
  /** The numbering of bucket removals, which tells a bucket from an earlier one of the same name. */
  readonly removals?: unknown;
  /**
   * `ClusterConfig.finalisation`: the record that an upgrade can no longer be rolled back. Absent until the first one,
   * so that the JSON is identical to that of release 0.1.0.
   */
  readonly finality?: unknown;
  /**
   * The members whose majority decides the next configuration. This field and the next two are absent until majority
   * voting is enabled.
   */
  readonly voters?: unknown;
  /** The version that introduced `voters`, until every member has received it. */
  readonly votedSince?: unknown;
  /** `ClusterConfig.removedDirectories`: the data directory ids of removed members, which are never readmitted. */
  readonly gone?: unknown;
  /** Absent until the upgrade to 0.10.0 is finalised. */
  readonly replacements?: unknown;
  /** The rate limit for copying partitions, in bytes per second and member. */
  readonly transferLimit?: number;
  readonly mirrors?: Readonly<Record<string, Mirror>>;
  /** The users, with the hashes of their tokens. */
  readonly access?: object;
}

export function clusterConfigJson({
  version,
  layout,
  buckets,
  removed,
  removedSegments,
  removals,
  finalisation,
  voters,
  votedSince,
  removedDirectories = new Set(),
  replacements,
  transferLimit,
  mirrors,
  access,
}: ClusterConfig): ClusterConfigJson {
  // Buckets with equal properties share one object, so its identity serves as the key.
  const jsonOf = memoised(bucketJson, (bucket: Bucket) => bucket);
  const properties = [...buckets].map(([name, bucket]) => [name, jsonOf(bucket)]);
  return {
    version,
    ...(layout.epoch.number > FIRST_EPOCH_NUMBER && { layout: layoutJson(layout, buckets) }),
    buckets: Object.fromEntries(properties),
    removed: [...removed],
    ...(removedSegments && { removedSegments: Object.fromEntries(removedSegments) }),
    ...(removals && { removals: removalsJson(removals) }),
    ...(finalisation && { finality: finalisation }),
    ...(voters && { voters: Object.fromEntries(voters) }),
    ...(votedSince !== undefined && { votedSince }),
    ...(removedDirectories.size > 0 && { gone: [...removedDirectories] }),
    ...(replacements && { replacements: Object.fromEntries(replacements) }),
    ...(transferLimit !== undefined && { transferLimit }),
    ...(mirrors && { mirrors: Object.fromEntries(mirrors) }),
    ...(access && { access: storedUsersJson(access) }),
  };
}

/**
 * The text by which configurations are compared: equal texts mean equal configurations. Maps are not sorted, so the
 * converse holds only for copies of one configuration, whose order survives storing and sending.
 */
export function clusterConfigText(config: ClusterConfig): string {
  return JSON.stringify(clusterConfigJson(config));
}

/**
 * A bucket as it appears in the configuration's JSON. `changesSince` is the configuration version that enabled its
 * change feed. A property that earlier releases do not know is omitted while it has its default
 * (`isOmittedFromConfig`).
 */
function bucketJson(bucket: Bucket): unknown {
  const { changesSince, historySinceMs, isNDefault, transition } = bucket;
  const entries = Object.entries(propertiesJson(bucket));
  return {
    ...Object.fromEntries(entries.filter(([name, value]) => !isOmittedFromConfig(name, value))),
    ...(changesSince !== undefined && { changesSince }),
    ...(historySinceMs !== undefined && { historySinceMs }),
    ...(isNDefault !== undefined && { isNDefault }),
    ...(transition && { transition }),
  };
}

const STATE_FIELDS: ReadonlySet<string> = new Set([
  "next",
  "changesSince",
  "historySinceMs",
  "isNDefault",
  "transition",
]);

const OMITTED_IF_UNSET: ReadonlySet<string> = new Set(["partitionSegments", "historySeconds"]);

/** In the form that `parseProperties` reads: `null` is a property that is not set. */
export function propertiesJson(
  properties: Partial<BucketProperties>,
): Readonly<Record<string, unknown>> {
  const entries = Object.entries(properties)
    // The argument may be a whole `Bucket`, whose state is not among the properties that an operator sets.
    .filter(([name]) => !STATE_FIELDS.has(name))
    // Backups store this JSON, and the previous release must be able to create an ordinary bucket from it.
    .filter(([name, value]) => !OMITTED_IF_UNSET.has(name) || value !== undefined);
  return Object.fromEntries(
    entries.map(([name, value]: [string, unknown]) => [name, value ?? null]),
  );
}

/**
 * Parses JSON that a node has written: it comes with a checksum, from this node's disk or an authenticated peer. The
 * validation is not complete. Mirrors, transitions and `removedSegments` are taken on trust. A `layout`, `mirrors`
 * or `removedSegments` that is not an object counts as absent, as does a `votedSince` or `changesSince` that is not a
 * number.
 *
 * @param known the caller's layout, which is reused if the JSON describes the same one or has none. Only JSON of the
 *   first epoch has none. A caller in a later epoch then gets the wrong layout, but `ConfigManager.adopt` ignores that
 *   configuration, because it is older than the caller's.
 * @param knownUsers the caller's, of which the unchanged ones are reused
 * @returns undefined if a required field is missing, or a validated field has the wrong form
 * @throws KvError for an invalid name, id or bucket property; `directory-refused` if this release cannot use the JSON
 */
export function parseClusterConfig(
  json: unknown,
  known: Layout,
  knownUsers?: StoredUsers,
): ClusterConfig | undefined {
  const fields = fieldsOf(json);
  if (fields === undefined) return undefined;
  const layoutFields = fieldsOf(fields.get("layout"));
  const layout = layoutFields === undefined ? known : parseLayout(layoutFields, known);
  if (layout === undefined) return undefined;
  const buckets = parseBuckets(fields.get("buckets"), layout, layoutFields);
  const version = fields.get("version");
  const removed = fields.get("removed");
  if (typeof version !== "number" || !Number.isSafeInteger(version) || version < 1)
    return undefined;
  if (buckets === undefined || !Array.isArray(removed)) return undefined;
  const laterFields = parseLaterFields(fields);
  if (laterFields === undefined) return undefined;
  const removedSegments = parseByBucket(fields.get("removedSegments"), Number);
  const mirrors = parseByBucket(fields.get("mirrors"), (mirror) => mirror as Mirror);
  return {
    version,
    layout,
    buckets,
    removed: new Set(removed.map((name: unknown) => parseBucketName(String(name)))),
    ...(removedSegments.size > 0 && { removedSegments }),
    ...(mirrors.size > 0 && { mirrors }),
    ...(fields.has("access") && { access: parseStoredUsers(fields.get("access"), knownUsers) }),
    ...laterFields,
  };
}

/** Parses an object whose keys are bucket names. Any other JSON gives an empty map. */
function parseByBucket<T>(json: unknown, parse: (value: unknown) => T): ReadonlyMap<BucketName, T> {
  const parsed = new Map<BucketName, T>();
  for (const [name, value] of fieldsOf(json) ?? []) parsed.set(parseBucketName(name), parse(value));
  return parsed;
}

/**
 * Parses the optional fields that later releases added, except those that the caller reads.
 * @returns undefined if one of them, other than `votedSince`, is invalid
 */
function parseLaterFields(
  fields: ReadonlyMap<string, unknown>,
):
  | Pick<
      ClusterConfig,
      | "finalisation"
      | "voters"
      | "votedSince"
      | "removedDirectories"
      | "replacements"
      | "transferLimit"
      | "removals"
    >
  | undefined {
  const finalisation = parseFinalisation(fields.get("finality"));
  const voters = parseVoters(fields.get("voters"));
  const removedDirectories = parseDirectoryIds(fields.get("gone"));
  if (finalisation === undefined && fields.has("finality")) return undefined;
  if (voters === undefined && fields.has("voters")) return undefined;
  if (removedDirectories === undefined && fields.has("gone")) return undefined;
  const transferLimit = fields.get("transferLimit");
  if (transferLimit !== undefined && !isTransferLimit(transferLimit)) return undefined;
  const removals = parseRemovals(fields.get("removals"));
  if (removals === undefined && fields.has("removals")) return undefined;
  const replacements = parseReplacements(fields.get("replacements"));
  if (replacements === undefined && fields.has("replacements")) return undefined;
  const votedSince = fields.get("votedSince");
  return {
    ...(finalisation && { finalisation }),
    ...(voters && { voters }),
    ...(typeof votedSince === "number" && { votedSince }),
    ...(removedDirectories && { removedDirectories }),
    ...(replacements && { replacements }),
    ...(removals && { removals }),
    ...(transferLimit !== undefined && { transferLimit }),
  };
}

function parseBuckets(
  json: unknown,
  { fullMembers }: Layout,
  layoutFields: ReadonlyMap<string, unknown> | undefined,
): ClusterConfig["buckets"] | undefined {
  const named = fieldsOf(json);
  // The default bucket always exists. Accepting a configuration without it would remove it from every node.
  if (named?.has(DEFAULT_BUCKET) !== true) return undefined;
  // The N, R and W that buckets will have after a rebalance are stored with the layout; see `transferJson`.
  const sizes = parseSizes(fieldsOf(layoutFields?.get("transfer"))?.get("sizes"));
  if (sizes === undefined) return undefined;
  // `fullMembers` excludes those that are still joining. Their number determines the defaults of a bucket.
  const members = fullMembers.length;
  const bucketOf = memoised(
    ([raw, next]: readonly [unknown, ReplicaSizes | undefined]): Bucket => {
      const { changesSince, historySinceMs, isNDefault, transition, ...properties } =
        Object.fromEntries(fieldsOf(raw) ?? []);
      return {
        ...newBucket(parseProperties(properties), members),
        ...(typeof changesSince === "number" && { changesSince }),
        ...(typeof historySinceMs === "number" && { historySinceMs }),
        ...(typeof isNDefault === "boolean" && { isNDefault }),
        ...(transition !== undefined && { transition: transition as QuorumTransition }),
        ...(next && { next: { ...next } }),
      };
    },
    (rawAndNext) => JSON.stringify(rawAndNext),
  );
  const entries = [...named].map(([text, raw]) => {
    const name = parseBucketName(text);
    return [name, bucketOf([raw, sizes.get(name)])] as const;
  });
  return new Map(entries);
}

/**
 * Memoises `convert`. Thousands of buckets typically share a few sets of properties, so each set is one object and is
 * validated and serialised once per configuration.
 */
function memoised<I, O>(convert: (input: I) => O, keyOf: (input: I) => unknown): (input: I) => O {
  const known = new Map<unknown, O>();
  return (input) => {
    const key = keyOf(input);
    const before = known.get(key);
    if (before !== undefined) return before;
    const output = convert(input);
    known.set(key, output);
    return output;
  };
}

/**
 * The placement of partitions is not stored: every node computes it from the members and from `kept`, the
 * partitions that the last rebalance left in place. The epoch includes the placement's hash, so that the reader can
 * verify that it computes the same one.
 */
function layoutJson(
  { epoch, fullMembers, kept, transfer }: Layout,
  buckets: ClusterConfig["buckets"],
): unknown {
  return {
    ...epoch,
    members: fullMembers.map(memberJson),
    ...(kept.size > 0 && { kept: Object.fromEntries(kept) }),
    ...(transfer && { transfer: transferJson(transfer, buckets) }),
  };
}

/**
 * A rebalance in progress. `kept` has the partitions that it leaves in place, and `sizes` the N, R and W that buckets
 * will have after it (`Bucket.next`).
 */
function transferJson(
  { stage, to, dead, kept }: Transfer,
  buckets: ClusterConfig["buckets"],
): unknown {
  const sizes = [...buckets].flatMap(([name, { next }]) => (next ? [[name, next] as const] : []));
  return {
    stage,
    to: to.map(memberJson),
    ...(dead && { dead }),
    ...(kept && { kept: Object.fromEntries(kept) }),
    ...(sizes.length > 0 && { sizes: Object.fromEntries(sizes) }),
  };
}

/** @throws KvError `directory-refused` if this release places keys differently from the one that wrote the layout */
function parseLayout(fields: ReadonlyMap<string, unknown>, known: Layout): Layout | undefined {
  const number = fields.get("number");
  const members = parseMembers(fields.get("members"));
  const hasTransfer = fields.has("transfer");
  const transfer = hasTransfer ? parseTransfer(fields.get("transfer")) : undefined;
  if (typeof number !== "number" || !Number.isSafeInteger(number) || members === undefined)
    return undefined;
  if (hasTransfer && transfer === undefined) return undefined;
  const hash = fields.get("hash");
  // Computing the placement is expensive, and most configuration changes leave the layout alone.
  // The epoch identifies a layout: its number counts the layouts, and its hash covers the placement of partitions.
  const isSamePlacement = known.epoch.number === number && known.epoch.hash === hash;
  if (isSamePlacement && hasSameAddresses(known, [...members, ...(transfer?.to ?? [])]))
    return known;
  const kept = parseKept(fields.get("kept"));
  const layout = new Layout({ number, members, kept, transfer });
  if (layout.epoch.hash === hash) return layout;
  const ids = layout.members.map(({ id }) => id).join(", ");
  throw new KvError(
    "directory-refused",
    `this release would assign keys to the members (${ids}) differently from the release that wrote the cluster configuration, so reads would miss data. No data was changed; run the release that wrote it`,
  );
}

/** Compares the members' addresses, which the epoch hash does not cover. */
function hasSameAddresses(known: Layout, members: readonly Member[]): boolean {
  const addresses = new Map(known.members.map(({ id, address }) => [id, addressText(address)]));
  return members.every(({ id, address }) => addresses.get(id) === addressText(address));
}

function parseTransfer(json: unknown): Transfer | undefined {
  const fields = fieldsOf(json);
  const stage = fields?.get("stage");
  const to = parseMembers(fields?.get("to"));
  const dead = fields?.get("dead");
  if (to === undefined || (stage !== "planned" && stage !== "moving")) return undefined;
  if (dead !== undefined && !Array.isArray(dead)) return undefined;
  const kept = parseKept(fields?.get("kept"));
  return {
    stage,
    to,
    ...(dead && { dead: dead.map((id) => parseNodeId(String(id))) }),
    ...(kept.size > 0 && { kept }),
  };
}

/**
 * Parses `kept`: the partitions that a rebalance left in place because a member was down, each with its order of
 * members. It needs no validation: a misread value changes the layout's hash, which is checked.
 */
export function parseKept(json: unknown): KeptOrders {
  const kept = new Map<number, readonly NodeId[]>();
  for (const [partition, order] of fieldsOf(json) ?? []) {
    const ids = Array.isArray(order) ? order.map((id) => parseNodeId(String(id))) : [];
    kept.set(Number(partition), ids);
  }
  return kept;
}

function parseMembers(json: unknown): readonly Member[] | undefined {
  if (!Array.isArray(json) || json.length === 0) return undefined;
  const members = json.flatMap((item: unknown) => parseMember(item) ?? []);
  return members.length === json.length ? members : undefined;
}
