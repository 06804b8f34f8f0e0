import { MerkleTree } from "../../../core/merkle/merkle-tree.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import { Pacer } from "../../background/pacer.ts";
import { ResumableScan } from "../resumable-scan.ts";
import { Worker } from "../../background/worker.ts";
import { rangeOf } from "../../cluster/resync/scan-server.ts";
import type { Store } from "../../replica/store/store.ts";
import { scanTrees } from "../../replica/store/trees/tree-scan.ts";
import type { Trees } from "../../replica/store/trees/tree-store.ts";
import { baseKeysPerSecond, type AntiEntropyOptions } from "./anti-entropy-options.ts";

const EVERY_MS_MIN = 3_600_000;

interface TreeCheckModules extends BaseModules {
  readonly store: Pick<Store, "commits" | "storage" | "trees">;
}

/**
 * Slowly recomputes this node's Merkle trees from its records, and discards those that turn out wrong. Commits update
 * the trees incrementally, so a tree does not notice if the disk loses a record, and tree exchanges would not repair
 * it.
 */
export class TreeCheck extends Worker {
  readonly #modules: TreeCheckModules;
  readonly #pacer: Pacer;
  readonly #scan: ResumableScan<{ partition: number }>;

  constructor(options: AntiEntropyOptions, modules: TreeCheckModules) {
    super(modules, {
      name: "tree-check",
      run: () => this.#checkAll(),
      everyMs: Math.max(EVERY_MS_MIN, options.antiEntropyEveryMs),
      isDisabled: options.antiEntropyKeysPerSecond === 0,
      onError: (err) => modules.telemetry.log.warn({ err }, "could not check a Merkle tree"),
    });
    const perSecond = (): number => baseKeysPerSecond(options);
    this.#pacer = new Pacer(this, { isUrgent: () => false, perSecond });
    this.#scan = new ResumableScan("trees", this, modules.store);
    this.#modules = modules;
  }

  async #checkAll(): Promise<void> {
    await this.#scan.run({ partition: 0 }, async (cursor) => {
      // A partition that cannot be read must not block the others.
      await this.#check(cursor.partition).finally(() => {
        if (!this.isStopped) cursor.partition = (cursor.partition + 1) % PARTITION_COUNT;
      });
      // The pass ends when the cursor wraps around to 0. A stopped one reports that more is left, so its cursor is
      // saved.
      return this.isStopped || cursor.partition > 0;
    });
  }

  #check(partition: number): Promise<void> {
    const { store } = this.#modules;
    return scanTrees(
      {
        partition,
        range: rangeOf(partition, undefined),
        leafCountOf: (bucket) => store.trees.of(partition)?.get(bucket)?.leafCount ?? 1,
        isEnded: () => this.isStopped,
        onPage: (keys) => this.#pacer.pace(keys.length),
        onDone: (actual) => {
          const maintained = store.trees.of(partition);
          if (maintained !== undefined && !areEqual(maintained, actual))
            discardWrongTrees(partition, this.#modules);
        },
      },
      store,
    );
  }
}

/** Marks the partition's trees as stale, so that `TreeBuilder` rebuilds them. */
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
  // A record that the tree lacks, or that the disk has lost, is wrong in the quota counts too.
  const { commits } = store;
  commits.betweenCommits(async () => commits.sizes.recount(partition)).catch(() => {});
}

function areEqual(a: Trees, b: Trees): boolean {
  const empty = new MerkleTree();
  return [...new Set([...a.keys(), ...b.keys()])].every(
    (bucket) => (a.get(bucket) ?? empty).differences(b.get(bucket) ?? empty).length === 0,
  );
}
