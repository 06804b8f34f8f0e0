import type { BucketName } from "../../../core/ids.ts";
import { slotOf, type MerkleTree } from "../../../core/merkle/merkle-tree.ts";
import { indexKey, indexRange } from "../../../core/merkle/slot-index.ts";
import type { RecordKey } from "../../../core/record-key.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import type { Instant } from "../../../ports/clock.ts";
import { PLACEHOLDER_VALUE, type ScanRange, type StorageWrite } from "../../../ports/storage.ts";
import type { ClientLoad } from "../../background/client-load.ts";
import { Pacer } from "../../background/pacer.ts";
import { CHECKPOINT_EVERY_MS } from "../resumable-scan.ts";
import { Worker } from "../../background/worker.ts";
import { metadataPages } from "../../replica/metadata-pages.ts";
import { rangeOf } from "../../cluster/resync/scan-server.ts";
import type { Store } from "../../replica/store/store.ts";
import { scanTrees, TREE_PAGE } from "../../replica/store/trees/tree-scan.ts";

/** The delay before a run, which lets one run serve several partitions that need work at about the same time. */
const START_AFTER_MS = 100;
const RETRY_MS = 5_000;
/** The limit of the delay between two rebuilds of a partition, which starts at `RETRY_MS` and doubles. */
const BACKOFF_MS_MAX = 300_000;
/** A partition's backoff returns to `RETRY_MS` if no rebuild is needed for this long after its delay has passed. */
const BACKOFF_RESET_MS = 60_000;

interface TreeBuilderModules extends BaseModules {
  readonly clientLoad: Pick<ClientLoad, "checkBusy">;
  /** Whether partitions are being copied to this node. Maintaining their index meanwhile would slow the copy down. */
  readonly isCopying: () => boolean;
  /** Called when partitions that were stale can be compared again. */
  readonly onRebuilt: () => void;
  readonly store: Pick<Store, "commits" | "space" | "storage" | "trees">;
}

/**
 * Builds Merkle trees by scanning records. Commits normally keep the trees up to date, so this is needed in two cases.
 * A partition's trees are stale, for example after a gap in their journal, and cannot be compared until they are
 * rebuilt. Or a tree is overfull: it has too many keys per leaf, and grows to more leaves.
 */
export class TreeBuilder extends Worker {
  readonly #modules: TreeBuilderModules;
  /** By partition. */
  readonly #backoffs = new Map<number, { readonly delayMs: number; readonly until: Instant }>();
  #hasRebuilt = false;
  readonly #pacers: { readonly rebuild: Pacer; readonly grow: Pacer };

  constructor(modules: TreeBuilderModules) {
    super(modules, {
      name: "tree-build",
      run: () => this.#run(),
      // As after an incomplete run, which pauses for `RETRY_MS` and then returns `START_AFTER_MS`.
      retryMs: RETRY_MS + START_AFTER_MS,
      onError: (err) =>
        modules.telemetry.log.warn({ err }, "could not build a Merkle tree; will retry"),
    });
    this.#modules = modules;
    // `isUrgent` means full speed on an idle node. While clients are busy, a rebuild works a third of the time, and
    // growing (`canWait`) a tenth.
    const pace = { clientLoad: modules.clientLoad, isUrgent: () => true };
    // Growing can wait for clients: an overfull tree still finds every difference, and only compares more keys for it.
    this.#pacers = {
      rebuild: new Pacer(this, pace),
      grow: new Pacer(this, { ...pace, canWait: true }),
    };
  }

  override start(): void {
    const { trees } = this.#modules.store;
    trees.watch(() => this.wake(START_AFTER_MS));
    if (trees.partitionsToRebuild.length > 0) this.wake(START_AFTER_MS);
  }

  /** @returns the delay before the next run; `Infinity` waits for `wake` */
  async #run(): Promise<number> {
    const { onRebuilt, store } = this.#modules;
    const isComplete = await this.#buildAll().finally(() => {
      if (this.#hasRebuilt) onRebuilt();
      this.#hasRebuilt = false;
    });
    if (!isComplete) await this.pause(RETRY_MS);
    return store.trees.partitionsToRebuild.length > 0 ? START_AFTER_MS : Infinity;
  }

  /**
   * Needs no cursor: after the first minute each finished partition is stored, so a restart rebuilds only the rest.
   * @returns false if work is left
   */
  async #buildAll(): Promise<boolean> {
    const { clock, isCopying, store } = this.#modules;
    const { commits, space, trees } = store;
    let isComplete = true;
    const begun = clock.now();
    for (const partition of trees.partitionsToRebuild) {
      if (this.isStopped || !space.admits("repair")) return false;
      // `partitionsToRebuild` lists the partitions of both cases. A stale one has no trees.
      const isStale = trees.of(partition) === undefined;
      if (isStale && !(await this.#rebuildWithBackoff(partition))) isComplete = false;
      const overfull = [...(trees.of(partition) ?? [])].filter(([, tree]) => tree.isOverfull);
      for (const [bucket, tree] of overfull) {
        if (isCopying() || space.readOnly) isComplete = false;
        else await this.#grow(partition, bucket, tree);
      }
      // A commit stores the unsaved trees, even if it has no writes.
      const isSaveDue = clock.now() - begun >= CHECKPOINT_EVERY_MS;
      if (isSaveDue && trees.hasUnsaved) await commits.put({ kind: "local", writes: [] });
    }
    if (trees.hasUnsaved) await commits.put({ kind: "local", writes: [] });
    return isComplete;
  }

  /**
   * Rebuilds with exponential backoff. Each repair of a corrupt record makes its partition stale again, and one bad
   * disk block holds many records, so the partition would otherwise be scanned once for each.
   *
   * @returns false if the rebuild was postponed
   */
  async #rebuildWithBackoff(partition: number): Promise<boolean> {
    const { clock } = this.#modules;
    const last = this.#backoffs.get(partition);
    const isRecent = last !== undefined && clock.now() < last.until + BACKOFF_RESET_MS;
    if (isRecent && clock.now() < last.until) return false;
    await this.#rebuild(partition);
    const delayMs = isRecent ? Math.min(2 * last.delayMs, BACKOFF_MS_MAX) : RETRY_MS;
    this.#backoffs.set(partition, { delayMs, until: clock.now() + delayMs });
    return true;
  }

  /** Gives every bucket a tree of one leaf, because its number of keys is not known yet. */
  async #rebuild(partition: number): Promise<void> {
    const { store } = this.#modules;
    const range = rangeOf(partition, undefined);
    await this.#clearIndex(range);
    await scanTrees(
      {
        partition,
        range,
        leafCountOf: () => 1,
        isEnded: () => this.isStopped,
        onPage: () => this.#pacers.rebuild.pace(),
        onDone: (built) => {
          store.trees.install(partition, built);
          this.#hasRebuilt = true;
        },
      },
      store,
    );
  }

  async #grow(partition: number, bucket: BucketName, tree: MerkleTree): Promise<void> {
    const { store } = this.#modules;
    const { fittingLeafCount, isIndexed, isOverfull } = tree;
    // Commits may have removed keys while the partition's other trees grew.
    if (!isOverfull) return;
    const range = rangeOf(partition, bucket);
    // The tree's first growth builds its index, and later ones reuse it. Start from an empty one, because an
    // interrupted attempt may have indexed keys that have been removed since.
    if (!isIndexed) await this.#clearIndex(range);
    await scanTrees(
      {
        partition,
        range,
        // Commits maintain the index during the scan, so that it misses no concurrent write.
        indexes: bucket,
        leafCountOf: () => fittingLeafCount,
        isEnded: () => this.isStopped,
        onPage: (keys) =>
          this.#finishPage(isIndexed ? [] : keys.map(indexEntryOf), this.#pacers.grow),
        onDone: (built) => {
          const current = store.trees.of(partition);
          // The partition has become stale during the scan, and will be rebuilt.
          if (current === undefined) return;
          const others = [...current].filter(([name]) => name !== bucket);
          store.trees.install(partition, new Map([...others, ...built]));
        },
      },
      store,
    );
  }

  async #clearIndex(records: ScanRange): Promise<void> {
    const { storage } = this.#modules.store;
    for await (const entries of metadataPages(storage, indexRange(records), TREE_PAGE)) {
      if (this.isStopped || entries.length === 0) return;
      await this.#finishPage(
        entries.map(({ key }) => ({ key, value: undefined })),
        this.#pacers.rebuild,
      );
    }
  }

  /** Stores a page's index entries, and pauses. */
  async #finishPage(writes: readonly StorageWrite[], pacer: Pacer): Promise<void> {
    if (writes.length > 0) await this.#modules.store.commits.put({ kind: "local", writes });
    await pacer.pace();
  }
}

function indexEntryOf(key: RecordKey): StorageWrite {
  return { key: indexKey(key, slotOf(key)), value: PLACEHOLDER_VALUE };
}
