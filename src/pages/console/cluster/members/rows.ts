import type { ClusterStatus } from "../../../../client/calls/cluster-status.ts";
import { upgradeOf } from "../../../../health/upgrade.ts";
import type { Nodes } from "../../node/nodes-response.ts";
import type { Owner, Ring } from "../ring/model/owners.ts";
import { memberStateOf } from "./member-state.ts";
import type { MemberState } from "./member-state.ts";
import { byName } from "../format.ts";

export interface MemberRow {
  readonly id: string;
  readonly zone: string | undefined;
  readonly weight: number;
  readonly release: string | undefined;
  readonly state: MemberState;
  /** undefined if the member's partition ownership is unknown. */
  readonly owner: Owner | undefined;
}

/** Builds one row per member, sorted by name. */
export function rowsOf(
  newest: ClusterStatus,
  response: Pick<Nodes, "dev" | "nodes">,
  ring: Ring | undefined,
): readonly MemberRow[] {
  const statuses = response.nodes.flatMap(({ status }) => status ?? []);
  const releases = new Map(upgradeOf(statuses).members.map(({ id, release }) => [id, release]));
  const owners = new Map(ring?.owners.map((owner) => [owner.id, owner]));
  const known = new Map(newest.members.map((member) => [member.id, member]));
  // A draft plan can include members that no node knows yet.
  const ids = [...new Set([...known.keys(), ...owners.keys()])].toSorted(byName);
  return ids.map((id) => {
    const [owner, member] = [owners.get(id), known.get(id)];
    return {
      id,
      zone: owner === undefined ? (member?.zone ?? undefined) : owner.zone,
      weight: owner?.weight ?? member?.weight ?? 1,
      release: releases.get(id) ?? undefined,
      state: withRebalanceState(
        member === undefined ? undefined : memberStateOf(id, response),
        owner,
      ),
      owner,
    };
  });
}

/**
 * Shows a healthy member as joining or leaving during a rebalance.
 *
 * @param state undefined if the node is not a member yet
 */
function withRebalanceState(state: MemberState | undefined, owner: Owner | undefined): MemberState {
  if (state === undefined) return { tone: "quiet", word: "Planned" };
  if (state.tone !== "good" || owner === undefined || owner.transition === "stays") return state;
  return { tone: "quiet", word: owner.transition === "joins" ? "Joining" : "Leaving" };
}
