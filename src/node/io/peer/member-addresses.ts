import { addressText, parseAddress, type Address } from "../../../core/address.ts";
import { KvError } from "../../../core/errors.ts";
import { isNodeId, type NodeId } from "../../../core/ids.ts";

/**
 * An optional handshake header that gossips the advertised addresses of other members. Two members that have both moved
 * can then find each other through a third. Like the dialler's own address, it is not covered by the handshake's proof
 * of the cluster secret (`proofOf`).
 */
const HEADER = "kv-peer-addresses";

/** Limit on the header; one entry takes at most 300 characters. Entries that do not fit are omitted. */
const LENGTH_MAX = 4 * 1024;

export function addressHeaders(
  addresses: ReadonlyMap<NodeId, Address>,
): Readonly<Record<string, string>> {
  let text = "";
  for (const [id, address] of addresses) {
    const entry = `${text === "" ? "" : ","}${id}=${addressText(address)}`;
    if (text.length + entry.length <= LENGTH_MAX) text += entry;
  }
  return text === "" ? {} : { [HEADER]: text };
}

/** Parses the gossiped addresses, ignoring malformed entries. */
export function addressesIn(
  headers: Readonly<Record<string, string | string[] | undefined>>,
): ReadonlyMap<NodeId, Address> {
  const header = headers[HEADER];
  if (typeof header !== "string" || header.length > LENGTH_MAX) return new Map();
  return new Map(
    header.split(",").flatMap((entry) => {
      const [id = "", text] = entry.split("=");
      const address = addressIn(text);
      return isNodeId(id) && address !== undefined ? [[id, address] as const] : [];
    }),
  );
}

/** @returns undefined if the text is not an address. */
export function addressIn(header: string | string[] | undefined): Address | undefined {
  if (typeof header !== "string") return undefined;
  try {
    return parseAddress(header);
  } catch (error) {
    if (error instanceof KvError) return undefined;
    throw error;
  }
}
