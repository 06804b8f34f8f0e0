import type { Link } from "../../../src/test-bench/links/links.ts";
import type { Network } from "../nemesis/network.ts";

export const NODES = ["n1", "n2", "n3"] as const;

/** Three namespaces of a network, in which one cluster runs at a time. */
export class Site {
  readonly #network: Network;
  readonly #index: number;

  constructor(network: Network, index: number) {
    this.#network = network;
    this.#index = index;
  }

  /** The ids that the network must have for this site. */
  static ids(index: number): readonly string[] {
    return NODES.map((node) => idOf(node, index));
  }

  host(node: string): string {
    return this.#network.host(idOf(node, this.#index));
  }

  /** The command prefix that runs a program in the node's namespace. */
  wrap(node: string): readonly string[] {
    return this.#network.wrap(idOf(node, this.#index));
  }

  /** The contents of the file for `kv test run --nemesis`. */
  nemesis(): { nodes: readonly string[]; partition: string; heal: string } {
    const cases = NODES.map(
      (node) => `${node}) ${this.#network.commandsFor(this.#linksOf(node)).cut};;`,
    );
    const links = NODES.flatMap((node) => this.#linksFrom(node));
    return {
      nodes: NODES,
      partition: `case "$NODE" in ${cases.join(" ")} esac`,
      heal: this.#network.commandsFor(links).restore,
    };
  }

  #linksFrom(node: string): readonly Link[] {
    const from = idOf(node, this.#index);
    return Site.ids(this.#index).flatMap((to) => (to === from ? [] : [{ from, to }]));
  }

  #linksOf(node: string): readonly Link[] {
    return this.#linksFrom(node).flatMap((link) => [link, { from: link.to, to: link.from }]);
  }
}

function idOf(node: string, site: number): string {
  return `${node}s${site}`;
}
