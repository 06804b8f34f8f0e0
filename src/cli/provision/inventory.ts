// What `kv init` remembers about a cluster. Every other file, except for keys and secrets, is derived from it.
import { addressText, type Address } from "../../core/address.ts";
import { isLoopback } from "../../core/config/parse-config.ts";
import { parsePeers } from "../../core/config/config.ts";
import { messageOf } from "../../core/errors.ts";
import { parseClusterId, parseNodeId } from "../../core/ids.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { FILES, type ClusterDirectory } from "./cluster-directory.ts";
import type { Loss } from "./rotation-plan.ts";

export interface Inventory {
  readonly version: 1;
  readonly name: string;
  readonly profile: string;
  /** The nodes that have a bundle, including coordinator-only nodes and those that have yet to join. */
  readonly nodes: readonly InventoryNode[];
  /** The members, as the cluster last reported them. */
  readonly members: readonly Peer[];
  /** nginx's port, and the hosts in its certificate. */
  readonly proxy: { readonly hosts: readonly string[]; readonly port: number };
  /** Set by `kv init --recover`, until `kv rotate` is done. */
  readonly loss?: Loss | undefined;
}

export const PROXY_DEFAULT: Inventory["proxy"] = { hosts: [], port: 8443 };

export interface InventoryNode extends Address {
  readonly id: string;
  readonly zone: string | undefined;
  /** Undefined for a coordinator-only node. */
  readonly peerPort: number | undefined;
  /** The IP address to listen on, if it was chosen. */
  readonly bind: string | undefined;
  /** Further hosts in its certificate. */
  readonly names: readonly string[];
}

export interface Peer {
  readonly id: string;
  readonly zone: string | undefined;
  readonly peerAddress: string;
}

export async function readInventory(directory: ClusterDirectory): Promise<Inventory> {
  const text = await directory.read(FILES.inventory, "Give the directory that `kv init` created.");
  try {
    const inventory = JSON.parse(text) as Inventory;
    if (inventory.version !== 1) throw new Error("its version is not 1");
    parseClusterId(inventory.name);
    parsePeers(inventory.members.map(peerText).join());
    checkNodes(inventory.nodes);
    if (![inventory.proxy.hosts, ...inventory.nodes.map(({ names }) => names)].every(Array.isArray))
      throw new Error("a list of hosts is missing");
    return inventory;
  } catch (error) {
    const path = directory.pathOf(FILES.inventory);
    throw new CliError(EXIT.usage, `${path} is damaged: ${messageOf(error)}`);
  }
}

/** @throws CliError that names the nodes that cannot be in one cluster */
export function checkNodes(nodes: readonly InventoryNode[]): void {
  const owners = new Map<string, string>();
  const claim = (what: string, owner: string): void => {
    if (owners.has(what))
      throw new CliError(EXIT.usage, `${owners.get(what)} and ${owner} both have ${what}`);
    owners.set(what, owner);
  };
  for (const file of Object.values(FILES)) claim(`the name '${file}'`, "a file of kv init");
  for (const node of nodes) {
    claim(`the name '${parseNodeId(node.id)}'`, `the node at ${addressText(node)}`);
    claim(`the address ${addressText(node)}`, node.id);
    for (const { peerAddress } of asPeer(node))
      claim(`the address ${peerAddress}`, `the peer port of ${node.id}`);
  }
  const local = nodes.find((node) => node.peerPort !== undefined && isLoopback(node));
  const remote = nodes.find((node) => !isLoopback(node));
  if (local === undefined || remote === undefined) return;
  throw new CliError(
    EXIT.usage,
    `${remote.id} at ${remote.host} could not reach ${local.id} at the loopback address ${local.host}`,
  );
}

/** Empty for a coordinator-only node. */
export function asPeer({ id, zone, host, peerPort: port }: InventoryNode): readonly Peer[] {
  return port === undefined ? [] : [{ id, zone, peerAddress: addressText({ host, port }) }];
}

export function isMember({ members }: Pick<Inventory, "members">, id: string): boolean {
  return members.some((member) => member.id === id);
}

/** A node's `--peers`. It omits other nodes that have yet to join, because founding members must agree on the list. */
export function peersOf(inventory: Inventory, node: InventoryNode): string {
  const known = inventory.nodes.flatMap(asPeer);
  const members = inventory.members.map((one) => known.find(({ id }) => id === one.id) ?? one);
  return [...members, ...(isMember(inventory, node.id) ? [] : asPeer(node))].map(peerText).join();
}

export function peerText({ id, zone, peerAddress }: Peer): string {
  return `${id}${zone === undefined ? "" : `@${zone}`}=${peerAddress}`;
}

export function endpointOf(node: Address): string {
  return `https://${addressText(node)}`;
}

export function jsonText(value: object): string {
  return `${JSON.stringify(value, undefined, 2)}\n`;
}
