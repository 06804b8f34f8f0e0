import { utf8 } from "../../core/encoding/bytes.ts";
import { parseNodeId } from "../../core/ids.ts";
import { checkWord } from "../arguments.ts";
import { interpretObject } from "./config-call.ts";
import type { ConfigCall } from "./config-call.ts";

/** A member of the cluster as nodes describe it. */
export interface Member {
  readonly id: string;
  readonly zone: string | null;
  /** Its share of the keys, compared with the other members'. Older nodes omit it, and know no weights. */
  readonly weight?: number;
  readonly peerAddress: string;
  /** `member`, `joining` or `leaving`. */
  readonly state: string;
}

export interface MemberList {
  readonly documentVersion: number;
  readonly epoch: number;
  readonly members: readonly Member[];
  /** Null unless members join or leave. `planned`: the transfer has yet to begin; `moving`: partitions are copied. */
  readonly transfer: { readonly stage: string } | null;
}

/** Where a new member runs. */
export interface MemberPlace {
  /** `host:port` of its peer port. */
  readonly address: string;
  readonly zone?: string | null | undefined;
  /** Its share of the keys, compared with the other members': 1 to 100, 1 unless given. */
  readonly weight?: number | undefined;
}

/** Why a member is removed that cannot be asked any more. */
export interface Removal {
  /** It will never come back: nobody waits for it, and nothing is copied from it. */
  readonly dead?: boolean | undefined;
  /** Goes on even if acknowledged writes are lost that only dead members had (else `data-at-stake`). */
  readonly acceptDataLoss?: boolean | undefined;
}

export const LIST_MEMBERS: ConfigCall<MemberList> = {
  method: "GET",
  target: "/v1/members",
  headers: {},
  body: undefined,
  interpret,
};

export function addMemberCall(
  id: string,
  { address, weight, zone }: MemberPlace,
): ConfigCall<MemberList> {
  checkWord("a member's address", address);
  return {
    method: "PUT",
    target: memberTarget(id),
    headers: { "content-type": "application/json" },
    body: utf8(JSON.stringify({ address, zone, weight })),
    interpret,
  };
}

export function removeMemberCall(
  id: string,
  { acceptDataLoss = false, dead = false }: Removal = {},
): ConfigCall<MemberList> {
  const query = [
    ...(dead ? ["dead=true"] : []),
    ...(acceptDataLoss ? ["acceptDataLoss=true"] : []),
  ];
  return {
    method: "DELETE",
    target: `${memberTarget(id)}${query.length === 0 ? "" : `?${query.join("&")}`}`,
    headers: {},
    body: undefined,
    interpret,
  };
}

function memberTarget(id: string): string {
  checkWord("a member's id", id);
  return `/v1/members/${parseNodeId(id)}`;
}

function interpret(answer: Parameters<typeof interpretObject>[0]) {
  return interpretObject<MemberList>(answer, "members");
}
