import { fieldsOf } from "../../core/encoding/json-fields.ts";
import type { BucketName, NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import {
  bucketNameEnd,
  bucketOfRecordKey,
  parseRecordKey,
  partitionOfRecordKey,
  recordKeyPrefix,
  recordKeysOf,
} from "../../core/record-key.ts";
import { decodeRecord } from "../../core/version/record.ts";
import type { SalvageLoss, UndefinedBucket } from "../../ports/node-view.ts";
import type { StorageWrite } from "../../ports/storage.ts";
import { damagedEntry, decodeMeta, encodeMeta, metaKey } from "../store/meta.ts";
import type { ResyncStateModules, ResyncStateOptions } from "./resync-state.ts";

export const LOSS_KEY = metaKey("salvage-loss");
/** The value of the entry until the node has determined which buckets the loss affects. */
const UNASSESSED = "unassessed";
const NO_LOSS: SalvageLoss = { refusedBuckets: [], undefinedBuckets: [] };

/** Stored by a salvage that may have lost acknowledged writes. Releases up to 0.7.0 ignore it, and keep it. */
export function lossWrite(): StorageWrite {
  return { key: LOSS_KEY, value: encodeMeta(LOSS_KEY, UNASSESSED) };
}

/**
 * Tracks the buckets whose only replica is this node, after a salvage (a copy of what was intact in its corrupt
 * database) may have lost writes. No resync can restore those writes, and a read would silently return an old value or
 * none. So the replica refuses these buckets until an operator starts it with `--accept-data-loss`.
 *
 * The salvage stores an entry before its first record, which says only that writes may be lost. As soon as the node
 * knows the newest cluster configuration, it replaces that entry with the names of the affected buckets. So a bucket
 * that is created later is served, and raising N does not end the refusal. A single node may also have lost the
 * configuration itself: its `undefinedBuckets` have records, but no definition.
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
    // Accepting the loss ends the refusals. Undefined buckets stay listed until an operator creates them again.
    if (acceptDataLoss && bytes !== undefined) {
      loss = { ...loss, refusedBuckets: [] };
      await modules.put(entryWrite(loss));
    }
    const copies = new SoleCopies(id, modules, { loss, isAssessed: isAssessed || acceptDataLoss });
    await copies.#review();
    // Otherwise `#review` logs the loss when it has assessed it.
    if (isAssessed || acceptDataLoss) copies.#logLoss();
    return copies;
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

  /** Whether a rebalance moves a refused bucket's partition to another node, which would then serve the old data. */
  isMovingAway(partition: number): boolean {
    const { buckets, layout } = this.#modules.clusterConfig();
    return this.#loss.refusedBuckets.some((name) => {
      // `sources` are the replicas from which a rebalance copies the partition, and `gaining` those that copy it.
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
    const undefinedBuckets = before.undefinedBuckets.filter(({ name }) => !isKnown(config, name));
    const refusedBuckets = refused.filter(
      (name) => config.buckets.has(name) || undefinedBuckets.some((one) => one.name === name),
    );
    this.#loss = { refusedBuckets, undefinedBuckets };
    this.#refused = new Set(refusedBuckets);
    const affected = new Set([...refusedBuckets, ...undefinedBuckets.map(({ name }) => name)]);
    this.#modules.telemetry.metrics.dataLossBuckets.with().set(affected.size);
    // An assessed loss only shrinks, so the same size means no change. A first assessment is stored only under the
    // newest configuration, because an outdated one may lack buckets. Until then it applies in memory, and is repeated.
    if (wasAssessed ? sizeOf(this.#loss) === sizeOf(before) : isBehind()) return;
    this.#isAssessed = true;
    if (!wasAssessed) this.#logLoss();
    await put(entryWrite(this.#loss));
  }

  #logLoss(): void {
    if (isEmpty(this.#loss)) return;
    this.#modules.telemetry.log.error(
      { ...this.#loss },
      "a salvage may have lost data that no other replica has; `kv status` says what to do",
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
  const before = recordKeyPrefix(PARTITION_COUNT);
  // Terminates because keys only increase.
  for (let after = recordKeyPrefix(0); ;) {
    const [entry] = (await storage.scan({ after, before }, { entriesMax: 1, bytesMax: 1 })).entries;
    if (entry === undefined) return [...found.values()];
    after = entry.key;
    const key = parseRecordKey(entry.key);
    const record = key && decodeRecord(key, entry.value);
    if (key === undefined || record?.kind !== "record") continue;
    const name = bucketOfRecordKey(key);
    // The byte after the bucket's name says how many segments of a key form its partition key; 0 if it has none.
    const partitionSegments = key[bucketNameEnd(key)] ?? 0;
    if (!isKnown(config, name)) found.set(name, { name, mode: record.mode, partitionSegments });
    // Skips the rest of this bucket in this partition: `before` is the end of its key range.
    after = recordKeysOf(partitionOfRecordKey(key), name).before;
  }
}

/**
 * Whether the configuration defines the bucket, or certainly has removed it. Where removed names can be reused
 * (`removals`), a configuration that the salvage lost may have created the bucket again.
 */
function isKnown({ buckets, removals, removed }: ClusterConfig, name: BucketName): boolean {
  return buckets.has(name) || (removals === undefined && removed.has(name));
}

function sizeOf({ refusedBuckets, undefinedBuckets }: SalvageLoss): number {
  return refusedBuckets.length + undefinedBuckets.length;
}

function isEmpty(loss: SalvageLoss): boolean {
  return sizeOf(loss) === 0;
}

function entryWrite(loss: SalvageLoss): StorageWrite {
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
