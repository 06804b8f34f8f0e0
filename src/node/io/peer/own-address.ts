import type { Address } from "../../../core/address.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { Member } from "../../../core/layout/layout.ts";
import { isLoopback } from "../../../core/config/parse-config.ts";

/**
 * The address to advertise to peers: this node's entry in its own member list.
 * @returns undefined if peers could not use it. In a multi-machine cluster a node may list itself as localhost, because
 * it never dials itself.
 */
export function ownAddressIn(
  members: readonly Pick<Member, "id" | "address">[],
  own: NodeId,
): Address | undefined {
  const address = members.find(({ id }) => id === own)?.address;
  if (address === undefined) return undefined;
  return isLocal(address) && !members.every((member) => isLocal(member.address))
    ? undefined
    : address;
}

/** Whether the address refers to the local machine wherever it is used. */
function isLocal(address: Address): boolean {
  return isLoopback(address) || address.host === "0.0.0.0" || address.host === "::";
}
