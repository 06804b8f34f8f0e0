import { MerkleTree } from "../../core/merkle/merkle-tree.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Rng } from "../../ports/rng.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { Pauses } from "../pauses.ts";
import { rangeOf } from "../resync/scan-server.ts";
import type { Store } from "../store/store.ts";
import { scanTrees } from "../store/trees/tree-scan.ts";
import type { Trees } from "../store/trees/tree-store.ts";
import type { AntiEntropyOptions } from "./anti-entropy.ts";

const EVERY_MS_MIN = 3_600_000;

interface TreeCheckModules {
  readonly clock: Clock;
  readonly rng: Rng;
  readonly store: Pick<Store, "storage" | "trees">;
  readonly telemetry: Telemetry;
}

/** The local part of the scrub: it slowly recomputes this node's Merkle trees from the records, to find wrong ones. */
export class TreeCheck {
  readonly #options: AntiEntropyOptions;
  readonly #modules: TreeCheckModules;
  readonly #pauses: Pauses;
  #running: Promise<void> | undefined;

  constructor(options: AntiEntropyOptions, modules: TreeCheckModules) {
    this.#options = options;
    this.#modules = modules;
    this.#pauses = new Pauses(modules.clock);
  }

  start(): void {
    if (this.#options.antiEntropyKeysPerSecond > 0) this.#running = this.#run();
  }

  async close(): Promise<void> {
    this.#pauses.end();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { rng, telemetry } = this.#modules;
    for (;;) {
      await this.#pauses.pause(Math.max(EVERY_MS_MIN, this.#options.antiEntropyEveryMs));
      if (this.#pauses.ended) return;
      // With a fixed start, a node that restarts often would never check the last partitions.
      const first = Math.floor(rng.fraction() * PARTITION_COUNT);
      try {
        for (let i = 0; i < PARTITION_COUNT; i++) await this.#check((first + i) % PARTITION_COUNT);
      } catch (error) {
        telemetry.log.warn({ err: error }, "could not check a Merkle tree");
      }
    }
  }

  #check(partition: number): Promise<void> {
    const { store } = this.#modules;
    return scanTrees(
      {
        partition,
        range: rangeOf(partition, undefined),
        segmentCountOf: (bucket) => store.trees.of(partition)?.get(bucket)?.segmentCount ?? 1,
        isEnded: () => this.#pauses.ended,
        onPage: (keys) =>
          this.#pauses.pause((1_000 * keys.length) / this.#options.antiEntropyKeysPerSecond),
        onDone: (actual) => {
          const kept = store.trees.of(partition);
          if (kept !== undefined && !areEqual(kept, actual))
            discardWrongTrees(partition, this.#modules);
        },
      },
      store,
    );
  }
}

export function discardWrongTrees(
  partition: number,
  { store, telemetry }: Pick<TreeCheckModules, "store" | "telemetry">,
): void {
  telemetry.metrics.treeMismatches.with().add();
  telemetry.log.warn(
    { partition },
    "a Merkle tree does not match the stored records, and will be rebuilt; check the disk",
  );
  store.trees.invalidate(partition);
}

function areEqual(a: Trees, b: Trees): boolean {
  const empty = new MerkleTree();
  return [...new Set([...a.keys(), ...b.keys()])].every(
    (bucket) => (a.get(bucket) ?? empty).differences(b.get(bucket) ?? empty).length === 0,
  );
}
