import { assert } from "../../core/assert.ts";
import type { ReadRepair } from "../../core/buckets/bucket.ts";
import { KvError } from "../../core/errors.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import type { DigestResponse, ReadResponse } from "../../core/messages/response.ts";
import { ReadQuorum } from "../../core/quorum/read-quorum.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { BackgroundRepairs } from "./background-repairs.ts";
import { queryOrder, Round } from "./round.ts";
import type { RoundEnd, RoundModules } from "./round.ts";
import { writeBack } from "./write-back.ts";
import type { WriteBackPlan } from "./write-back.ts";

export interface ReadPlan extends WriteBackPlan {
  readonly readRepair: ReadRepair;
}

export interface ReadModules extends RoundModules {
  /** Replicas are dropping the deletes and expired values up to this stamp. */
  readonly clusterWatermark: () => HlcTimestamp;
  /** No replica's horizon was ever higher. */
  readonly highestWatermark: () => HlcTimestamp;
  readonly backgroundRepairs: BackgroundRepairs;
}

export interface Read {
  readonly record: KvRecord | undefined;
  /** Replicas that had to answer, and those that did. */
  readonly needed: number;
  readonly acked: number;
  /** At least this many replicas each hold all that the record tells; 1 or less where only several together may. */
  readonly holders: number;
  /** The greatest reading of the answering replicas' clocks. */
  readonly clock: HlcTimestamp;
}

/**
 * Asks one replica for its record, preferably this node's own, and R − 1 others for digests. When they
 * agree, the record is the answer. Otherwise the records behind the digests are fetched, and their merge
 * is written back before it is returned, so that a value once read is never unread.
 *
 * @throws KvError `read-unavailable`, `read-timeout`, `read-unconfirmed`: never a value or an
 * absence that fewer than R replicas vouch for.
 */
export async function read(plan: ReadPlan, modules: ReadModules): Promise<Read> {
  const order = queryOrder(modules.replicas, plan.preferenceList);
  let quorum = await requestDigests(plan, order, modules);
  let action = quorum.finalAction();
  if (action.kind === "fetch") {
    quorum = await fetchRecords(plan, { quorum, from: action.from, order }, modules);
    action = quorum.finalAction();
  }
  const { clock } = quorum;
  const acked = quorum.acked - plan.extra;
  let holders = acked;
  assert(action.kind !== "fetch", "a quorum of records leaves none to fetch");
  if (action.kind === "write-back") {
    const { backgroundRepairs } = modules;
    if (plan.readRepair === "background") {
      backgroundRepairs.start(plan, action, modules);
      holders = Math.max(1, action.holders.size) - plan.extra;
    } else holders = await writeBack(plan, action, modules);
  }
  return { record: action.record, needed: plan.r, acked, holders, clock };
}

async function requestDigests(
  plan: ReadPlan,
  order: readonly NodeId[],
  modules: ReadModules,
): Promise<ReadQuorum> {
  const { key, deadline } = plan;
  const r = plan.r + plan.extra;
  const quorum = new ReadQuorum(key, { replicas: order, needed: r }, modules.clusterWatermark());
  let asked = 0;
  const round = new Round<ReadResponse | DigestResponse>(
    {
      name: "read",
      replicas: order,
      first: r,
      quorum,
      deadline,
      ask: (replica, onResponse) => {
        asked += 1;
        // A spare is asked for its record: it may stand in for the one replica that was to send one.
        if (asked === 1 || asked > r) replica.read(key, deadline.at, onResponse);
        else replica.digest(key, deadline.at, onResponse);
      },
    },
    modules,
  );
  checkEnd(await round.run(), { plan, quorum, round });
  return quorum;
}

/** Fetches the records behind digests that differ, and asks spares in place of replicas that fail now. */
async function fetchRecords(
  plan: ReadPlan,
  at: { quorum: ReadQuorum; from: readonly NodeId[]; order: readonly NodeId[] },
  modules: ReadModules,
): Promise<ReadQuorum> {
  const { key, deadline } = plan;
  const r = plan.r + plan.extra;
  const { from, order } = at;
  const quorum = new ReadQuorum(key, { replicas: order, needed: r }, modules.clusterWatermark());
  const known = quorum.adopt(at.quorum);
  const hedging = order.filter((node) => !from.includes(node) && !known.has(node));
  const round = new Round<ReadResponse>(
    {
      name: "read",
      replicas: [...from, ...hedging],
      first: from.length,
      quorum,
      deadline,
      ask: (replica, onResponse) => replica.read(key, deadline.at, onResponse),
    },
    modules,
  );
  checkEnd(await round.run(), { plan, quorum, round });
  return quorum;
}

function checkEnd(
  end: RoundEnd,
  at: {
    readonly plan: ReadPlan;
    readonly quorum: ReadQuorum;
    readonly round: Pick<Round<unknown>, "failures">;
  },
): void {
  if (end === "met") return;
  const r = at.plan.r + at.plan.extra;
  const { acked } = at.quorum;
  throw new KvError(
    end === "deadline" ? "read-timeout" : "read-unavailable",
    `${acked} of ${r} required replicas responded${at.round.failures}`,
    { needed: r, acked },
  );
}
