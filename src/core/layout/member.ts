import { addressText, parseAddress, type Address } from "../address.ts";
import { KvError } from "../errors.ts";
import { parseNodeId, parseZone, type NodeId, type Zone } from "../ids.ts";

const WEIGHT_MAX = 100;

/** A node that stores data, as the cluster configuration lists it. */
export interface Member {
  readonly id: NodeId;
  readonly zone: Zone | undefined;
  /** Its share of the keys, compared with the others'; undefined: 1. */
  readonly weight?: number | undefined;
  /** The address of the member's peer port. */
  readonly address: Address;
}

export function hasMember(members: readonly Member[], id: NodeId): boolean {
  return members.some((member) => member.id === id);
}

export function isSameMember(a: Member, b: Member): boolean {
  const hasSameWeight = (a.weight ?? 1) === (b.weight ?? 1);
  return (
    a.id === b.id &&
    a.zone === b.zone &&
    hasSameWeight &&
    addressText(a.address) === addressText(b.address)
  );
}

/** Omits a weight of 1, so that the JSON is identical to that of release 0.2.0. */
export function memberJson({ id, zone, address, weight = 1 }: Member): unknown {
  return {
    id,
    zone: zone ?? null,
    address: addressText(address),
    ...(weight !== 1 && { weight }),
  };
}

/**
 * @returns undefined if the JSON is not a member
 * @throws KvError if a field is invalid
 */
export function parseMember(json: unknown): Member | undefined {
  if (typeof json !== "object" || json === null) return undefined;
  const { id, zone, address, weight } = json as Readonly<Record<string, unknown>>;
  if (typeof id !== "string" || typeof address !== "string") return undefined;
  if (zone !== undefined && zone !== null && typeof zone !== "string") return undefined;
  return {
    id: parseNodeId(id),
    zone: typeof zone === "string" ? parseZone(zone) : undefined,
    address: parseAddress(address),
    ...(weight !== undefined && { weight: parseWeight(weight) }),
  };
}

/** @throws KvError */
export function parseWeight(value: unknown): number {
  if (typeof value === "number" && Number.isInteger(value) && value >= 1 && value <= WEIGHT_MAX)
    return value;
  throw new KvError(
    "option-invalid",
    `${JSON.stringify(value).slice(0, 80)} is not a weight: use an integer from 1 to ${WEIGHT_MAX}`,
  );
}
