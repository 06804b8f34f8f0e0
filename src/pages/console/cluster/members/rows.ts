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
  /** undefined: it is not known what it holds. */
  readonly holder: Holder | undefined;
}

/** All members, in the order of their names. */
export function rowsOf(
  newest: ClusterStatus,
  answer: Pick<Nodes, "dev" | "nodes">,
  ring: Ring | undefined,
): readonly MemberRow[] {
  const statuses = answer.nodes.flatMap(({ status }) => status ?? []);
  const releases = new Map(upgradeOf(statuses).members.map(({ id, release }) => [id, release]));
  const holders = new Map(ring?.holders.map((holder) => [holder.id, holder]));
  const known = new Map(newest.members.map((member) => [member.id, member]));
  // A plan that is only written names members whom no node knows yet.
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

/** Who comes or goes is well, and that it does so is the news. @param state undefined: it is no member yet */
function withFate(state: MemberState | undefined, holder: Holder | undefined): MemberState {
  if (state === undefined) return { tone: "quiet", word: "Planned" };
  if (state.tone !== "good" || holder === undefined || holder.fate === "stays") return state;
  return { tone: "quiet", word: holder.fate === "joins" ? "Joining" : "Leaving" };
}
