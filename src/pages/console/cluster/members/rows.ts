import type { ClusterStatus } from "../../../../client/calls/cluster-status.ts";
import { upgradeOf } from "../../../../health/upgrade.ts";
import type { Nodes } from "../../node/nodes-response.ts";
import type { Holder, Ring } from "../ring/model/holders.ts";
import { memberStateOf } from "./member-state.ts";
import type { MemberState } from "./member-state.ts";
import { byName } from "../words.ts";

export interface MemberRow {
  readonly id: string;
  readonly zone: string | undefined;
  readonly weight: number;
  readonly release: string | undefined;
  readonly state: MemberState;
  /** undefined if the member's partition ownership is unknown. */
  readonly holder: Holder | undefined;
}

/** Builds one row per member, sorted by name. */
export function rowsOf(
  newest: ClusterStatus,
  answer: Pick<Nodes, "dev" | "nodes">,
  ring: Ring | undefined,
): readonly MemberRow[] {
  const statuses = answer.nodes.flatMap(({ status }) => status ?? []);
  const releases = new Map(upgradeOf(statuses).members.map(({ id, release }) => [id, release]));
  const holders = new Map(ring?.holders.map((holder) => [holder.id, holder]));
  const known = new Map(newest.members.map((member) => [member.id, member]));
  // A draft plan can include members that no node knows yet.
  const ids = [...new Set([...known.keys(), ...holders.keys()])].toSorted(byName);
  return ids.map((id) => {
    const [holder, member] = [holders.get(id), known.get(id)];
    return {
      id,
      zone: holder === undefined ? (member?.zone ?? undefined) : holder.zone,
      weight: holder?.weight ?? member?.weight ?? 1,
      release: releases.get(id) ?? undefined,
      state: withFate(member === undefined ? undefined : memberStateOf(id, answer), holder),
      holder,
    };
  });
}

/**
 * Shows a healthy member as joining or leaving during a rebalance.
 *
 * @param state undefined if the node is not a member yet
 */
function withFate(state: MemberState | undefined, holder: Holder | undefined): MemberState {
  if (state === undefined) return { tone: "quiet", word: "Planned" };
  if (state.tone !== "good" || holder === undefined || holder.fate === "stays") return state;
  return { tone: "quiet", word: holder.fate === "joins" ? "Joining" : "Leaving" };
}
