// What the arguments of `kv init` do to the inventory.
import { CliError, EXIT } from "../exit-code.ts";
import { asUsage } from "../proxy/flags.ts";
import { isMember, type Inventory, type InventoryNode } from "./inventory.ts";
import { parseNode } from "./node-arguments.ts";

export interface NodeFlags {
  readonly bind?: string;
  readonly names?: readonly string[];
  readonly coordinator?: boolean;
}

/** A node without an id gets the first of n1, n2… (or c1, c2…) that is free. */
export function newNodes(
  texts: readonly string[],
  { bind, names = [], coordinator = false }: NodeFlags,
  isTaken: (id: string) => boolean,
): readonly InventoryNode[] {
  const used = new Set(texts.map((text) => /^[^@=]*(?=.*=)/.exec(text)?.[0]));
  const freeId = (number: number): string => {
    const id = `${coordinator ? "c" : "n"}${number}`;
    return used.has(id) || isTaken(id) ? freeId(number + 1) : id;
  };
  return texts.map((text) => {
    const node = asUsage("NODE", (id: string) => parseNode(text, id))(freeId(1));
    used.add(node.id);
    return { ...node, peerPort: coordinator ? undefined : node.peerPort, bind, names };
  });
}

/** @param text `ID` keeps the node's address, and `ID=HOST…` changes it */
export function replacement(inventory: Inventory, text: string, flags: NodeFlags): InventoryNode {
  const id = text.replace(/[@=].*/, "");
  // A member that is down has no bundle if it joined through another directory.
  const member = inventory.members.find((one) => one.id === id);
  const standIn = member && text !== id ? newNodes([text], {}, () => false) : [];
  const others = standIn.map((node) => ({ ...node, zone: member?.zone }));
  const old = nodeOf({ ...inventory, nodes: [...inventory.nodes, ...others] }, id);
  const { bind = old.bind, names = old.names } = flags;
  const coordinator = old.peerPort === undefined;
  const [node = old] = newNodes(text === id ? [] : [text], { coordinator }, () => false);
  const { zone = old.zone } = node;
  if (zone === old.zone || !isMember(inventory, id)) return { ...node, zone, bind, names };
  throw new CliError(
    EXIT.usage,
    `a replacement keeps the zone of ${id}`,
    `Omit @${zone}, and afterwards run \`kv member set ${id} --zone ${zone}\`.`,
  );
}

/** @param texts ids of nodes, or hosts of nginx */
export function without(inventory: Inventory, texts: readonly string[]): Inventory {
  const isProxy = (text: string): boolean =>
    inventory.proxy.hosts.includes(text) && !inventory.nodes.some(({ id }) => id === text);
  const ids = texts.filter((text) => !isProxy(text));
  const hosts = inventory.proxy.hosts.filter((host) => !(texts.includes(host) && isProxy(host)));
  const forgotten = ids.map((id) => nodeOf(inventory, id));
  const member = ids.find((id) => isMember(inventory, id));
  if (member !== undefined) {
    const advice = `Remove it with \`kv member rm ${member}\`, then use --update.`;
    throw new CliError(EXIT.usage, `${member} is a member`, advice);
  }
  const nodes = inventory.nodes.filter((node) => !forgotten.includes(node));
  return { ...inventory, nodes, proxy: { ...inventory.proxy, hosts } };
}

function nodeOf({ name, nodes }: Inventory, id: string): InventoryNode {
  const node = nodes.find((one) => one.id === id);
  if (node !== undefined) return node;
  const ids = nodes.map((one) => one.id).join(", ");
  throw new CliError(EXIT.usage, `${name} has no node '${id}'; its nodes are ${ids}`);
}
