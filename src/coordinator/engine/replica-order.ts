import type { NodeId } from "../../core/ids.ts";
import type { Purpose, Replicas } from "../../ports/replicas.ts";

/**
 * The preference list, with those replicas first that respond promptly and can act as the key's sequencer, which orders
 * its writes. Coordinators thus tend to pick the same Paxos proposer for a key; several would preempt each other.
 */
export function proposingOrder(replicas: Replicas, list: readonly NodeId[]): readonly NodeId[] {
  const isUp = (node: NodeId): boolean => replicas.isPrompt(node) && replicas.canSequence(node);
  return list.every(isUp) ? list : [...list.filter(isUp), ...list.filter((node) => !isUp(node))];
}

/** Far below any difference between two costs. */
const TIE_BREAK = 1e-9;

/**
 * Orders many replica sets for reads at one moment. Each node's cost is computed once, and ties are broken alike for all
 * sets, so that keys with the same replicas share their messages.
 */
export class SharedOrder {
  readonly #replicas: Pick<Replicas, "cost">;
  readonly #costs = new Map<NodeId, number>();
  #last: readonly NodeId[] = [];

  constructor(replicas: Pick<Replicas, "cost">) {
    this.#replicas = replicas;
  }

  of(list: readonly NodeId[]): readonly NodeId[] {
    // With as many nodes as replicas, all sets are equal.
    let isSame = list.length === this.#last.length;
    for (const node of list) isSame &&= this.#last.includes(node);
    if (!isSame) this.#last = queryOrder(this, list);
    return this.#last;
  }

  cost(node: NodeId): number {
    const costs = this.#costs;
    let cost = costs.get(node);
    if (cost === undefined)
      costs.set(node, (cost = this.#replicas.cost(node, "read") + costs.size * TIE_BREAK));
    return cost;
  }
}

/**
 * Orders the replicas by cost, a rank that is usually lowest for the local one; the preference list decides ties. This
 * is a stable insertion sort, written out because it runs for every operation and allocates less than `toSorted`.
 */
export function queryOrder(
  replicas: Pick<Replicas, "cost">,
  list: readonly NodeId[],
  purpose: Purpose = "read",
): readonly NodeId[] {
  const order = list.slice();
  const costs = list.map((node) => replicas.cost(node, purpose));
  for (let next = 1; next < list.length; next++) {
    const node = list[next];
    const cost = costs[next] ?? 0;
    if (node === undefined) break;
    let at = next;
    for (; at > 0 && (costs[at - 1] ?? 0) > cost; at -= 1) {
      order[at] = order[at - 1] ?? node;
      costs[at] = costs[at - 1] ?? cost;
    }
    order[at] = node;
    costs[at] = cost;
  }
  return order;
}
