import type { ReplicaResponse, Failure, Refusal } from "../response.ts";
import type { BucketProperties } from "../buckets/bucket.ts";
import { hasProperty } from "../buckets/bucket-properties.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { NodeId } from "../ids.ts";
import type { ReadResponse } from "../messages/response.ts";
import type { RecordKey } from "../record-key.ts";
import { merge } from "../version/merge.ts";
import { digestOf, type KvRecord } from "../version/record.ts";
import { readForecasts, type ReadForecast } from "./read-forecast.ts";
import { dotsOf, recordFacts, type RecordFacts } from "./record-facts.ts";
import { dotText, type Dot } from "../version/dot.ts";

// Explains the state of one key to an operator. From the responses of all N replicas, it derives which are stale and
// what a read with each R would return. `coordinator/explain.ts` collects the responses.

/** What each replica stores for a key, how the replicas compare, and what reads would return. */
export interface Explanation {
  /** In the order of the preference list. */
  readonly replicas: readonly ReplicaFacts[];
  /** The versions in the merge of all responses, which are the newest known. */
  readonly newest: readonly Dot[];
  /** For R from 1 to N, or the one R of a strong bucket; undefined if N is too large to forecast. */
  readonly reads: readonly ReadForecast[] | undefined;
}

export type ReplicaFacts =
  | { readonly node: NodeId; readonly failure: Failure }
  | {
      readonly node: NodeId;
      readonly failure: undefined;
      /** The replica's clock when it responded. */
      readonly clock: HlcTimestamp;
      readonly relation: Relation;
      /** Stricter than the relation `equal`: the record's list of recent write ids also equals that of the merge. */
      readonly inSync: boolean;
      readonly record: RecordFacts | undefined;
    };

export interface Responses {
  readonly key: RecordKey;
  readonly properties: BucketProperties;
  /** The clock of the coordinator. */
  readonly clock: HlcTimestamp;
  /** Every replica's response, in preference list order. */
  readonly responses: ReadonlyMap<NodeId, ReplicaResponse<ReadResponse>>;
}

/** Replicas that reject reads for these reasons still accept repairs. */
const TAKES_REPAIRS: ReadonlySet<Refusal> = new Set<Refusal>(["damaged-record", "resynchronising"]);

export function explain({ key, properties, clock, responses }: Responses): Explanation {
  const { mode, n, r, w, readRepair } = properties;
  // The values of R to forecast. In a `strong` bucket, R cannot be chosen.
  const sizes = hasProperty(mode, "r") ? Array.from({ length: n }, (_, i) => i + 1) : [r];
  const successful = new Map<NodeId, ReadResponse>();
  let merged: KvRecord | undefined;
  for (const [node, response] of responses) {
    if (response.kind !== "ok") continue;
    successful.set(node, response.value);
    const { record } = response.value;
    if (record !== undefined) merged = merge(key, merged, record);
  }
  const factsOf = (node: NodeId, response: ReplicaResponse<ReadResponse>): ReplicaFacts => {
    if (response.kind !== "ok") return { node, failure: response };
    const { record, clock: replica } = response.value;
    const others = [...successful]
      .filter(([other]) => other !== node)
      .map(([, value]) => value.record);
    return {
      node,
      failure: undefined,
      clock: replica,
      relation: relationOf({ key, record, others, merged }),
      inSync: digestOf(record) === digestOf(merged),
      record: record && recordFacts(record, { replica, coordinator: clock }),
    };
  };
  // The forecast needs this count, because a read that waits for its read repair fails if too few replicas take it.
  const repairable = [...responses.values()].filter(takesRepairs).length;
  return {
    replicas: [...responses].map(([node, response]) => factsOf(node, response)),
    newest: dotsOf(merged),
    reads: readForecasts({
      key,
      n,
      sizes,
      w,
      readRepair,
      clock,
      responses: successful,
      repairable,
    }),
  };
}

function takesRepairs(response: ReplicaResponse<unknown>): boolean {
  return (
    response.kind === "ok" || (response.kind === "refused" && TAKES_REPAIRS.has(response.reason))
  );
}

/**
 * How the versions of one replica compare with those of all that responded:
 *
 * - `equal`: they are exactly the versions of the merge of all.
 * - `behind`: another replica has or supersedes everything that this one has, and has more.
 * - `concurrent`: it lacks a version, but is behind no single replica. Never in `lww` buckets.
 * - `absent`: this replica has no record, but another one does.
 */
type Relation = "equal" | "behind" | "concurrent" | "absent";

interface Compared {
  readonly key: RecordKey;
  /** The record of the replica being compared. */
  readonly record: KvRecord | undefined;
  readonly others: readonly (KvRecord | undefined)[];
  /** The merge of all records. */
  readonly merged: KvRecord | undefined;
}

function relationOf({ key, record, others, merged }: Compared): Relation {
  if (sameVersions(record, merged)) return "equal";
  if (record === undefined) return "absent";
  const covered = others.some(
    (other) =>
      other !== undefined &&
      !sameVersions(other, record) &&
      sameVersions(merge(key, record, other), other),
  );
  return covered ? "behind" : "concurrent";
}

/** Whether both records have the same versions. The write ids of superseded writes may differ. */
function sameVersions(a: KvRecord | undefined, b: KvRecord | undefined): boolean {
  return sortedDotsText(a) === sortedDotsText(b);
}

function sortedDotsText(record: KvRecord | undefined): string {
  return dotsOf(record).map(dotText).toSorted().join(" ");
}
