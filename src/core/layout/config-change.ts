import { numberedRemovals } from "../buckets/removals.ts";
import { parseNodeId, type BucketName, type NodeId } from "../ids.ts";
import { transferLimitChange, type TransferLimitChange } from "../limits/transfer-limit.ts";
import {
  changedBuckets,
  checkGeneration,
  parseBucketChange,
  switchedQuorums,
  withoutNames,
  withUnrecordedTransitions,
  changedMirror,
  type BucketChange,
  type NamesChange,
  type MirrorChange,
  type MirrorsChange,
  type SwitchQuorumsChange,
} from "./bucket-change.ts";
import type { ClusterConfig } from "./cluster-config.ts";
import { propertiesJson } from "./config-json.ts";
import { finalised, isFinal, parseFinalisation, type FinaliseChange } from "./finalisation.ts";
import type { AdvanceChange, MemberChange } from "./member-change.ts";
import { memberJson, parseMember } from "./member.ts";
import {
  advanced,
  NO_PLAN,
  planned,
  planCancelled,
  type PlanChange,
  type CancelPlanChange,
} from "./plan.ts";
import { parsePlan, planJson } from "./plan-json.ts";
import {
  changedVoters,
  checkVotesWithout,
  parseDirectoryIds,
  parseVoterChange,
  voterChangeJson,
  type VoterChange,
} from "./voters.ts";
import {
  checkFitsEarlierRelease,
  GRANTS_RELEASE,
  parseStoredUsers,
  storedUsersJson,
  type UsersChange,
} from "../access/stored-users.ts";
import { userChanges } from "../access/user-changes.ts";
import { checkNoGrants } from "../access/permissions.ts";
import { KvError } from "../errors.ts";

// Every kind of change to the cluster configuration: `changedConfig` applies one, and `changeJson` and `parseChange`
// carry one between nodes. The rules of each kind are in a file of their own. The kinds are names on the wire:
//
//     put, remove                creates or modifies a bucket; removes one
//     release-names              frees the names of removed buckets for reuse
//     switch-quorums             moves a bucket on to its new R and W
//     mirror, mirrors            changes the replication of one bucket, or of several, to or from another cluster
//     add-member, remove-member  starts a rebalance for one member
//     plan, take-back            starts a rebalance that combines several changes; cancels a rebalance
//     advance                    moves the rebalance to its next stage
//     introduce, retire          records the data directory and address with which a member votes; removes a vote
//     settle                     records that every member knows of `voters`, so a majority may proceed alone
//     finalise                   ends an upgrade, which enables the new release's features
//     transfer-limit             limits the bandwidth of data transfers
//     users                      replaces the users

export type ConfigChange =
  | BucketChange
  | NamesChange
  | SwitchQuorumsChange
  | MemberChange
  | FinaliseChange
  | PlanChange
  | CancelPlanChange
  | VoterChange
  | MirrorChange
  | MirrorsChange
  | TransferLimitChange
  | UsersChange;

/**
 * The configuration after the change, with the next version number; the same object if nothing changes. Changes are
 * therefore idempotent: a retry after a failure completes the first attempt.
 *
 * @param unreachable members that are down, to which a rebalance should move no partitions
 * @throws KvError as `changedBuckets` and `planned` do
 */
export function changedConfig(
  config: ClusterConfig,
  change: ConfigChange,
  unreachable: readonly NodeId[] = [],
): ClusterConfig {
  if (change.kind === "mirrors") return changedMirrors(config, change);
  const next = changedByKind(config, change, unreachable);
  if (next === config) return next;
  // A bucket's name can be reused. So reject a delayed change that was meant for an earlier bucket of its name, and
  // update the numbering of removals that tells such buckets apart.
  const isOfBucket = change.kind === "put" || change.kind === "remove" || change.kind === "mirror";
  if (isOfBucket) checkGeneration(config, change);
  // `stamp.wallMs` is when the first node got the change. It becomes the creation time of a new bucket.
  const removals = numberedRemovals(config, next, isOfBucket ? change.stamp?.wallMs : undefined);
  return removals === undefined ? next : { ...next, removals };
}

function changedMirrors(config: ClusterConfig, { changes }: MirrorsChange): ClusterConfig {
  const { version } = config;
  // The steps are one change, so each starts from the same version. A step that enables a bucket's change feed then
  // records the version of the final result as the feed's start.
  let result = config;
  for (const change of changes) {
    const before = { ...result, version };
    const after = changedConfig(before, change);
    if (after !== before) result = after;
  }
  return result;
}

function changedByKind(
  config: ClusterConfig,
  change: Exclude<ConfigChange, MirrorsChange>,
  unreachable: readonly NodeId[],
): ClusterConfig {
  switch (change.kind) {
    case "release-names":
      return withoutNames(config, change);
    case "switch-quorums":
      return switchedQuorums(config, change);
    case "finalise":
      return withUnrecordedTransitions(config, finalised(config, change));
    case "transfer-limit":
      return withTransferLimit(config, change);
    case "users":
      return withUsers(config, change);
    case "mirror":
      return changedMirror(config, change);
    case "put":
      return putBucket(config, change, unreachable);
    case "remove":
      checkRemovable(config, change.name);
      return changedBuckets(config, change);
    case "add-member":
      return planned(config, { ...NO_PLAN, join: [change.member] }, unreachable);
    case "remove-member":
      return planned(config, { ...NO_PLAN, leave: [change.id] }, unreachable);
    case "advance":
      return advanced(config, change);
    case "plan":
      // Members that the plan declares dead no longer vote, so the others must still form a majority.
      checkVotesWithout(change.dead, config);
      return planned(config, change, unreachable);
    case "take-back":
      return planCancelled(config);
    case "introduce":
    case "retire":
    case "settle":
      return changedVoters(config, change);
  }
}

/** @throws KvError `users-refused` */
export function checkRemovable({ access, buckets }: ClusterConfig, name: BucketName): void {
  if (access !== undefined && buckets.has(name)) checkNoGrants(name, access.users, "the cluster");
}

function withTransferLimit(config: ClusterConfig, change: TransferLimitChange): ClusterConfig {
  const transferLimit = change.bytesPerSecond ?? undefined;
  if (transferLimit === config.transferLimit) return config;
  return { ...config, version: config.version + 1, transferLimit };
}

function withUsers(config: ClusterConfig, { revision, users }: UsersChange): ClusterConfig {
  const { access } = config;
  if (access !== undefined && userChanges(access.users, users).length === 0) return config;
  const current = access?.revision ?? 0;
  if (revision !== current)
    throw new KvError("users-changed", `the users are at revision ${current}, not ${revision}`);
  if (!isFinal(config, GRANTS_RELEASE)) checkFitsEarlierRelease(users);
  return { ...config, version: config.version + 1, access: { revision: revision + 1, users } };
}

/** Changing N requires a rebalance. */
function putBucket(
  config: ClusterConfig,
  change: Extract<BucketChange, { readonly kind: "put" }>,
  unreachable: readonly NodeId[],
): ClusterConfig {
  const { name, properties, expect } = change;
  const before = config.buckets.get(name);
  const { n, r, w, ...others } = properties;
  // With `expect: "absent"`, the request may only create the bucket, never resize an existing one.
  if (before === undefined || expect === "absent" || n === undefined)
    return changedBuckets(config, change);
  if (n === before.n) {
    if (before.next === undefined) return changedBuckets(config, change);
    // The last request wins, so the present N cancels a pending change of it.
    const kept = planned(config, { ...NO_PLAN, sizes: new Map([[name, { n }]]) }, unreachable);
    const { version } = config;
    return { ...changedBuckets({ ...kept, version }, change), version: version + 1 };
  }
  const changed = changedBuckets(config, { ...change, properties: others });
  const sizes = { n, ...(r !== undefined && { r }), ...(w !== undefined && { w }) };
  const resized = planned(changed, { ...NO_PLAN, sizes: new Map([[name, sizes]]) }, unreachable);
  // Both steps may have raised the version, but together they are one change.
  return resized === config ? config : { ...resized, version: config.version + 1 };
}

/** The wire format. `properties` is sent as `given`. Kinds that are not named here are plain JSON already. */
export function changeJson(change: ConfigChange): unknown {
  if (change.kind === "put") {
    const { kind, name, properties, expect, stamp } = change;
    // `propertiesJson` omits it if it is unset, but here that turns the history off.
    const history = "historySeconds" in properties && { historySeconds: null };
    const given = { ...history, ...propertiesJson(properties) };
    return { kind, name, given, expect, ...(stamp && { stamp }) };
  }
  if (change.kind === "add-member") return { ...change, member: memberJson(change.member) };
  if (change.kind === "users") return { kind: change.kind, ...storedUsersJson(change) };
  if (change.kind === "plan") return planJson(change);
  if (change.kind === "introduce") return voterChangeJson(change);
  return change;
}

/**
 * @returns undefined if the JSON is not a configuration change
 * @throws KvError if a field is invalid
 */
export function parseChange(json: unknown): ConfigChange | undefined {
  if (typeof json !== "object" || json === null) return undefined;
  const fields = json as Readonly<Record<string, unknown>>;
  const { kind, id } = fields;
  switch (kind) {
    case "add-member": {
      const member = parseMember(fields["member"]);
      return member && { kind, member };
    }
    case "remove-member":
      return typeof id === "string" ? { kind, id: parseNodeId(id) } : undefined;
    case "finalise":
      return parseFinaliseChange(fields);
    case "advance":
      return parseAdvanceChange(fields);
    case "transfer-limit":
      return transferLimitChange(fields["bytesPerSecond"]);
    case "users":
      return { kind, ...parseStoredUsers(json) };
    case "mirror":
    case "mirrors":
      // Not validated. Only nodes create these changes, never a client.
      return json as MirrorChange | MirrorsChange;
    case "plan":
      return parsePlan(json);
    case "take-back":
      return { kind };
    case "introduce":
    case "retire":
    case "settle":
      return parseVoterChange(json);
    default:
      return parseBucketChange(json);
  }
}

function parseFinaliseChange(json: Readonly<Record<string, unknown>>): FinaliseChange | undefined {
  const finalisation = parseFinalisation(json);
  return (
    finalisation && {
      kind: "finalise",
      release: finalisation.release,
      identity: finalisation.identity,
    }
  );
}

function parseAdvanceChange({
  epoch,
  gone,
}: Readonly<Record<string, unknown>>): AdvanceChange | undefined {
  const leavingDirectories = parseDirectoryIds(gone) ?? [];
  if (typeof epoch !== "number") return undefined;
  if (gone === undefined) return { kind: "advance", epoch };
  return { kind: "advance", epoch, gone: [...leavingDirectories] };
}
