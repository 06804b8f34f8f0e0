import { assert } from "../../core/assert.ts";
import type { Mode, ReadRepair } from "../../core/buckets/bucket.ts";
import { readsNeeded, withoutExtra } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import type { DigestResponse, ReadResponse } from "../../core/messages/response.ts";
import { ReadQuorum } from "../../core/quorum/read-quorum.ts";
import type { ReplicaResponse } from "../../core/response.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { BackgroundRepairs } from "./background-repairs.ts";
import { queryOrder, Round, type RoundEnd, type RoundModules } from "./round.ts";
import { writeBack, type WriteBackPlan } from "./write-back.ts";
import type { RecordKey } from "../../core/record-key.ts";

export interface ReadPlan extends WriteBackPlan {
  readonly readRepair: ReadRepair;
  /** A quorum of responses from a shared round, which replaces this read's first round. */
  readonly replies?: readonly ReadReply[] | undefined;
}

export interface ReadReply {
  readonly node: NodeId;
  readonly response: ReplicaResponse<ReadResponse | DigestResponse>;
}

export interface ReadModules extends RoundModules {
  /**
   * The cluster GC watermark: replicas are removing tombstones and expired values up to this timestamp, each at its own
   * pace. So a read must not take such a difference for a missed write. It can be lower for `siblings` records, and
   * for a key whose bucket is mirrored from another cluster, which may yet send older versions.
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
  const order = queryOrder(modules.replicas, plan.preferenceList);
  let quorum = await requestDigests(plan, order, modules);
  // `fetch`: some digests match no record. `write-back`: some replicas lack the result. Otherwise they all agree.
  let action = quorum.finalAction();
  if (action.kind === "fetch") {
    quorum = await fetchRecords(plan, { quorum, from: action.from, order }, modules);
    action = quorum.finalAction();
  }
  const { clock } = quorum;
  const acked = withoutExtra(quorum.acked, plan);
  let holders = acked;
  assert(action.kind !== "fetch", "a quorum of records leaves none to fetch");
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

async function requestDigests(
  plan: ReadPlan,
  order: readonly NodeId[],
  modules: QuorumReadModules,
): Promise<ReadQuorum> {
  const { key, deadline } = plan;
  const r = readsNeeded(plan);
  // The quorum applies the second watermark to `siblings` records, and the first to the others.
  const quorum = new ReadQuorum(
    key,
    { replicas: order, needed: r },
    modules.clusterWatermark(key),
    modules.clusterWatermark(key, "siblings"),
  );
  if (plan.replies !== undefined) {
    for (const { node, response } of plan.replies) quorum.add(node, response);
    return quorum;
  }
  let queried = 0;
  const round = new Round<ReadResponse | DigestResponse>(
    {
      name: "read",
      replicas: order,
      first: r,
      quorum,
      deadline,
      send: (replica, onResponse, span) => {
        queried += 1;
        // Only the first request fetches the full record. So does any beyond the first `r`, a hedged or fallback
        // request, because it may have to replace that first one.
        if (queried === 1 || queried > r) replica.read(key, deadline.at, onResponse, span);
        else replica.digest(key, deadline.at, onResponse, span);
      },
    },
    modules,
  );
  checkEnd(await round.run(), { plan, quorum, round });
  return quorum;
}

/** Fetches the records whose digests differ, falling back to other replicas if any fail. */
async function fetchRecords(
  plan: ReadPlan,
  at: { quorum: ReadQuorum; from: readonly NodeId[]; order: readonly NodeId[] },
  modules: QuorumReadModules,
): Promise<ReadQuorum> {
  const { key, deadline } = plan;
  const r = readsNeeded(plan);
  const { from, order } = at;
  const quorum = new ReadQuorum(
    key,
    { replicas: order, needed: r },
    modules.clusterWatermark(key),
    modules.clusterWatermark(key, "siblings"),
  );
  // Carry over the responses of the first round that need no fetch.
  const known = quorum.adopt(at.quorum);
  const fallbacks = order.filter((node) => !from.includes(node) && !known.has(node));
  const round = new Round<ReadResponse>(
    {
      name: "read",
      replicas: [...from, ...fallbacks],
      first: from.length,
      quorum,
      deadline,
      send: (replica, onResponse, span) => replica.read(key, deadline.at, onResponse, span),
    },
    modules,
  );
  checkEnd(await round.run(), { plan, quorum, round });
  return quorum;
}

/** @throws KvError `read-unavailable`, `read-timeout`, unless the round met its quorum */
export function checkEnd(
  end: RoundEnd,
  at: {
    readonly plan: Pick<ReadPlan, "extra" | "r">;
    readonly quorum: Pick<ReadQuorum, "acked">;
    readonly round: Pick<Round<unknown>, "failures">;
  },
): void {
  if (end === "met") return;
  throw readFailure(end, { needed: readsNeeded(at.plan), acked: at.quorum.acked }, at.round);
}

/** The error of a read that did not meet its quorum. */
export function readFailure(
  end: RoundEnd,
  { needed, acked }: { readonly needed: number; readonly acked: number },
  { failures }: Pick<Round<unknown>, "failures">,
): KvError {
  return new KvError(
    end === "deadline" ? "read-timeout" : "read-unavailable",
    `${acked} of ${needed} required replicas responded${failures}`,
    { needed, acked },
  );
}
