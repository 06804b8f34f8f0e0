import { fieldsOf } from "../../../core/encoding/json-fields.ts";
import type { BucketName, NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import {
  bucketNameEnd,
  bucketOfRecordKey,
  isHistoryKey,
  parseRecordKey,
  partitionOfRecordKey,
  recordKeyPrefix,
  recordKeysOf,
} from "../../../core/record-key.ts";
import { decodeRecord } from "../../../core/version/record.ts";
import type { SalvageLoss, UndefinedBucket } from "../../../ports/node-view.ts";
import type { StorageWrite } from "../../../ports/storage.ts";
import { damagedEntry, decodeMeta, encodeMeta, metaKey } from "../../replica/store/meta.ts";
import type { ResyncStateModules, ResyncStateOptions } from "./resync-state.ts";

export const LOSS_KEY = metaKey("salvage-loss");
/** The value of the entry until the node has determined which buckets the loss affects. */
const UNASSESSED = "unassessed";
const NO_LOSS: SalvageLoss = { refusedBuckets: [], undefinedBuckets: [] };

/** Stored by a salvage that may have lost acknowledged writes. */
export function lossWrite(): StorageWrite {
  return { key: LOSS_KEY, value: encodeMeta(LOSS_KEY, UNASSESSED) };
}

/**
 * Tracks the buckets whose only replica is this node, after a salvage, or a start on an empty data directory in place
 * of an earlier one, may have lost writes. No resync can restore those writes, and a read would silently return an old value or
 * none. So the replica refuses these buckets until an operator starts it with `--accept-data-loss`.
 *
 * The entry `LOSS_KEY` has two stages:
 *
 * 1. Unassessed: it says only that writes may be lost. The salvage stores it before its first record.
 * 2. Assessed: it names the affected buckets. The node stores that as soon as it knows the newest configuration. So a
 *    bucket that is created later is served, and raising N does not end the refusal.
 *
 * A single node may also have lost the configuration itself: its `undefinedBuckets` have records, but no definition.
 * They may have lost writes like the others, so they stay refused when an operator creates them again.
 *
 * What must hold: every bucket that is refused now is still refused after a restart. Only `--accept-data-loss` or the
 * bucket's removal takes it out of the stored entry.
 */
export class SoleCopies {
  readonly #self: NodeId;
  readonly #modules: ResyncStateModules;
  #loss: SalvageLoss;
  #refused: ReadonlySet<BucketName>;
  #isAssessed: boolean;
  /** `suspect` or `accept` was called. */
  #hasChanged = false;

  private constructor(
    self: NodeId,
    modules: ResyncStateModules,
    found: { readonly loss: SalvageLoss; readonly isAssessed: boolean },
  ) {
    this.#self = self;
    this.#modules = modules;
    this.#loss = found.loss;
    this.#refused = new Set(found.loss.refusedBuckets);
    this.#isAssessed = found.isAssessed;
  }

  /** @throws KvError `directory-damaged` */
  static async open(
    { id, acceptDataLoss }: ResyncStateOptions,
    modules: ResyncStateModules,
  ): Promise<SoleCopies> {
    const [bytes] = await modules.storage.getMany([LOSS_KEY]);
    const stored = bytes === undefined ? NO_LOSS : decodeMeta(LOSS_KEY, bytes);
    const isAssessed = stored !== UNASSESSED;
    let loss = isAssessed
      ? parseLoss(stored)
      : { ...NO_LOSS, undefinedBuckets: await findUndefinedBuckets(id, modules) };
    // Accepting the loss ends the refusals, and leaves nothing to assess. Buckets without a definition stay listed.
    if (acceptDataLoss && bytes !== undefined) {
      loss = { ...loss, refusedBuckets: [] };
      await modules.put(assessedLossWrite(loss));
    }
    const copies = new SoleCopies(id, modules, { loss, isAssessed: isAssessed || acceptDataLoss });
    await copies.#review();
    // An unassessed loss is logged by `#review` instead, once it is assessed.
    if (isAssessed || acceptDataLoss) copies.#logLoss();
    return copies;
  }

  /** Called when a new data directory turns out to replace an earlier one. */
  suspect(): void {
    this.#hasChanged = true;
    this.#isAssessed = false;
    this.onConfig();
  }

  /** Like `acceptDataLoss` in `open`. The caller stores `writes`. */
  accept(): void {
    this.#hasChanged = true;
    this.#isAssessed = true;
    this.#loss = { ...this.#loss, refusedBuckets: [] };
    this.onConfig();
  }

  /** Stored with each step of the resync, so that no partition is in sync on disk without its refusals. */
  get writes(): readonly StorageWrite[] {
    if (!this.#hasChanged) return [];
    return [this.#isAssessed ? assessedLossWrite(this.#loss) : lossWrite()];
  }

  /** undefined if nothing needs an operator. */
  get loss(): SalvageLoss | undefined {
    return isEmpty(this.#loss) ? undefined : this.#loss;
  }

  /**
   * Some records belong to a bucket that an operator has yet to create again, so they must not be garbage-collected.
   */
  get lacksDefinitions(): boolean {
    return this.#loss.undefinedBuckets.length > 0;
  }

  /** False nearly always, which spares each request the decoding of its bucket's name. */
  get refusesAny(): boolean {
    return this.#refused.size > 0;
  }

  refuses(bucket: BucketName): boolean {
    return this.#refused.has(bucket);
  }

  /**
   * Whether a rebalance wants to copy a refused bucket's partition from this node. The caller then reports it as out
   * of sync, or the new replica would serve the old data.
   */
  isMovingAway(partition: number): boolean {
    const { buckets, layout } = this.#modules.clusterConfig();
    return this.#loss.refusedBuckets.some((name) => {
      // `sources`: the current replicas that are not declared dead. `gaining`: those that a rebalance adds.
      const bucket = buckets.get(name);
      if (bucket === undefined || !layout.sources(partition, bucket).includes(this.#self))
        return false;
      return layout.gaining(partition, bucket).length > 0;
    });
  }

  /** Called when the cluster configuration has changed, or is confirmed to be the newest. */
  onConfig(): void {
    this.#review().catch((err: unknown) =>
      this.#modules.telemetry.log.warn({ err }, "could not store the buckets that have lost data"),
    );
  }

  /** Determines the affected buckets if that is still to do, drops those that were removed, and stores any change. */
  async #review(): Promise<void> {
    const { clusterConfig, isBehind, put } = this.#modules;
    const config = clusterConfig();
    const before = this.#loss;
    const wasAssessed = this.#isAssessed;
    const refused = wasAssessed
      ? before.refusedBuckets
      : [...soleBuckets(config, this.#self), ...before.undefinedBuckets.map(({ name }) => name)];
    const undefinedBuckets = before.undefinedBuckets.filter(
      ({ name }) => !isDefinedOrRemoved(config, name),
    );
    const refusedBuckets = refused.filter(
      (name) => config.buckets.has(name) || undefinedBuckets.some((one) => one.name === name),
    );
    this.#loss = { refusedBuckets, undefinedBuckets };
    this.#refused = new Set(refusedBuckets);
    const affected = new Set([...refusedBuckets, ...undefinedBuckets.map(({ name }) => name)]);
    this.#modules.telemetry.metrics.dataLossBuckets.with().set(affected.size);
    if (wasAssessed) {
      // The lists only shrink, so equal sizes mean that nothing has changed.
      if (sizeOf(this.#loss) === sizeOf(before)) return;
    } else {
      // A peer's newer configuration may have more buckets. The next call tries again.
      if (isBehind()) return;
      this.#isAssessed = true;
      this.#logLoss();
    }
    await put(assessedLossWrite(this.#loss));
  }

  #logLoss(): void {
    if (isEmpty(this.#loss)) return;
    this.#modules.telemetry.log.error(
      { ...this.#loss },
      "this node may have lost data that no other replica has; `kv status` says what to do",
    );
  }
}

/** The buckets that have a partition with no replica but this node. */
function soleBuckets({ buckets, layout }: ClusterConfig, self: NodeId): readonly BucketName[] {
  const partitions = Array.from({ length: layout.partitionCount }, (_, partition) => partition);
  return [...buckets].flatMap(([name, bucket]) => {
    const isSole = partitions.some((partition) => {
      const sources = layout.sources(partition, bucket);
      return sources.length === 1 && sources[0] === self;
    });
    return isSole ? [name] : [];
  });
}

/** Reads one record of each bucket in each partition. A node with peers gets the definitions from them instead. */
async function findUndefinedBuckets(
  self: NodeId,
  { clusterConfig, storage }: ResyncStateModules,
): Promise<readonly UndefinedBucket[]> {
  const config = clusterConfig();
  if (config.layout.others(self).length > 0) return [];
  const found = new Map<BucketName, UndefinedBucket>();
  const end = recordKeyPrefix(PARTITION_COUNT);
  // Terminates because keys only increase.
  for (let after = recordKeyPrefix(0); ;) {
    const [entry] = (await storage.scan({ after, before: end }, { entriesMax: 1, bytesMax: 1 }))
      .entries;
    if (entry === undefined) return [...found.values()];
    after = entry.key;
    const key = parseRecordKey(entry.key);
    const record = key && decodeRecord(key, entry.value);
    if (key === undefined || record?.kind !== "record") continue;
    const name = bucketOfRecordKey(key);
    // The byte after the bucket's name says how many segments of a key form its partition key; 0 if it has none.
    const partitionSegments = key[bucketNameEnd(key)] ?? 0;
    if (!isDefinedOrRemoved(config, name) && !isHistoryKey(key))
      found.set(name, { name, mode: record.mode, partitionSegments });
    // Skips the rest of this bucket in this partition.
    after = recordKeysOf(partitionOfRecordKey(key), name).before;
  }
}

/**
 * Whether the configuration defines the bucket, or certainly has removed it. A name in `removed` is certain only while
 * names cannot be reused (`removals` is undefined). Otherwise a later, lost configuration may have created it again.
 */
function isDefinedOrRemoved(
  { buckets, removals, removed }: ClusterConfig,
  name: BucketName,
): boolean {
  return buckets.has(name) || (removals === undefined && removed.has(name));
}

function sizeOf({ refusedBuckets, undefinedBuckets }: SalvageLoss): number {
  return refusedBuckets.length + undefinedBuckets.length;
}

function isEmpty(loss: SalvageLoss): boolean {
  return sizeOf(loss) === 0;
}

function assessedLossWrite(loss: SalvageLoss): StorageWrite {
  return { key: LOSS_KEY, value: isEmpty(loss) ? undefined : encodeMeta(LOSS_KEY, loss) };
}

function parseLoss(value: unknown): SalvageLoss {
  if (!isLoss(value)) throw damagedEntry("salvage loss");
  return value;
}

function isLoss(value: unknown): value is SalvageLoss {
  const fields = fieldsOf(value);
  return ["refusedBuckets", "undefinedBuckets"].every((name) => Array.isArray(fields?.get(name)));
}
