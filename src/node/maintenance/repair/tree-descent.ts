import type { NodeId } from "../../../core/ids.ts";
import { BATCH_ITEMS_MAX } from "../../../core/limits/batch-limits.ts";
import { MerkleTree, SLOT_COUNT, type SlotRange } from "../../../core/merkle/merkle-tree.ts";
import type {
  TreeId,
  TreeKeysRequest,
  TreeRequest,
  TreeResponseTo,
} from "../../../core/messages/tree.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import type { Difference, RecordPuller } from "./record-puller.ts";
import type { TreeReader } from "./tree-reader.ts";

const PARTITIONS_AT_ONCE = 4;
/** The rough cost of one request, and of finding one key through the index, in keys read by a range scan. */
const REQUEST_COST = 100;
const LOOKUP_COST = 2;
const ALL_SLOTS: SlotRange = { first: 0, end: SLOT_COUNT };

/**
 * The trees whose roots differ although the peer has nothing that this node needs, each with the XOR of the two roots.
 * This happens when only one of the nodes has collected a tombstone. A root is the XOR of its records' hashes, so a
 * write that reaches both nodes leaves the XOR of the roots as it is. The tree is skipped until that changes.
 */
export type KnownDifferences = Map<string, number>;

interface TreeDescentModules {
  /** This node's Merkle trees: one for each bucket in each partition. */
  readonly reader: TreeReader;
  readonly puller: Pick<RecordPuller, "differences">;
  /** @returns undefined if the request failed. */
  readonly request: <R extends TreeRequest>(request: R) => Promise<TreeResponseTo<R> | undefined>;
  /** @returns whether all were repaired. */
  readonly repair: (differences: readonly Difference[]) => Promise<boolean>;
  /** Runs a step that reads or writes records, and then pauses if clients need the time. */
  readonly throttled: <T>(step: () => Promise<T>) => Promise<T>;
  /** Called with the number of keys in each page that the peer has listed. */
  readonly onListed: (keys: number) => void;
  /** Called with the number of partitions that have been finished since the last call. */
  readonly onProgress: (partitions: number) => void;
}

/**
 * One tree exchange with one peer, which only pulls. It compares hashes from coarse to fine, and descends wherever they
 * differ: partitions, then the roots of each bucket's Merkle tree, then its leaves, and then the keys in a leaf. The
 * keys that differ are repaired in batches.
 */
export class TreeDescent {
  /** Filled by `run`. The caller passes it to the constructor of the next exchange with this peer. */
  readonly known: KnownDifferences = new Map();
  readonly #peer: NodeId;
  readonly #knownBefore: KnownDifferences | undefined;
  readonly #modules: TreeDescentModules;
  /** Collected across trees, so that scattered differences share a request and an fsync. */
  readonly #pending: Difference[] = [];
  /** No request or repair has failed, and every partition could be compared. */
  #isComplete = true;

  constructor(
    peer: NodeId,
    knownBefore: KnownDifferences | undefined,
    modules: TreeDescentModules,
  ) {
    this.#peer = peer;
    this.#knownBefore = knownBefore;
    this.#modules = modules;
  }

  /** @returns whether this node now has everything that the peer had at the start. */
  async run(self: NodeId): Promise<boolean> {
    const { onProgress, reader, throttled } = this.#modules;
    const theirs = await this.#request({ kind: "partitions", from: self });
    if (theirs === undefined) return false;
    const ours = reader.partitionHashes(this.#peer);
    const differing: number[] = [];
    // The peer omits its empty partitions, which have nothing to pull. A partition cannot be compared (undefined)
    // while either node is resyncing it or rebuilding its trees.
    for (const [partition, hash] of theirs.hashes) {
      if (hash === undefined || reader.treesOf(partition) === undefined) this.#isComplete = false;
      else if (hash !== ours.get(partition)) differing.push(partition);
    }
    onProgress(PARTITION_COUNT - differing.length);
    // The concurrent loops share one iterator, so each partition is taken once.
    const queue = differing.values();
    const work = async (): Promise<void> => {
      for (const partition of queue) {
        await this.#comparePartition(partition);
        onProgress(1);
      }
    };
    await Promise.all(Array.from({ length: PARTITIONS_AT_ONCE }, work));
    if (this.#pending.length > 0) await throttled(() => this.#repairPending());
    return this.#isComplete;
  }

  async #comparePartition(partition: number): Promise<void> {
    const { reader } = this.#modules;
    const theirs = await this.#request({ kind: "buckets", partition });
    // Taken at once, before further writes change the local roots.
    const deltas = [...(theirs?.roots ?? [])].map(([bucket, root]) => {
      const tree = { partition, bucket };
      return { tree, delta: root ^ this.#localTree(tree).root };
    });
    for (const { tree, delta } of deltas) {
      // A tree is shared if both nodes are replicas of its keys. Buckets differ in N, so some trees are not.
      if (delta === 0 || !reader.isShared(this.#peer, tree)) continue;
      const id = `${partition}/${tree.bucket}`;
      const isCovered = this.#knownBefore?.get(id) === delta || (await this.#compareTree(tree));
      if (isCovered) this.known.set(id, delta);
    }
  }

  /** @returns whether the tree is covered: the peer has nothing that this node lacks. False if a request failed. */
  async #compareTree(tree: TreeId): Promise<boolean> {
    const slotRanges = await this.#differingSlotRanges(tree);
    if (slotRanges === undefined) return false;
    let isCovered = true;
    for (const slotRange of slotRanges) {
      let after: Uint8Array | undefined;
      do {
        const request: TreeKeysRequest = { kind: "keys", ...tree, slotRange, after };
        const page = await this.#modules.throttled(() => this.#comparePage(request));
        if (page === undefined) return false;
        isCovered &&= page.isCovered;
        after = page.next;
      } while (after !== undefined);
    }
    return isCovered;
  }

  /** @returns `ALL_SLOTS` if scanning the whole tree is cheaper; undefined if the request failed */
  async #differingSlotRanges(tree: TreeId): Promise<readonly SlotRange[] | undefined> {
    // Only a tree with several leaves has an index of its keys by slot. A smaller one has no leaves to compare.
    if (!this.#localTree(tree).isIndexed) return [ALL_SLOTS];
    const theirs = (await this.#request({ kind: "leaves", ...tree }))?.tree;
    if (theirs === undefined) return undefined;
    const slotRanges = theirs.differences(this.#localTree(tree));
    // Listing by slot range costs a request each, and an index lookup for every key in them. A scan reads all keys
    // once.
    const share = slotRanges.reduce((sum, { first, end }) => sum + end - first, 0) / SLOT_COUNT;
    const cost = REQUEST_COST * slotRanges.length + LOOKUP_COST * share * theirs.keys;
    return cost > theirs.keys ? [ALL_SLOTS] : slotRanges;
  }

  async #comparePage(
    request: TreeKeysRequest,
  ): Promise<{ readonly isCovered: boolean; readonly next: Uint8Array | undefined } | undefined> {
    const page = await this.#request(request);
    if (page === undefined) return undefined;
    const differences = await this.#modules.puller.differences(request, page.entries);
    this.#modules.onListed(page.entries.length);
    this.#pending.push(...differences);
    if (this.#pending.length >= BATCH_ITEMS_MAX) await this.#repairPending();
    return { isCovered: differences.length === 0, next: page.next };
  }

  async #repairPending(): Promise<void> {
    if (!(await this.#modules.repair(this.#pending.splice(0)))) this.#isComplete = false;
  }

  #localTree({ partition, bucket }: TreeId): MerkleTree {
    return this.#modules.reader.treesOf(partition)?.get(bucket) ?? new MerkleTree();
  }

  async #request<R extends TreeRequest>(request: R): Promise<TreeResponseTo<R> | undefined> {
    const response = await this.#modules.request(request);
    if (response === undefined) this.#isComplete = false;
    return response;
  }
}
