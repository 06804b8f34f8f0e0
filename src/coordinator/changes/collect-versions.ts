import { compareBytes, EMPTY_BYTES, latin1Text } from "../../core/encoding/bytes.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { Key, NodeId } from "../../core/ids.ts";
import type { ListRequest, ListResponse } from "../../core/messages/list.ts";
import {
  keyOfRecordKey,
  partitionOfRecordKey,
  type RecordKey,
  type PlacedBucket,
  recordKey,
} from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { queryMembers } from "./query-members.ts";
import type { SlicedLogs } from "../../core/changes/log-slice.ts";
import type { ReplicaVersions } from "../../core/changes/replica-versions.ts";
import type { LogResponse } from "../../core/messages/changes.ts";
import type { ChangesModules, ChangesPlan } from "./plan.ts";

interface KeyVersions {
  readonly key: RecordKey;
  /** By replica. undefined: it has no record of the key. A replica that has not reported the key has no entry. */
  readonly records: Map<NodeId, KvRecord | undefined>;
  local: ReplicaVersions["local"];
}

/**
 * Collects the replicas' record metadata for every key of a change feed page, so that `resolveChanges` can compare
 * them. A log entry comes with the metadata of its own member. The key's other replicas may have logged it outside this
 * page, or not at all, so they are queried for it.
 *
 * @param entries those of the members' change logs that this page covers
 * @param args `responses` are the members' complete responses, from which they were taken
 * @returns also the highest clock reading of the members, for checking expiry
 */
export async function collectVersions(
  entries: SlicedLogs["byKey"],
  args: {
    readonly responses: ReadonlyMap<NodeId, LogResponse>;
    readonly plan: ChangesPlan;
    readonly modules: ChangesModules;
  },
): Promise<{ readonly replicaVersions: readonly ReplicaVersions[]; readonly clock: HlcTimestamp }> {
  const { responses, plan, modules } = args;
  const byKey = loggedVersions(entries, plan);
  const unreported = unreportedKeys(byKey.values(), responses, plan);
  const lookedUp = await lookUp(unreported, plan, modules);
  for (const [node, records] of lookedUp.records) {
    for (const [id, metadata] of records) byKey.get(id)?.records.set(node, metadata);
  }
  const readings = [...responses.values()].map(({ clock }) => clock);
  return {
    replicaVersions: [...byKey.values()].map(({ key, records, local }) => ({
      key,
      local,
      records: [...records.values()],
    })),
    clock: Math.max(NO_TIMESTAMP, lookedUp.clock, ...readings) as HlcTimestamp,
  };
}

/** The metadata that came with the log entries, by key as text. */
function loggedVersions(
  entries: SlicedLogs["byKey"],
  { feed: { bucket, partitionSegments }, replicasOf }: ChangesPlan,
): ReadonlyMap<string, KeyVersions> {
  const byKey = new Map<string, KeyVersions>();
  for (const [id, ofKey] of entries) {
    const first = ofKey[0];
    if (first === undefined) continue;
    const key = recordKey(bucket, first.entry.key, partitionSegments);
    const replicas = replicasOf(partitionOfRecordKey(key)).list;
    const versions: KeyVersions = { key, records: new Map(), local: undefined };
    for (const { node, entry } of ofKey) {
      const { metadata, record } = entry;
      // Two reports are ignored: that of a previous owner of the partition, whose record may be stale, and `unknown`,
      // which means that the member could not read its record.
      if (!replicas.includes(node) || metadata === "unknown") continue;
      versions.records.set(node, metadata);
      if (record !== undefined && metadata !== undefined) versions.local = { metadata, record };
    }
    byKey.set(id, versions);
  }
  return byKey;
}

/** For each replica, the keys that it has not reported, and must be queried for. */
function unreportedKeys(
  logged: Iterable<KeyVersions>,
  responses: ReadonlyMap<NodeId, LogResponse>,
  { replicasOf }: ChangesPlan,
): ReadonlyMap<NodeId, readonly RecordKey[]> {
  const unreported = new Map<NodeId, RecordKey[]>();
  for (const { key, records } of logged) {
    const partition = partitionOfRecordKey(key);
    for (const node of replicasOf(partition).list) {
      // A member that does not count towards this partition's quorum may be missing data, and is not queried.
      if (records.has(node) || responses.get(node)?.counts.has(partition) !== true) continue;
      unreported.getOrInsert(node, []).push(key);
    }
  }
  return unreported;
}

interface LookedUp {
  /** Record metadata by node and key, for the keys that the node's response covers; undefined: it has no record. */
  readonly records: ReadonlyMap<NodeId, ReadonlyMap<string, KvRecord | undefined>>;
  readonly clock: HlcTimestamp;
}

/** Queries the given nodes for the record metadata of specific keys. */
async function lookUp(
  wanted: ReadonlyMap<NodeId, readonly RecordKey[]>,
  { feed, deadline }: ChangesPlan,
  modules: ChangesModules,
): Promise<LookedUp> {
  const keysOf = (node: NodeId): readonly RecordKey[] => wanted.get(node) ?? [];
  const responses = await queryMembers<ListResponse>(
    {
      nodes: [...wanted.keys()],
      deadline,
      send: (replica, node, onResponse) =>
        replica.list(lookUpRequest(feed, keysOf(node)), deadline, onResponse),
      // Any slow member may be skipped after a short wait: a key with too few responses falls back to a quorum read.
      isEnough: () => true,
    },
    modules,
  );
  const records = new Map<NodeId, ReadonlyMap<string, KvRecord | undefined>>();
  for (const [node, response] of responses) {
    records.set(node, listingOf(response, keysOf(node).map(keyOfRecordKey)));
  }
  const readings = [...responses.values()].map(({ clock }) => clock);
  return { records, clock: Math.max(NO_TIMESTAMP, ...readings) as HlcTimestamp };
}

/** A list request for exactly these keys. It names keys and partitions in ascending order. */
function lookUpRequest(
  { bucket, partitionSegments }: PlacedBucket,
  keys: readonly RecordKey[],
): ListRequest {
  return {
    range: { bucket, partitionSegments, prefix: EMPTY_BYTES, after: undefined },
    keys: keys.map(keyOfRecordKey).toSorted(compareBytes),
    entriesMax: keys.length,
    // The feed does not need each record's recent write ids.
    withRecent: false,
    partitions: [...new Set(keys.map(partitionOfRecordKey))].toSorted((a, b) => a - b),
  };
}

/** The metadata of the keys that the response covers; it may end before the last requested key. */
function listingOf(
  { entries, ended }: ListResponse,
  keys: readonly Key[],
): ReadonlyMap<string, KvRecord | undefined> {
  const last = entries.at(-1)?.key;
  const isCovered = (key: Key): boolean =>
    ended || (last !== undefined && compareBytes(key, last) <= 0);
  const found = new Map(entries.map(({ key, value }) => [latin1Text(key), value]));
  return new Map(
    keys.filter(isCovered).map((key) => [latin1Text(key), found.get(latin1Text(key))] as const),
  );
}
