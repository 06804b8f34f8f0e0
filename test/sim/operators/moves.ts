import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import { parseZone, type NodeId } from "../../../src/core/ids.ts";
import type { ConfigChange } from "../../../src/core/layout/config-change.ts";
import type { Member } from "../../../src/core/layout/member.ts";
import { NO_PLAN, type Adjustment, type PlanChange } from "../../../src/core/layout/plan.ts";
import { additionOf } from "../../../src/simulation/founders.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { SupervisedMachine } from "../world/supervised-machine.ts";
import type { World } from "../world/world.ts";

/** Share of the changes that cancel a transfer in progress. */
const CANCEL_SHARE = 0.2;
/**
 * Share of the plans that are added to a transfer in progress, which restarts it. If all were, no
 * transfer would finish.
 */
const ADDED_SHARE = 0.3;
/** The probability of each part of a plan. An empty plan is not submitted. */
const PART_SHARE = 0.4;
/**
 * The probability that each eligible member leaves: with more than N members, one may fail
 * permanently.
 */
const LEAVE_SHARE = 0.2;
const ZONES = [null, ...["east", "west"].map(parseZone)] as const;
const WEIGHT_MAX = 3;
/** With fewer replicas, one lost disk could lose acknowledged writes. */
const REPLICAS_MIN = 2;

/**
 * The operator's next request: add or remove one node or, if changes are decided by majority, a
 * full plan.
 */
export function generateMembershipChange(world: World, rng: SeededRng): ConfigChange | undefined {
  const { layout, voters } = world.now.clusterConfig;
  const isBack = layout.transfer !== undefined && rng.fraction() < CANCEL_SHARE;
  if (voters === undefined) return isBack ? planCancelled(world) : generateStep(world, rng);
  if (isBack) return { kind: "take-back" };
  const isFree = layout.transfer === undefined || rng.fraction() < ADDED_SHARE;
  return isFree ? generatePlan(world, rng) : undefined;
}

/** @param dead members that are gone for good. All other machines join in their place. */
export function withoutDead({ machines, now }: World, dead: readonly NodeId[]): PlanChange {
  return { ...NO_PLAN, dead, join: joinCandidates(now.members, machines).flatMap(memberOf) };
}

function generateStep(world: World, rng: SeededRng): ConfigChange | undefined {
  const { machines, now, scenario } = world;
  const joining = any(rng, joinCandidates(now.members, machines));
  const leaving = now.members.length > scenario.n ? any(rng, now.members) : undefined;
  const changes = [
    joining && additionOf(joining),
    leaving && ({ kind: "remove-member", id: leaving.id } as const),
  ].filter((change) => change !== undefined);
  return any(rng, changes);
}

function planCancelled({ now }: World): ConfigChange | undefined {
  const { layout } = now.clusterConfig;
  const to = layout.transfer?.to ?? [];
  const joining = to.find(({ id }) => !layout.isFullMember(id));
  if (joining !== undefined) return { kind: "remove-member", id: joining.id };
  const member = layout.members.find(({ id }) => !to.some((stays) => stays.id === id));
  return member && { kind: "add-member", member };
}

/** A plan that combines joins, removals, changes of location or weight, and possibly a new N. */
function generatePlan(world: World, rng: SeededRng): PlanChange | undefined {
  const { machines, now, scenario } = world;
  const wants = (): boolean => rng.fraction() < PART_SHARE;
  const leaves = (): boolean => rng.fraction() < LEAVE_SHARE;
  const join = joinCandidates(now.members, machines).filter(wants).flatMap(memberOf);
  const n = now.clusterConfig.buckets.get(DEFAULT_BUCKET)?.n ?? scenario.n;
  const most = now.members.length + join.length;
  const wanted = (scenario.changesN === true && wants() ? generateN(rng, n, most) : undefined) ?? n;
  const others = [...now.clusterConfig.buckets].filter(([name]) => name !== DEFAULT_BUCKET);
  const least = Math.max(wanted, ...others.map(([, bucket]) => bucket.n));
  const leave = now.members
    .filter(leaves)
    .slice(0, Math.max(0, most - least))
    .map(({ id }) => id);
  const staying = now.members.filter(({ id }) => !leave.includes(id));
  const adjust = staying.filter(wants).map(({ id }) => generateAdjustment(rng, id));
  const sizes = new Map(wanted === n ? [] : [[DEFAULT_BUCKET, { n: wanted }]]);
  const isNothing = [join, leave, adjust].every((it) => it.length === 0) && sizes.size === 0;
  return isNothing ? undefined : { ...NO_PLAN, join, leave, adjust, sizes };
}

/** undefined if this many members allow no other N. */
function generateN(rng: SeededRng, present: number, most: number): number | undefined {
  const all = Array.from({ length: most }, (_, i) => i + 1);
  return any(
    rng,
    all.filter((n) => n >= REPLICAS_MIN && n !== present),
  );
}

function memberOf(machine: SupervisedMachine): readonly Member[] {
  const addition = additionOf(machine);
  return addition.kind === "add-member" ? [addition.member] : [];
}

function generateAdjustment(rng: SeededRng, id: NodeId): Adjustment {
  return rng.fraction() < 0.5
    ? { id, zone: any(rng, ZONES) ?? null }
    : { id, weight: 1 + rng.below(WEIGHT_MAX) };
}

/** Machines whose nodes could join. */
export function joinCandidates(
  members: readonly SupervisedMachine[],
  machines: readonly SupervisedMachine[],
): readonly SupervisedMachine[] {
  return machines.filter((it) => !members.includes(it) && !it.isBroken && !it.isCoordinator);
}

export function any<T>(rng: SeededRng, choices: readonly T[]): T | undefined {
  return choices[rng.below(Math.max(1, choices.length))];
}
