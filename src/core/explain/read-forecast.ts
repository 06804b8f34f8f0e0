import { assert } from "../assert.ts";
import type { ReadRepair } from "../buckets/bucket.ts";
import { writeBackQuorumSize } from "../buckets/quorum-sizes.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { NodeId } from "../ids.ts";
import type { ReadResponse } from "../messages/response.ts";
import { ReadQuorum } from "../quorum/read-quorum.ts";
import type { RecordKey } from "../record-key.ts";
import { dotOf, dotText, type Dot } from "../version/dot.ts";
import type { KvRecord } from "../version/record.ts";
import { viewOf } from "../version/view.ts";

// The part of a key's explanation that predicts reads. If n1 has a new value and n2 and n3 an old one, it shows that a
// read with R=2 returns the old value from {n2, n3}, and the new one, with a read repair, from any pair with n1.

/** Forecasts enumerate all subsets of the replicas, which is too expensive above this number (2^7 subsets). */
export const FORECAST_REPLICAS_MAX = 7;

/**
 * What a read would return, or the error with which it would fail. `read-unavailable`: fewer than R replicas respond.
 * `read-unconfirmed`: they disagree, and too few replicas would accept the read repair that the read must wait for.
 */
type ReadOutcome =
  | "found"
  | "siblings"
  | "deleted"
  | "expired"
  | "absent"
  | "read-unavailable"
  | "read-unconfirmed";

export interface ReadResult {
  readonly outcome: ReadOutcome;
  /** Versions that decide the outcome, even if they have expired. */
  readonly versions: readonly Dot[];
  /** The read would trigger a read repair. */
  readonly repairs: boolean;
  /** The sets of R replicas whose responses lead to this result. */
  readonly from: readonly (readonly NodeId[])[];
}

/** All possible results of a read from R replicas. The actual one depends on which replicas respond first. */
export interface ReadForecast {
  readonly r: number;
  readonly results: readonly ReadResult[];
}

interface ForecastInput {
  readonly key: RecordKey;
  readonly n: number;
  /** Each R that a client can request. */
  readonly sizes: readonly number[];
  readonly w: number;
  readonly readRepair: ReadRepair;
  /** The clock of the coordinator. */
  readonly clock: HlcTimestamp;
  /** In the order of the preference list. */
  readonly responses: ReadonlyMap<NodeId, ReadResponse>;
  /** How many replicas would accept a repair, which may be more than serve reads. */
  readonly repairable: number;
}

/**
 * Forecasts the result for every set of replicas that may respond, using the same code as real reads.
 *
 * @returns undefined above {@link FORECAST_REPLICAS_MAX}.
 */
export function readForecasts(input: ForecastInput): readonly ReadForecast[] | undefined {
  const nodes = [...input.responses.keys()];
  if (nodes.length > FORECAST_REPLICAS_MAX) return undefined;
  return input.sizes.map((r) => {
    const results = combinations(nodes, r).map((from) => resultOf(input, from));
    return { r, results: results.length === 0 ? [UNAVAILABLE] : grouped(results) };
  });
}

const UNAVAILABLE: ReadResult = {
  outcome: "read-unavailable",
  versions: [],
  repairs: false,
  from: [],
};

/** Every choice of `count` items, in their order. */
function combinations<T>(items: readonly T[], count: number): readonly (readonly T[])[] {
  if (count === 0) return [[]];
  return items.flatMap((item, i) =>
    combinations(items.slice(i + 1), count - 1).map((rest) => [item, ...rest]),
  );
}

function resultOf(input: ForecastInput, from: readonly NodeId[]): ReadResult {
  const { responses, key } = input;
  const quorum = new ReadQuorum(key, { replicas: from, needed: from.length });
  for (const node of from) {
    const value = responses.get(node);
    assert(value !== undefined, "only replicas that answered are combined");
    quorum.add(node, { kind: "ok", value });
  }
  const action = quorum.finalAction();
  // A real read may get only a digest from a replica, and then has to fetch the record.
  assert(action.kind !== "fetch", "all answers are records");
  const { record } = action;
  // As in a real read, expiry is judged by the highest clock among the coordinator and the replicas.
  const clock = quorum.clock > input.clock ? quorum.clock : input.clock;
  const repairs = action.kind === "write-back";
  const result = { ...outcomeOf(record, clock), repairs, from: [from] };
  const unconfirmed = repairs && !canConfirm(input, from.length);
  return unconfirmed ? { ...result, outcome: "read-unconfirmed" } : result;
}

/** Whether enough replicas are available for the read repair. */
function canConfirm({ n, w, readRepair, repairable }: ForecastInput, r: number): boolean {
  return readRepair === "background" || repairable >= writeBackQuorumSize({ n, r, w });
}

/** What the read would return. `version` is undefined if there is none, or there are siblings. */
function outcomeOf(
  record: KvRecord | undefined,
  clock: HlcTimestamp,
): Pick<ReadResult, "outcome" | "versions"> {
  const { version, expired, siblings } = viewOf(record, clock);
  if (version === undefined) {
    const versions = siblings.map(dotOf);
    return { outcome: versions.length === 0 ? "absent" : "siblings", versions };
  }
  const valueOutcome = expired ? "expired" : "found";
  return {
    outcome: version.content === undefined ? "deleted" : valueOutcome,
    versions: [dotOf(version)],
  };
}

function grouped(results: readonly ReadResult[]): readonly ReadResult[] {
  const groups = new Map<string, ReadResult>();
  for (const result of results) {
    const { outcome, repairs, versions } = result;
    const name = [outcome, repairs, ...versions.map(dotText).toSorted()].join(" ");
    const same = groups.get(name);
    groups.set(
      name,
      same === undefined ? result : { ...same, from: [...same.from, ...result.from] },
    );
  }
  return [...groups.values()];
}
