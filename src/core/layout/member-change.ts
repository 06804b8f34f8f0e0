import { addressText } from "../address.ts";
import { KvError } from "../errors.ts";
import type { NodeId } from "../ids.ts";
import type { ClusterConfig } from "./cluster-config.ts";
import { notFinal } from "./finalisation.ts";
import { Layout, type Transfer } from "./layout.ts";
import { hasMember, isSameMember, type Member } from "./member.ts";

// Membership changes in a cluster that does not yet decide its configuration by majority (it has no `voters`): it
// is new, or has old data and is not finalised. One member joins or leaves at a time. With voters, `plan.ts`
// handles these changes. It shares the types, `MEMBERS_MAX`, `withLayout` and the errors of this file.
//
// A change starts a rebalance, the layout's `transfer`, from the current members (`fullMembers`) to `transfer.to`. It
// advances from the stage `planned` to `moving`, and then ends. `withLayout` without a transfer ends or cancels it.
// Meanwhile `layout.members` has both sets. Each change of the layout starts a new epoch.

/** Members are limited because each keeps a connection to every other one, with several heartbeats a second. */
export const MEMBERS_MAX = 64;

/** A membership change: requested by an operator, or the automatic next step of a rebalance. */
export type MemberChange =
  | { readonly kind: "add-member"; readonly member: Member }
  | { readonly kind: "remove-member"; readonly id: NodeId }
  | AdvanceChange;

/** The rebalance in this epoch has completed its current stage. */
export interface AdvanceChange {
  readonly kind: "advance";
  readonly epoch: number;
  /**
   * The data directory ids of the leaving members, as far as their peers know them. Only `plan.ts` uses them, to keep
   * those directories from rejoining.
   */
  readonly gone?: readonly string[] | undefined;
}

/**
 * The configuration after the change, with the next version and epoch; the same object if nothing changes. Reversing
 * the change in progress cancels the rebalance, which is safe because keys stay on their previous replicas until it
 * ends.
 *
 * @throws KvError `members-refused`, `member-not-found`, `upgrade-incomplete`
 */
export function changedMembers(config: ClusterConfig, change: MemberChange): ClusterConfig {
  switch (change.kind) {
    case "add-member":
      return withMember(config, change.member);
    case "remove-member":
      return withoutMember(config, change.id);
    case "advance":
      return advanced(config, change.epoch);
  }
}

function withMember(config: ClusterConfig, member: Member): ClusterConfig {
  if ((member.weight ?? 1) !== 1) {
    // The stored format has no weights until then.
    // The message reads "weights are available once the upgrade to <the release of that feature> … is final".
    throw notFinal("weights are available", "majority-decides");
  }
  const { fullMembers, transfer } = config.layout;
  const existing = (transfer?.to ?? fullMembers).find(({ id }) => id === member.id);
  if (existing !== undefined) {
    if (isSameMember(existing, member)) return config;
    const { address, id, zone } = existing;
    const where = zone === undefined ? "" : ` in zone ${zone}`;
    throw refusedMembers(`${id} is a member already, at ${addressText(address)}${where}`);
  }
  if (transfer !== undefined) {
    const leaving = fullMembers.find(({ id }) => id === member.id);
    // Adding the member that is leaving cancels its removal.
    if (leaving !== undefined && isSameMember(leaving, member))
      return withLayout(config, fullMembers);
    throw inProgress(config);
  }
  if (fullMembers.length >= MEMBERS_MAX)
    throw refusedMembers(`there are ${MEMBERS_MAX} members already, which is the limit`);
  checkAddressFree(member, fullMembers);
  const to = [...fullMembers, member];
  return withLayout(config, fullMembers, { stage: "planned", to });
}

function withoutMember(config: ClusterConfig, id: NodeId): ClusterConfig {
  const { members, fullMembers, transfer } = config.layout;
  if (!hasMember(members, id)) throw memberNotFound(config, id);
  if (transfer !== undefined) {
    const isAlreadyLeaving = !hasMember(transfer.to, id);
    if (isAlreadyLeaving) return config;
    // Removing the member that is joining cancels its join.
    if (!config.layout.isFullMember(id)) return withLayout(config, fullMembers);
    throw inProgress(config);
  }
  const to = fullMembers.filter((member) => member.id !== id);
  for (const [name, { n }] of config.buckets) {
    if (n > to.length)
      throw refusedMembers(`the bucket '${name}' keeps ${n} replicas and needs as many members`);
  }
  return withLayout(config, fullMembers, { stage: "planned", to });
}

function advanced(config: ClusterConfig, epoch: number): ClusterConfig {
  const { fullMembers, transfer } = config.layout;
  if (transfer === undefined || config.layout.epoch.number !== epoch) return config;
  return transfer.stage === "planned"
    ? withLayout(config, fullMembers, { ...transfer, stage: "moving" })
    : withLayout(config, transfer.to);
}

/**
 * The configuration with a new layout in the next epoch. `kept` overrides the computed placement of the partitions that
 * the last rebalance left in place, because they would have moved to a member that was down.
 */
export function withLayout(
  config: ClusterConfig,
  members: readonly Member[],
  transfer?: Transfer,
  kept = config.layout.kept,
): ClusterConfig {
  const number = config.layout.epoch.number + 1;
  const layout = new Layout({ number, members, kept, transfer });
  return { ...config, version: config.version + 1, layout };
}

/** @throws KvError `members-refused` if another of these members has the same peer address */
export function checkAddressFree({ address, id }: Member, members: readonly Member[]): void {
  const text = addressText(address);
  const owner = members.find((other) => other.id !== id && addressText(other.address) === text);
  if (owner === undefined) return;
  throw refusedMembers(
    `${text} is already the peer address of ${owner.id}: give the address at which ${id} listens for peers (its --peer-listen)`,
  );
}

export function memberNotFound({ layout }: ClusterConfig, id: NodeId): KvError {
  const members = layout.members.map((member) => member.id).join(", ");
  return new KvError("member-not-found", `node '${id}' is not one of the members (${members})`);
}

export function refusedMembers(why: string): KvError {
  return new KvError("members-refused", why);
}

function inProgress({ layout }: ClusterConfig): KvError {
  const to = layout.transfer?.to.map(({ id }) => id) ?? [];
  return refusedMembers(`a change to the members ${to.join(", ")} is in progress`);
}
