import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";

/** The probability that a restart switches the node to the other release. */
const CHANGE_SHARE = 0.8;

export interface ReleasesOptions {
  /** What `node` runs as `kv`. */
  readonly former: string;
  readonly present: string;
  /** The initial members, excluding nodes that join later. */
  readonly members: readonly string[];
}

interface Starts {
  readonly rng: SeededRng;
  isFormer: boolean;
  count: number;
}

/**
 * Chooses the release for each start of a node. Members start on the previous release, like a
 * cluster about to be upgraded. After that the choice is random, so nodes are upgraded and rolled
 * back in any order.
 */
export class ReleaseChooser {
  /** Restarts that changed the release. */
  readonly changes = { upgrades: 0, downgrades: 0 };
  readonly #options: ReleasesOptions;
  readonly #rng: SeededRng;
  readonly #nodes = new Map<string, Starts>();

  constructor(options: ReleasesOptions, rng: SeededRng) {
    this.#options = options;
    this.#rng = rng;
  }

  /** The script to run as `kv` for this node's next start. */
  next(id: string): string {
    const node = this.#nodes.get(id) ?? this.#first(id);
    if (node.count > 0 && node.rng.fraction() < CHANGE_SHARE) {
      node.isFormer = !node.isFormer;
      this.changes[node.isFormer ? "downgrades" : "upgrades"] += 1;
    }
    node.count += 1;
    const { former, present } = this.#options;
    return node.isFormer ? former : present;
  }

  /**
   * Each node has its own random stream, because the order in which nodes start is not
   * deterministic.
   */
  #first(id: string): Starts {
    const rng = this.#rng.fork(id);
    const isFormer = this.#options.members.includes(id) || rng.fraction() < 0.5;
    const node = { rng, isFormer, count: 0 };
    this.#nodes.set(id, node);
    return node;
  }
}
