import { compareBytes, EMPTY_BYTES, latin1Text } from "../../core/encoding/bytes.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { Key, NodeId } from "../../core/ids.ts";
import type { ListResponse } from "../../core/messages/list.ts";
import {
  keyOfRecordKey,
  partitionOfRecordKey,
  type RecordKey,
  type PlacedBucket,
} from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Replicas } from "../../ports/replicas.ts";
import type { Deadline } from "../rounds/deadline.ts";
import { queryMembers } from "./query-members.ts";

export interface LookedUp {
  /** Record metadata by node and key, for the keys that the node's response covers; undefined: it has no record. */
  readonly records: ReadonlyMap<NodeId, ReadonlyMap<string, KvRecord | undefined>>;
  readonly clock: HlcTimestamp;
}

/** Queries the given nodes for the record metadata of specific keys. */
export async function lookUp(
  { bucket, partitionSegments }: PlacedBucket,
  wanted: ReadonlyMap<NodeId, readonly RecordKey[]>,
  modules: { readonly clock: Clock; readonly deadline: Deadline; readonly replicas: Replicas },
): Promise<LookedUp> {
  const keysOf = new Map(
    [...wanted].map(([node, keys]) => [node, keys.map(keyOfRecordKey).toSorted(compareBytes)]),
  );
  const responses = await queryMembers<ListResponse>(
    {
      nodes: [...wanted.keys()],
      deadline: modules.deadline,
      send: (replica, node, onResponse) => {
        const keys = keysOf.get(node) ?? [];
        const partitions = [...new Set((wanted.get(node) ?? []).map(partitionOfRecordKey))];
        const range = { bucket, partitionSegments, prefix: EMPTY_BYTES, after: undefined };
        const request = { range, keys, entriesMax: keys.length, withRecent: false };
        const ascending = partitions.toSorted((a, b) => a - b);
        replica.list({ ...request, partitions: ascending }, modules.deadline.at, onResponse);
      },
      // Never wait for stragglers: their keys fall back to a quorum read.
      isEnough: () => true,
    },
    modules,
  );
  const clocks = [...responses.values()].map(({ clock }) => clock);
  return {
    records: new Map(
      [...responses].map(([node, response]) => [node, listingOf(response, keysOf.get(node) ?? [])]),
    ),
    clock: Math.max(NO_TIMESTAMP, ...clocks) as HlcTimestamp,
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
