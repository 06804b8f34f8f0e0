import type { RunningOperations } from "../../../coordinator/admission/running-operations.ts";
import { assert } from "../../../core/assert.ts";
import { KvError } from "../../../core/errors.ts";
import { copyBytes } from "../../../core/encoding/bytes.ts";
import type { NodeId } from "../../../core/ids.ts";
import { BATCH_ITEMS_MAX, GROUPED_VALUE_BYTES_MAX } from "../../../core/limits/batch-limits.ts";
import { changedAt, NO_HASH, recordHash } from "../../../core/merkle/record-hash.ts";
import type { DigestResponse, ReadResponse } from "../../../core/messages/response.ts";
import type { TreeEntry, TreeId } from "../../../core/messages/tree.ts";
import { isHistoryKey, type RecordKey } from "../../../core/record-key.ts";
import type { GroupResponse, ReplicaResponse } from "../../../core/response.ts";
import type { Instant } from "../../../ports/clock.ts";
import { KEYS_AT_A_TIME, type StoredMetadata } from "../../replica/store/stored-records.ts";
import { repairOnLiveReplicas, Repairs, type RepairModules } from "./repairs.ts";
import type { TreeReader, TreeReaderModules } from "./tree-reader.ts";
import { keyWatermark } from "../../../core/mirror/mirror.ts";

/** What one response to `readMany` can hold. */
const GROUP_BYTES_MAX = 1024 * 1024;

export interface RecordPullerModules extends TreeReaderModules, RepairModules {
  readonly isEnded: () => boolean;
  readonly reader: TreeReader;
  readonly running: RunningOperations;
}

/** A peer's record that may have something that the local one lacks. */
export interface Difference {
  readonly tree: TreeId;
  readonly entry: TreeEntry;
  /** The peer's record changed later than the local one, so this node has certainly missed a write. */
  readonly isNewer: boolean;
}

/**
 * How a peer's record relates to the local one. `covered`: it has nothing that this node needs. `newer`: this node has
 * missed a write. `different`: the metadata cannot tell, so the record is fetched too.
 */
type Relation = "covered" | "different" | "newer";

/**
 * The last step of a tree exchange. Given the keys and hashes that a peer has listed, it finds the records that this
 * node needs, fetches them, and merges them into its own.
 *
 * A pull must not undo tombstone garbage collection. It may fetch a value just before a delete, and deliver it after
 * the tombstone was collected. So the commit refuses values at or below the GC watermark. Such a key takes a
 * read repair instead, which asks all live replicas.
 */
export class RecordPuller {
  readonly #timeoutMs: number;
  readonly #modules: RecordPullerModules;
  readonly #repairs: Repairs;

  constructor(options: { readonly requestTimeoutMaxMs: number }, modules: RecordPullerModules) {
    // Tombstone garbage collection waits no longer than this for copies in flight.
    this.#timeoutMs = options.requestTimeoutMaxMs;
    this.#modules = modules;
    this.#repairs = new Repairs(modules);
  }

  /** Compares a peer's entries with the stored records, not with the tree. */
  async differences(tree: TreeId, entries: readonly TreeEntry[]): Promise<readonly Difference[]> {
    const { isEnded, store } = this.#modules;
    const found: Difference[] = [];
    for (let at = 0; at < entries.length && !isEnded(); at += KEYS_AT_A_TIME) {
      const some = entries.slice(at, at + KEYS_AT_A_TIME);
      const stored = await store.stored.getMetadata(some.map(({ key }) => key));
      for (const [i, entry] of some.entries()) {
        const relation = relationOf(entry, stored[i]);
        if (relation !== "covered") found.push({ tree, entry, isNewer: relation === "newer" });
      }
    }
    return found;
  }

  /** Repairs in groups what it can, and the rest by read repair. @returns the number of keys that failed */
  async pull(peer: NodeId, differences: readonly Difference[]): Promise<number> {
    const { isEnded, store } = this.#modules;
    // The disk is nearly full, and the space that is left is for more urgent repairs.
    if (store.space.readOnly) return differences.length;
    const ungrouped = differences.filter((it) => !this.#isGroupable(it));
    for (const group of groupsOf(differences.filter((it) => this.#isGroupable(it)))) {
      const left = isEnded() ? undefined : await this.#pullGroup(peer, group);
      // The pull is abandoned, and every key counts as failed, including those of earlier groups.
      if (left === undefined) return differences.length;
      ungrouped.push(...left);
    }
    const entries = new Map(ungrouped.map(({ entry }) => [entry.key, entry]));
    let failed = 0;
    await this.#repairs.run([...entries.keys()], {
      repair: (key) => this.#readRepair(entries.get(key)),
      onFailure: () => void (failed += 1),
      isEnded,
    });
    return failed;
  }

  /**
   * @returns the size of the record in bytes, from which `Repairs` derives its concurrency
   * @throws KvError
   */
  async #readRepair(entry: TreeEntry | undefined): Promise<number> {
    assert(entry !== undefined, "every key has an entry");
    const { isEnded, store } = this.#modules;
    const relation = async (): Promise<Relation> =>
      relationOf(entry, (await store.stored.getMetadata([entry.key]))[0]);
    // Compare again, because the write may have arrived meanwhile. A needless repair of a `strong` key would be a Paxos
    // proposal that competes with clients.
    if ((await relation()) === "covered") return entry.recordBytes;
    const bytes = await repairOnLiveReplicas(entry.key, this.#modules);
    // A read repair succeeds even if this replica was left out, so check that the newer record has arrived here.
    if (isEnded() || (await relation()) !== "newer") return bytes;
    throw new KvError("read-unconfirmed", "the repair reached only other replicas");
  }

  /**
   * Whether the record can be fetched with others, and merged. A record of a `strong` bucket changes only by a Paxos
   * proposal, a large one does not fit into a group, and a quarantined one is not repaired by a merge.
   */
  #isGroupable({ tree, entry }: Difference): boolean {
    const { clusterConfig, store } = this.#modules;
    const isStrong = clusterConfig().buckets.get(tree.bucket)?.mode === "strong";
    if (isStrong && !isHistoryKey(entry.key)) return false;
    return entry.recordBytes <= GROUPED_VALUE_BYTES_MAX && !store.quarantine.has(entry.key);
  }

  /** One request and one commit. @returns what was not stored; undefined if the request failed */
  async #pullGroup(
    peer: NodeId,
    group: readonly Difference[],
  ): Promise<readonly Difference[] | undefined> {
    const { clock, reader, replicas, running, telemetry } = this.#modules;
    const deadline = clock.now() + this.#timeoutMs;
    // Copied, so that a cached record does not pin the page in which its key arrived.
    const keys = group.map(({ entry }) => copyBytes(entry.key) as RecordKey);
    // A rebalance waits for running operations before it deletes a partition that has moved away. Counting the pull as
    // one keeps it from storing records in a partition that was already deleted.
    const operation = running.begin();
    try {
      const response = await new Promise<GroupResponse<ReadResponse | DigestResponse>>(
        (resolve) => {
          replicas.of(peer).readMany(keys, deadline, resolve);
        },
      );
      // A rebalance or a resync may have begun during the request. Both nodes must still be replicas of each tree.
      const isStillShared = [...new Set(group.map(({ tree }) => tree))].every(
        (tree) => reader.isShared(peer, tree) && this.#modules.isInSync(tree.partition),
      );
      if (response.kind !== "ok" || !isStillShared) return undefined;
      const isStored = await Promise.all(
        keys.map((key, i) => this.#merge(key, response.value[i], deadline)),
      );
      const left = group.filter((_, i) => isStored[i] !== true);
      telemetry.metrics.antiEntropyRepairs.with("ok").add(group.length - left.length);
      return left;
    } finally {
      running.end(operation);
    }
  }

  /** @returns whether the record that the peer has returned was stored */
  #merge(
    key: RecordKey,
    read: ReplicaResponse<ReadResponse | DigestResponse> | undefined,
    deadline: Instant,
  ): Promise<boolean> {
    const { clusterConfig, store, tombstoneGc } = this.#modules;
    return new Promise((resolve) => {
      const record = read?.kind === "ok" && "record" in read.value ? read.value.record : undefined;
      if (record === undefined || record.mode === "strong") return resolve(false);
      // `above` makes the commit refuse a value whose tombstone may have been collected while it was in flight.
      const highest = tombstoneGc.highestWatermarkFor(record.mode);
      const above = keyWatermark(clusterConfig(), key, highest);
      const write = { key, record, durability: "sync", purpose: "repair", above } as const;
      store.commits.write(write, deadline, ({ kind }) => resolve(kind === "ok"));
    });
  }
}

function relationOf(entry: TreeEntry, stored: StoredMetadata | undefined): Relation {
  // The local record is unreadable.
  if (stored?.kind !== "full" && stored?.kind !== "metadata") return "different";
  const record = stored.kind === "full" ? stored.record : stored.metadata.record;
  const hash = recordHash(entry.key, stored.kind === "full" ? record : stored.metadata);
  if (hash === entry.hash) return "covered";
  // This node has nothing (or only a Paxos promise: `NO_HASH`). If the peer's record is an old tombstone or expired,
  // this node has already collected it.
  if (record === undefined || hash === NO_HASH) return entry.isCollectable ? "covered" : "newer";
  if (entry.changedAt > changedAt(record)) return "newer";
  // An older `siblings` record may still have a concurrent version, and a purge's tombstone wins over a later entry.
  const mayWinIfOlder = record.mode === "siblings" || isHistoryKey(entry.key);
  return entry.changedAt < changedAt(record) && !mayWinIfOlder ? "covered" : "different";
}

function* groupsOf(differences: readonly Difference[]): Iterable<readonly Difference[]> {
  let group: Difference[] = [];
  let bytes = 0;
  for (const difference of differences) {
    const { recordBytes } = difference.entry;
    if (group.length === BATCH_ITEMS_MAX || bytes + recordBytes > GROUP_BYTES_MAX) {
      yield group;
      group = [];
      bytes = 0;
    }
    group.push(difference);
    bytes += recordBytes;
  }
  if (group.length > 0) yield group;
}
