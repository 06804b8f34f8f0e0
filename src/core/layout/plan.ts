import { addressText } from "../address.ts";
import { N_DEFAULT } from "../buckets/bucket-properties.ts";
import { KvError } from "../errors.ts";
import type { BucketName, NodeId, Zone } from "../ids.ts";
import { dataAtRisk, servesWithoutQuorum, movesWithoutSource, riskText } from "./data-at-risk.ts";
import type { ClusterConfig } from "./cluster-config.ts";
import { checkChoiceOfN, grownSizes, withOriginOfN } from "./default-replicas.ts";
import type { Layout, Transfer } from "./layout.ts";
import {
  checkAddressFree,
  MEMBERS_MAX,
  memberNotFound,
  refusedMembers,
  withLayout,
  type AdvanceChange,
} from "./member-change.ts";
import { hasMember, isSameMember, type Member } from "./member.ts";
import { NOTHING_KEPT, type SizeChange } from "./preference-lists.ts";
import type { Bucket, ReplicaSizes } from "./replica-set.ts";
import { checkSiblingsReplicas, sizesAfter, type WantedSizes } from "./quorum-resize.ts";
import { withRemovedDirectories } from "./voters.ts";
import { transitionAfterResize } from "../buckets/quorum-transition.ts";

// How a rebalance changes the cluster configuration. An operator's plan (members that join, leave or are dead, new
// zones and weights, a new N) is stored as the layout's `transfer`. All functions are pure;
// `node/maintenance/transfer/transfers.ts` decides when to advance.
//
//     function     resulting stage
//     `planned`    "planned": joining members connect, but no partition has moved
//     `advanced`   "moving": a partition belongs to its previous and its next replicas, while the next ones copy it
//     `advanced`   no `transfer`: the target has become the current layout
//
// Invariant: until the last step, every acknowledged write is on a quorum of the previous replicas, because they remain
// replicas and keep their data. So a rebalance can be cancelled, or restarted with another target, without copying
// anything back.
//
// Only members that are declared dead can break this, in three ways. With N=3 and W=2:
// - If n1 and n2 are both declared dead, writes that only they acknowledged are lost. The operator must accept that
//   (`checkDataAtRisk`).
// - Once partitions move, n3 then acknowledges writes without them. If the plan were cancelled, a read of n1 and n2
//   would miss those, so the dead cannot come back (`checkDeadStayDead`).
// - If n3 is dead too, new writes are only on the next replicas. A plan with another target would delete them there, so
//   that also needs the operator's consent (`checkDataAtRisk`).

/** A member's new zone or weight. Undefined fields stay unchanged. */
export interface Adjustment {
  readonly id: NodeId;
  /** null: none. */
  readonly zone?: Zone | null | undefined;
  readonly weight?: number | undefined;
}

/** A rebalance requested by an operator: all changes that move partitions, combined into one. */
export interface PlanChange {
  readonly kind: "plan";
  readonly join: readonly Member[];
  readonly leave: readonly NodeId[];
  /** Members that also leave, but are permanently dead, so that no node waits for them. */
  readonly dead: readonly NodeId[];
  readonly adjust: readonly Adjustment[];
  readonly sizes: ReadonlyMap<BucketName, WantedSizes>;
  /** The operator accepts the loss of writes that only the dead members have. */
  readonly acceptsLoss: boolean;
}

/** What a rebalance leads to. */
interface Target {
  readonly to: readonly Member[];
  readonly dead: readonly NodeId[];
  readonly buckets: ClusterConfig["buckets"];
}

/** Cancels the rebalance in progress. This is safe because keys stay on their previous replicas until it ends. */
export interface CancelPlanChange {
  readonly kind: "take-back";
}

export const NO_PLAN: PlanChange = {
  kind: "plan",
  join: [],
  leave: [],
  dead: [],
  adjust: [],
  sizes: new Map(),
  acceptsLoss: false,
};

/**
 * The configuration with a rebalance that combines this change with any earlier one. A rebalance in progress restarts,
 * or is cancelled if the result equals the current layout.
 *
 * @param unreachable members that are down and cannot copy data; they are assigned no new partitions if that can be
 * avoided
 * @throws KvError `members-refused`, `member-not-found`, `bucket-not-found`, `bucket-property-invalid`, `data-at-stake`
 */
export function planned(
  config: ClusterConfig,
  change: PlanChange,
  unreachable: readonly NodeId[] = [],
): ClusterConfig {
  // `fullMembers` are the members before the rebalance, and `to` those after it.
  const { fullMembers } = config.layout;
  const to = targetMembers(config, change);
  const dead = deadMembers(config.layout, change, to);
  checkNewAddresses(config.layout, change.join, { to, dead });
  checkMembers(fullMembers, to);
  checkDeadStayDead(config, dead);

  checkChoiceOfN(config, change.sizes, to.length);
  const buckets = resized(config, change.sizes, to.length);
  const changesN = [...buckets.values()].some(({ next }) => next);
  // The buckets may record that an operator has chosen to keep their N.
  if (isSameList(to, fullMembers) && !changesN)
    return planCancelled(config.layout.transfer ? { ...config, buckets } : config);
  // A repeated request must not restart the rebalance.
  if (isInProgress(config, { to, dead, buckets })) return config;
  if (!change.acceptsLoss) checkDataAtRisk(config, change.dead);

  // Partitions that would move to a member that is down stay in place (`kept`), or the rebalance would wait for it.
  // Which ones would move depends on the buckets' N, before and after.
  const sizes = [...new Set(buckets.values())].map(({ n, next }): SizeChange => [n, next?.n ?? n]);
  const stayingUnreachable = unreachable.filter((id) => hasMember(to, id));
  const kept = config.layout.keptFor(to, { unreachable: stayingUnreachable, sizes });
  const transfer: Transfer = {
    stage: "planned",
    to,
    ...(dead.length > 0 && { dead }),
    ...(kept.size > 0 && { kept }),
  };
  return { ...withLayout(config, fullMembers, transfer), buckets };
}

/**
 * Cancels the rebalance in progress; returns the same object if there is none.
 *
 * @throws KvError `members-refused` if members that were declared dead cannot be readmitted
 */
export function planCancelled(config: ClusterConfig): ClusterConfig {
  const { fullMembers, transfer } = config.layout;
  if (transfer === undefined) return config;
  checkDeadStayDead(config, []);
  const buckets = mapBuckets(config.buckets, (bucket) => withFinalSizes(bucket, undefined));
  return { ...withLayout(config, fullMembers), buckets };
}

/**
 * Advances the rebalance to its next stage. After the last stage, the planned layout becomes the current one.
 *
 * `epoch` is the number of the layout whose stage has finished. If the layout has changed since, nothing happens, so a
 * repeated or late request cannot skip a stage.
 */
export function advanced(
  config: ClusterConfig,
  { epoch, gone: reportedDirectories = [] }: AdvanceChange,
): ClusterConfig {
  const { fullMembers, transfer, epoch: current } = config.layout;
  if (transfer === undefined || current.number !== epoch) return config;
  if (transfer.stage === "planned") {
    return withLayout(config, fullMembers, { ...transfer, stage: "moving" });
  }
  // The data directories of the members that leave are recorded, so that they are never readmitted with stale data.
  // Their ids come from the peers' reports, and from the members' votes, each of which is bound to a directory.
  const left = fullMembers.filter(({ id }) => !hasMember(transfer.to, id));
  const votingDirectories = left.flatMap(({ id }) => config.voters?.get(id) ?? []);
  const buckets = mapBuckets(config.buckets, (bucket) => {
    const { next } = bucket;
    const transition = next && transitionAfterResize(bucket, next, config.version + 1);
    return withFinalSizes(next ? { ...bucket, transition } : bucket, next);
  });
  return {
    ...withLayout(config, transfer.to, undefined, transfer.kept ?? NOTHING_KEPT),
    buckets,
    removedDirectories: withRemovedDirectories(
      config,
      left.length === 0 ? [] : [...reportedDirectories, ...votingDirectories],
    ),
  };
}

/** The members after the rebalance. A new plan amends the target of a rebalance in progress. */
function targetMembers(config: ClusterConfig, change: PlanChange): readonly Member[] {
  const { fullMembers, members, transfer } = config.layout;
  const leaving = new Set([...change.leave, ...change.dead]);
  for (const id of leaving) {
    if (!hasMember(members, id)) throw memberNotFound(config, id);
  }
  const staying = (transfer?.to ?? fullMembers).filter(({ id }) => !leaving.has(id));
  const joining = change.join.map((member) => withKnownWeight(member, fullMembers));
  return adjusted(joined(staying, joining), change.adjust, config);
}

/** Keeps a member's weight if it is added again without one. */
function withKnownWeight(member: Member, members: readonly Member[]): Member {
  const known = members.find(({ id }) => id === member.id);
  return known?.weight === undefined
    ? member
    : { ...member, weight: member.weight ?? known.weight };
}

function joined(members: readonly Member[], joining: readonly Member[]): readonly Member[] {
  const all = [...members];
  for (const member of joining) {
    const known = all.find(({ id }) => id === member.id);
    if (known === undefined) all.push(member);
    else if (!isSameMember(known, member)) {
      const { address, id, weight = 1, zone = "none" } = known;
      const place = `at ${addressText(address)}, zone ${zone}, weight ${weight}`;
      throw refusedMembers(
        `${id} is a member already, ${place}; a plan can adjust zone and weight`,
      );
    }
  }
  return all;
}

function adjusted(
  members: readonly Member[],
  adjustments: readonly Adjustment[],
  config: ClusterConfig,
): readonly Member[] {
  const unknown = adjustments.find(({ id }) => !hasMember(members, id));
  if (unknown !== undefined) throw memberNotFound(config, unknown.id);
  return members.map((member) =>
    adjustments.filter(({ id }) => id === member.id).reduce(withAdjustment, member),
  );
}

function withAdjustment(member: Member, adjustment: Adjustment): Member {
  const { zone: previousZone, weight: previousWeight = 1, ...others } = member;
  const { zone = previousZone, weight = previousWeight } = adjustment;
  const rezoned = { ...others, zone: zone ?? undefined };
  // 1 is the default weight, which is not stored.
  return weight === 1 ? rezoned : { ...rezoned, weight };
}

/**
 * The current members that this plan or an earlier one declares dead. A joining member that has died is simply dropped
 * from the target, and a dead one that the plan adds again counts as alive.
 */
function deadMembers(layout: Layout, change: PlanChange, to: readonly Member[]): readonly NodeId[] {
  const declared = new Set([...(layout.transfer?.dead ?? []), ...change.dead]);
  return [...declared].filter((id) => layout.isFullMember(id) && !hasMember(to, id)).toSorted();
}

/** A leaving member keeps its address until it has left. A dead member's address can be reused immediately. */
function checkNewAddresses(
  { fullMembers, members }: Layout,
  joining: readonly Member[],
  { to, dead }: Pick<Target, "to" | "dead">,
): void {
  const listening = [...to, ...fullMembers.filter(({ id }) => !dead.includes(id))];
  for (const member of joining) {
    if (!hasMember(members, member.id)) checkAddressFree(member, listening);
  }
}

function checkMembers(current: readonly Member[], to: readonly Member[]): void {
  if (to.length > MEMBERS_MAX) {
    throw refusedMembers(`there would be ${to.length} members, and the limit is ${MEMBERS_MAX}`);
  }
  // A member that stays knows every configuration, and drives the others from one stage to the next.
  if (!current.some(({ id }) => hasMember(to, id))) {
    throw refusedMembers(
      "at least one of the current members has to stay; it can leave afterwards",
    );
  }
}

/** Whether a rebalance with exactly this target is in progress. */
function isInProgress(config: ClusterConfig, { to, dead, buckets }: Target): boolean {
  const { transfer } = config.layout;
  return (
    transfer !== undefined &&
    isSameList(to, transfer.to) &&
    dead.join() === (transfer.dead ?? []).join() &&
    [...buckets].every(([name, bucket]) => config.buckets.get(name) === bucket)
  );
}

/**
 * Refuses a plan that would lose writes: those that only the newly `dead` members have, or those that exist only on the
 * next replicas of the rebalance in progress.
 *
 * @throws KvError `data-at-stake`
 */
function checkDataAtRisk(config: ClusterConfig, dead: readonly NodeId[]): void {
  const risks = dataAtRisk(config, dead);
  if (risks.length > 0) throw new KvError("data-at-stake", riskText(risks, dead));
  if (!movesWithoutSource(config)) return;
  const detail =
    "some partitions have no previous replica left, so writes since they started to move would be lost: wait until the current rebalance has finished";
  throw new KvError("data-at-stake", detail);
}

/** @param dead the members that would be dead after the change; any other that is dead now would be readmitted */
function checkDeadStayDead(config: ClusterConfig, dead: readonly NodeId[]): void {
  const readmitted = config.layout.transfer?.dead?.filter((id) => !dead.includes(id)) ?? [];
  if (readmitted.length === 0 || !servesWithoutQuorum(config)) return;
  const why = "some partitions have moved without a quorum of their previous replicas";
  throw refusedMembers(`${readmitted.join(", ")} cannot come back: ${why}`);
}

/**
 * The buckets, each with its sizes after the rebalance in `next` if its N changes.
 * @throws KvError `members-refused` if a bucket has more replicas than there will be members
 */
function resized(
  config: ClusterConfig,
  wanted: PlanChange["sizes"],
  members: number,
): ReadonlyMap<BucketName, Bucket> {
  for (const name of wanted.keys()) {
    if (config.buckets.has(name)) continue;
    throw new KvError("bucket-not-found", `bucket '${name}' was never created, or was removed`);
  }
  return mapBuckets(config.buckets, (stored, name) => {
    // An operator who gives a bucket all members has had no choice of a higher N.
    const given = wanted.get(name)?.n;
    const bucket =
      given === undefined
        ? stored
        : withOriginOfN(stored, { n: given, isNDefault: given === members });
    const { next: pending, ...current } = bucket;
    // This plan's request takes precedence over that of the rebalance in progress (`pending`), and then the default.
    const sizes = wanted.get(name) ?? pending ?? grownSizes(config, name, bucket, members);
    const next =
      sizes === undefined || sizes.n === current.n ? undefined : sizesAfter(name, current, sizes);
    const n = next?.n ?? current.n;
    if (wanted.has(name) && n > current.n) checkSiblingsReplicas({ ...current, n });
    if (n > members) {
      const advice = "add members, or lower its n in the same plan";
      throw refusedMembers(
        `the bucket '${name}' keeps ${n} replicas, and there would be ${members === 1 ? "one member" : `${members} members`}: ${advice}`,
      );
    }
    // An unchanged bucket must stay the same object, because `isInProgress` detects a retry by identity.
    if (next === undefined) return pending === undefined ? bucket : current;
    const isSame = pending?.n === next.n && pending.r === next.r && pending.w === next.w;
    return isSame ? bucket : { ...current, next };
  });
}

/** The bucket with these sizes and no pending change of them. */
function withFinalSizes(bucket: Bucket, sizes: ReplicaSizes | undefined): Bucket {
  if (bucket.next === undefined) return bucket;
  const { isNDefault, ...sized } = { ...bucket, ...sizes, next: undefined };
  return sized.n < N_DEFAULT && isNDefault !== undefined ? { ...sized, isNDefault } : sized;
}

/** Maps the buckets, so that equal ones still share one object. Callers skip duplicates with a `Set` of them. */
function mapBuckets(
  buckets: ClusterConfig["buckets"],
  change: (bucket: Bucket, name: BucketName) => Bucket,
): ReadonlyMap<BucketName, Bucket> {
  const changed = new Map<string, Bucket>();
  return new Map(
    [...buckets].map(([name, bucket]) => {
      const after = change(bucket, name);
      if (after === bucket) return [name, bucket];
      const text = JSON.stringify(after);
      const shared = changed.get(text) ?? after;
      changed.set(text, shared);
      return [name, shared];
    }),
  );
}

function isSameList(a: readonly Member[], b: readonly Member[]): boolean {
  return (
    a.length === b.length && a.every((member) => b.some((other) => isSameMember(member, other)))
  );
}
