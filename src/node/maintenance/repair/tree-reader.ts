import { compareBytes } from "../../../core/encoding/bytes.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { MerkleTree, SLOT_COUNT } from "../../../core/merkle/merkle-tree.ts";
import { changedAt } from "../../../core/merkle/record-hash.ts";
import { recordKeyOfIndex, indexRangeOfSlots } from "../../../core/merkle/slot-index.ts";
import type {
  TreeEntry,
  TreeId,
  TreeKeysRequest,
  TreeRequest,
  TreeResponse,
} from "../../../core/messages/tree.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import { HISTORY_SEGMENTS, recordKeysOf } from "../../../core/record-key.ts";
import { ok, type Failure, type ReplicaResponse } from "../../../core/response.ts";
import { isCollectable } from "../../../core/version/gc-eligibility.ts";
import type { KeyPage, ScanRange } from "../../../ports/storage.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import type { Store } from "../../replica/store/store.ts";
import { hashRecords, TREE_PAGE, type HashedRecord } from "../../replica/store/trees/tree-scan.ts";
import type { KeyUpdate, Trees } from "../../replica/store/trees/tree-store.ts";
import { KEYS_AT_A_TIME } from "../../replica/store/stored-records.ts";
import type { TombstoneGc } from "../tombstone-gc/tombstone-gc.ts";
import { discardWrongTrees } from "./tree-check.ts";
import { keyWatermark } from "../../../core/mirror/mirror.ts";

/** The concurrency limit for pages of keys, across all peers. */
const TREE_PAGES_MAX = 8;
/** The partition's trees cannot be used at the moment: see `treesOf`. */
const UNAVAILABLE: Failure = { kind: "refused", reason: "resynchronising" };
const DAMAGED: Failure = { kind: "refused", reason: "damaged-record" };

export interface TreeReaderModules {
  readonly self: NodeId;
  readonly clusterConfig: () => ClusterConfig;
  readonly isInSync: (partition: number) => boolean;
  readonly store: Store;
  readonly telemetry: Telemetry;
  readonly tombstoneGc: Pick<
    TombstoneGc,
    "highestWatermark" | "highestWatermarkFor" | "watermarkFor"
  >;
}

type Response = ReplicaResponse<TreeResponse>;

/**
 * Reads this node's Merkle trees and the keys under them, for anti-entropy exchanges: its own and those of its peers.
 *
 * There is one tree per partition and bucket. Two nodes descend to where they differ in four steps, each a kind of
 * request: the hashes of all `partitions`, the roots of one partition's `buckets`, the `leaves` of one tree, and the
 * `keys` under the leaves that differ.
 */
export class TreeReader {
  readonly #modules: TreeReaderModules;
  /** The pages of keys that are being read. */
  #pagesInFlight = 0;

  constructor(modules: TreeReaderModules) {
    this.#modules = modules;
  }

  /** @returns undefined while the partition is being resynced or its trees are being rebuilt. */
  treesOf(partition: number): Trees | undefined {
    const { isInSync, store } = this.#modules;
    return isInSync(partition) ? store.trees.of(partition) : undefined;
  }

  /** Whether both nodes replicate the tree's keys. A node that is only gaining them has yet to copy them. */
  isShared(peer: NodeId, { partition, bucket }: TreeId): boolean {
    const { clusterConfig, self } = this.#modules;
    const { buckets, layout } = clusterConfig();
    const properties = buckets.get(bucket);
    const replicas = properties === undefined ? [] : layout.sources(partition, properties);
    return replicas.includes(self) && replicas.includes(peer);
  }

  /**
   * One hash per partition: the XOR of the roots of the buckets that both nodes replicate. A partition without such
   * records is left out, and one whose trees are unavailable has undefined.
   */
  partitionHashes(peer: NodeId): ReadonlyMap<number, number | undefined> {
    const hashes = new Map<number, number | undefined>();
    const { buckets } = this.#modules.clusterConfig();
    // Buckets with the same N have the same replicas.
    const onePerN = [...new Map([...buckets].map(([name, { n }]) => [n, name])).values()];
    for (let partition = 0; partition < PARTITION_COUNT; partition++) {
      const trees = this.treesOf(partition);
      if (trees?.size === 0) continue;
      // An unavailable partition must not fail the exchanges of peers that do not replicate it.
      if (!onePerN.some((bucket) => this.isShared(peer, { partition, bucket }))) continue;
      const hash = trees && this.#sharedHash(peer, partition, trees);
      // 0 is the XOR of no records.
      if (hash !== 0) hashes.set(partition, hash);
    }
    return hashes;
  }

  /** Serves one step of a peer's descent. Never rejects. (`behind` is a notice of missed writes, not a step.) */
  async respond(request: Exclude<TreeRequest, { kind: "behind" }>): Promise<Response> {
    const { kind } = request;
    if (kind === "partitions") return ok({ kind, hashes: this.partitionHashes(request.from) });
    const trees = this.treesOf(request.partition);
    if (trees === undefined) return UNAVAILABLE;
    if (kind === "buckets") {
      return ok({ kind, roots: new Map([...trees].map(([bucket, { root }]) => [bucket, root])) });
    }
    if (kind === "leaves") return ok({ kind, tree: trees.get(request.bucket) ?? new MerkleTree() });
    return this.#listKeys(request);
  }

  #sharedHash(peer: NodeId, partition: number, trees: Trees): number {
    const { buckets } = this.#modules.clusterConfig();
    // Buckets with the same N have the same replicas.
    const sharedByN = new Map<number | undefined, boolean>();
    let hash = 0;
    for (const [bucket, { root }] of trees) {
      const n = buckets.get(bucket)?.n;
      if (sharedByN.getOrInsertComputed(n, () => this.isShared(peer, { partition, bucket })))
        hash ^= root;
    }
    return hash;
  }

  async #listKeys(request: TreeKeysRequest): Promise<Response> {
    const { log, metrics } = this.#modules.telemetry;
    const { partition, slotRange } = request;
    if (this.#pagesInFlight >= TREE_PAGES_MAX) {
      metrics.refused.with("treePagesMax").add();
      return { kind: "refused", reason: "overloaded" };
    }
    this.#pagesInFlight += 1;
    try {
      // A range scan finds the keys of an entire tree. Those of a smaller slot range are scattered, and need the index.
      const isAll = slotRange.end - slotRange.first === SLOT_COUNT;
      return await (isAll ? this.#scan(request) : this.#lookUpAndVerify(request));
    } catch (error) {
      log.warn({ err: error, partition }, "could not list the keys of a Merkle tree");
      return { kind: "unknown", reason: "storage-error" };
    } finally {
      this.#pagesInFlight -= 1;
    }
  }

  async #scan({ partition, bucket, after }: TreeKeysRequest): Promise<Response> {
    const range = resumed(recordKeysOf(partition, bucket), after);
    const page = await this.#modules.store.storage.scanMetadata(range, TREE_PAGE);
    if (page.damaged) return DAMAGED;
    const next = page.ended ? undefined : page.entries.at(-1)?.key;
    return ok({ kind: "keys", entries: this.#entriesOf(hashRecords(page.entries)), next });
  }

  /**
   * Lists the keys of a slot range through the slot index. This also checks the tree: if the page has the entire
   * slot range and no commit has touched it meanwhile, the XOR of its records' hashes must equal the slot range's hash.
   */
  async #lookUpAndVerify(request: TreeKeysRequest): Promise<Response> {
    const { trees } = this.#modules.store;
    const { partition, bucket, slotRange, after } = request;
    const expected = trees.of(partition)?.get(bucket)?.hashOf(slotRange);
    if (expected === undefined) return UNAVAILABLE;
    const isInSlotRange = (update: KeyUpdate): boolean =>
      update.bucket === bucket && update.slot >= slotRange.first && update.slot < slotRange.end;
    // The observer below sets these two flags if a commit changes the slot range, or the trees are discarded, during
    // the read.
    let isTouched = trees.inFlight(partition).some(isInSlotRange);
    let isValid = true;
    const observer = {
      partition,
      onUpdate: (update: KeyUpdate) => void (isTouched ||= isInSlotRange(update)),
      onInvalidated: () => void (isValid = false),
    };
    const page = await trees.observe(observer, () => this.#lookUp(request));
    if (page === undefined) return DAMAGED;
    if (!isValid) return UNAVAILABLE;
    const isComparable = !isTouched && after === undefined && page.next === undefined;
    const actual = page.entries.reduce((sum, { hash }) => sum ^ hash, 0);
    if (!isComparable || actual === expected) return ok(page);
    // The tree contradicts the stored records. Have it rebuilt.
    discardWrongTrees(partition, this.#modules);
    return UNAVAILABLE;
  }

  /** @returns undefined if the slot index is corrupt. */
  async #lookUp(
    request: TreeKeysRequest,
  ): Promise<Extract<TreeResponse, { kind: "keys" }> | undefined> {
    const { storage } = this.#modules.store;
    const { partition, bucket, slotRange, after } = request;
    const partitionSegments = this.#modules.clusterConfig().buckets.get(bucket)?.partitionSegments;
    const scan = (segments: number | undefined): Promise<KeyPage> => {
      const range = indexRangeOfSlots(
        partition,
        { bucket, partitionSegments: segments },
        slotRange,
      );
      return storage.scanKeys(resumed(range, after), TREE_PAGE.entriesMax);
    };
    let page = await scan(partitionSegments);
    // The tree also has the entries of the bucket's history, even after that was turned off.
    if (page.ended && !page.damaged) {
      const rest = await scan(HISTORY_SEGMENTS);
      page = { ...rest, keys: [...page.keys, ...rest.keys] };
    }
    if (page.damaged) return undefined;
    const keys = page.keys.flatMap((entry) => recordKeyOfIndex(entry) ?? []);
    const entries: TreeEntry[] = [];
    for (let at = 0; at < keys.length; at += KEYS_AT_A_TIME) {
      const some = keys.slice(at, at + KEYS_AT_A_TIME);
      const values = await storage.getMetadata(some);
      entries.push(
        ...this.#entriesOf(hashRecords(some.map((key, i) => ({ key, value: values[i] })))),
      );
    }
    return { kind: "keys", entries, next: page.ended ? undefined : page.keys.at(-1) };
  }

  #entriesOf(records: readonly HashedRecord[]): readonly TreeEntry[] {
    const { clusterConfig, tombstoneGc } = this.#modules;
    // The highest GC watermark of any member: a peer that lacks a tombstone up to it may have collected it, not missed
    // it. `keyWatermark` and `watermarkFor` lower it where the bucket's mirror or mode holds collection back.
    const watermark = tombstoneGc.highestWatermark;
    return records.map(({ key, hash, metadata: { record, recordBytes } }) => ({
      key,
      hash,
      changedAt: changedAt(record),
      recordBytes,
      isCollectable: isCollectable(
        record,
        tombstoneGc.watermarkFor(record.mode, keyWatermark(clusterConfig(), key, watermark)),
      ),
    }));
  }
}

/** The rest of the range after the previous page. `after` comes from the peer, and must not widen the range. */
function resumed(range: ScanRange, after: Uint8Array | undefined): ScanRange {
  return after !== undefined && compareBytes(after, range.after) > 0 ? { ...range, after } : range;
}
