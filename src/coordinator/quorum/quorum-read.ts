import { assert } from "../../core/assert.ts";
import type { Mode, ReadRepair } from "../../core/buckets/bucket.ts";
import { readsNeeded, withoutExtra } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import { GROUPED_VALUE_BYTES_MAX } from "../../core/limits/batch-limits.ts";
import { ReadQuorum } from "../../core/quorum/read-quorum.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { RoundModules } from "../engine/engine.ts";
import { Round } from "../engine/round.ts";
import { fetchPhase, LargeRecord, readPhase, type Found } from "./read-phases.ts";
import { writeBack, type BackgroundRepairs, type WriteBackPlan } from "./read-repair.ts";

export interface ReadPlan extends WriteBackPlan {
  readonly readRepair: ReadRepair;
  /** Fail with {@link LargeRecord} rather than fetch one. That bounds the memory of a batch. */
  readonly smallOnly?: boolean | undefined;
}

type ReadRound = Round<RecordKey, Found, ReadQuorum>;

export interface ReadModules extends RoundModules {
  /**
   * The cluster GC watermark: replicas are removing tombstones and expired values up to this timestamp, each at its own
   * pace. So a read must not take such a difference for a missed write. It can be lower for `siblings` records, and
   * is at most the `collectUpTo` of the key's bucket (`TimestampLimits`).
   */
  readonly clusterWatermark: (key?: RecordKey, mode?: Mode) => HlcTimestamp;
  /** For reads in a session: an upper bound on every cluster GC watermark that any replica has used. */
  readonly highestWatermark: (key: RecordKey) => HlcTimestamp;
  readonly backgroundRepairs: BackgroundRepairs;
}

/** Only a read with background repair needs `backgroundRepairs`. */
type QuorumReadModules = Omit<ReadModules, "backgroundRepairs"> & Partial<ReadModules>;

export interface Read {
  readonly record: KvRecord | undefined;
  /** The number of responses required; `acked` is the number received. */
  readonly needed: number;
  readonly acked: number;
  /** The minimum number of replicas that each store the entire record; 1 or less if it may exist only as a merge. */
  readonly holders: number;
  /** The highest clock reading among the responding replicas. */
  readonly clock: HlcTimestamp;
}

/**
 * The quorum read of an `lww` or `siblings` key. Requests the record from one replica, preferably the local one, and
 * digests from R − 1 others. If they agree, that record is the result. Otherwise the differing records are fetched, and
 * their merge is written back before it is returned, so that later reads cannot return an older value.
 *
 * @throws KvError `read-unavailable`, `read-timeout`, `read-unconfirmed`; neither a value nor its absence is reported
 * with fewer than R responses
 */
export async function read(plan: ReadPlan, modules: QuorumReadModules): Promise<Read> {
  const { key, opContext, preferenceList: replicas, until } = plan;
  let quorum = newQuorum(plan, modules);
  const phase = readPhase(plan.smallOnly);
  const first = readsNeeded(plan);
  const options = { phase, item: key, sharedKey: key, replicas, first, quorum, opContext, until };
  const round = new Round(options);
  await modules.engine.run(round);
  checkRead(plan, round);

  // `fetch`: some digests match no record. `write-back`: some replicas lack the result. Otherwise they all agree.
  let action = quorum.finalAction();
  if (action.kind === "fetch") {
    if (plan.smallOnly === true && quorum.recordBytesMax === undefined) throw new LargeRecord();
    quorum = await fetchRecords(plan, round, action.from, modules);
    action = quorum.finalAction();
  }
  if (action.kind === "fetch") {
    assert(plan.smallOnly === true, "a quorum of records leaves none to fetch");
    throw new LargeRecord();
  }

  const { clock } = quorum;
  const acked = withoutExtra(quorum.acked, plan);
  let holders = acked;
  if (action.kind === "write-back") {
    const { backgroundRepairs } = modules;
    if (plan.readRepair === "background" && backgroundRepairs !== undefined) {
      backgroundRepairs.start(plan, action, modules);
      // The read does not wait for this repair, so only replicas that already had the result count.
      holders = withoutExtra(Math.max(1, action.holders.size), plan);
    } else holders = await writeBack(plan, action, modules);
  }
  return { record: action.record, needed: plan.r, acked, holders, clock };
}

/**
 * Fetches the records whose digests differ, falling back to other replicas if any fail. The replicas of a hot key often
 * disagree only because a write is in flight. So small records are all read again, which usually saves the repair.
 */
async function fetchRecords(
  plan: ReadPlan,
  earlier: ReadRound,
  differing: readonly NodeId[],
  modules: QuorumReadModules,
): Promise<ReadQuorum> {
  const { key, opContext, until } = plan;
  const quorum = newQuorum(plan, modules);
  const isLarge = (earlier.quorum.recordBytesMax ?? 0) > GROUPED_VALUE_BYTES_MAX;
  const known = isLarge ? quorum.adopt(earlier.quorum) : new Set<NodeId>();
  const from = isLarge ? differing : earlier.quorum.responders;
  const fallbacks = earlier.replicas.filter((node) => !from.includes(node) && !known.has(node));
  const round = new Round({
    phase: fetchPhase(plan.smallOnly),
    item: key,
    sharedKey: key,
    replicas: [...from, ...fallbacks],
    first: from.length,
    quorum,
    opContext,
    until,
  });
  await modules.engine.run(round);
  checkRead(plan, round);
  return quorum;
}

function newQuorum(plan: ReadPlan, { clusterWatermark }: QuorumReadModules): ReadQuorum {
  const { key, preferenceList: replicas } = plan;
  return new ReadQuorum(key, { replicas, needed: readsNeeded(plan) }, clusterWatermark);
}

/** @throws KvError `read-unavailable`, `read-timeout`, unless the round met its quorum */
function checkRead(plan: ReadPlan, round: ReadRound): void {
  if (round.end !== "met") throw readFailure(round, readsNeeded(plan), round.quorum.acked);
}

export function readFailure(
  { end, failures }: Pick<ReadRound, "end" | "failures">,
  needed: number,
  acked: number,
): KvError {
  return new KvError(
    end === "deadline" ? "read-timeout" : "read-unavailable",
    `${acked} of ${needed} required replicas responded${failures}`,
    { needed, acked },
  );
}
