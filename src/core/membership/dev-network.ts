/** One direction between two nodes. */
export interface Link {
  readonly from: string;
  readonly to: string;
}

/** The faults between the nodes of `kv dev`. Its JSON form is stable. */
export interface DevNetwork {
  /** The links that carry nothing. Clients still reach every node. */
  readonly cuts: readonly Link[];
  /** false while hints and anti-entropy are paused, so that only reads repair replicas. */
  readonly repair: boolean;
}

export const HEALED: DevNetwork = { cuts: [], repair: true };

export type NetworkChange =
  /** Replaces all cuts: two nodes stay linked if they share a group. The nodes in no group form one more. */
  | { readonly action: "partition"; readonly groups: readonly (readonly string[])[] }
  /** These two add to the cuts. */
  | { readonly action: "isolate"; readonly node: string }
  | { readonly action: "cut"; readonly links: readonly Link[] }
  | { readonly action: "heal"; readonly repair: boolean };

/** The name in `kv dev` of the node that a process belongs to. Workers and coordinator-only nodes add a suffix. */
export function devNameOf(id: string): string {
  return id.replace(/-.*/, "");
}

export function isCut({ cuts }: Pick<DevNetwork, "cuts">, { from, to }: Link): boolean {
  return cuts.some((cut) => cut.from === from && cut.to === to);
}

/** Whether a connection between the two is impossible, because it needs both directions. */
export function areApart(network: Pick<DevNetwork, "cuts">, one: string, other: string): boolean {
  return isCut(network, { from: one, to: other }) || isCut(network, { from: other, to: one });
}

/** The network after the change. `ids` are all nodes. */
export function changedNetwork(
  network: DevNetwork,
  change: NetworkChange,
  ids: readonly string[],
): DevNetwork {
  if (change.action === "heal") return { cuts: [], repair: change.repair };
  const links = ids.flatMap((from) => ids.filter((to) => to !== from).map((to) => ({ from, to })));
  const cuts = links.filter((link) => {
    const { from, to } = link;
    if (change.action === "cut") return isCut(network, link) || isCut({ cuts: change.links }, link);
    if (change.action === "isolate")
      return isCut(network, link) || from === change.node || to === change.node;
    const named = change.groups.filter((group) => group.includes(from) || group.includes(to));
    return named.length > 0 && !named.some((group) => group.includes(from) && group.includes(to));
  });
  return { ...network, cuts };
}

/** Describes the network of `kv dev` in one line, such as "partitioned: n1 | n2 n3". `ids` are all nodes. */
export function devNetworkText(network: DevNetwork, ids: readonly string[]): string {
  return `${cutsText(network, ids)}${network.repair ? "" : "; hints and anti-entropy are paused"}`;
}

function cutsText(network: DevNetwork, ids: readonly string[]): string {
  if (network.cuts.length === 0) return "no link is cut";
  const reached = ids.map((from) => ids.filter((to) => !isCut(network, { from, to })).join(" "));
  const groups = [...new Set(reached)];
  // Each node reaches itself, so the groups are disjoint exactly if they name each node once.
  if (groups.join(" ").split(" ").length === ids.length)
    return `partitioned: ${groups.join(" | ")}`;
  const links = network.cuts.flatMap(({ from, to }) => {
    if (!isCut(network, { from: to, to: from })) return `${from} → ${to}`;
    return ids.indexOf(from) < ids.indexOf(to) ? `${from} ↔ ${to}` : [];
  });
  return `cut: ${links.join(", ")}`;
}
