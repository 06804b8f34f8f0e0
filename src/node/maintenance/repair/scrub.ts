import type { ReplicaResponse } from "../../../core/response.ts";
import type { BucketProperties } from "../../../core/buckets/bucket.ts";
import { equalBytes, latin1, latin1Text } from "../../../core/encoding/bytes.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../../core/hlc.ts";
import type { BucketName, Key, NodeId } from "../../../core/ids.ts";
import { mergePages } from "../../../core/listing/merge-pages.ts";
import { replicaGroups, type ReplicaGroup } from "../../../core/listing/replica-groups.ts";
import type { ListResponse } from "../../../core/messages/list.ts";
import {
  bucketOfRecordKey,
  recordKey,
  type RecordKey,
  type PlacedBucket,
} from "../../../core/record-key.ts";
import { storesExpiredValue, isCollectable } from "../../../core/version/gc-eligibility.ts";
import type { KvRecord } from "../../../core/version/record.ts";
import type { ClientLoad } from "../../background/client-load.ts";
import type { CommitQueue } from "../../replica/store/commit-queue.ts";
import { ResumableScan, type ResumableScanModules } from "../resumable-scan.ts";
import { Worker } from "../../background/worker.ts";
import type { AntiEntropyOptions } from "./anti-entropy-options.ts";
import { CollectionPace } from "../tombstone-gc/collection-pace.ts";
import type { SyncBarrier } from "./sync-barrier.ts";
import type { TombstoneGc, TombstoneGcOptions } from "../tombstone-gc/tombstone-gc.ts";
import { Repairs, type RepairModules } from "./repairs.ts";
import { bucketWatermark } from "../../../core/mirror/mirror.ts";
import { locksKey } from "../../../core/version/strong/intent.ts";
import { rangesOf } from "../../../core/layout/replica-set.ts";

/** The timeout for the replicas' responses for one page. */
const PAGE_MS_MAX = 10_000;
/** The polling interval and the time limit while waiting for reconnected peers to respond to heartbeats. */
const RECONNECT_POLL_MS = 1_000;
const RECONNECT_MS_MAX = 30_000;
/**
 * A pass stores its position after each time slice, so a restart costs at most one. Within these limits a time slice
 * takes a twelfth of `forgetAfterMs`, the retention time of tombstones, so that a short retention gives short time
 * slices.
 */
const TIME_SLICE_MS = { min: 2_000, max: 300_000 };
/** After this many failures, a pass that only repairs comes first, so that one bad key does not starve all others. */
const TIME_SLICE_ATTEMPTS_MAX = 3;

interface ScrubModules extends RepairModules, ResumableScanModules {
  /** See `Environment.isRepairPaused`. */
  readonly isRepairPaused?: (() => boolean) | undefined;
  /**
   * Encloses a time slice. `open` notes the members' state; `close` flushes them, and says whether the time slice
   * counts.
   */
  readonly barrier: Pick<SyncBarrier, "close" | "open">;
  readonly clientLoad: Pick<ClientLoad, "checkBusy">;
  readonly commits: Pick<CommitQueue, "addedShortLived" | "put">;
  readonly tombstoneGc: TombstoneGc;
}

/** The next page to compare. Buckets are compared in the order of their names. */
interface Position {
  readonly bucket: string;
  /** The index of the group of partitions with the same replicas. */
  readonly group: number;
  /** Set once the group has turned out to need more than one page. */
  readonly partition?: number;
  /** The last key compared in `partition`, as Latin-1 text. */
  readonly after?: string;
}

const START: Position = { bucket: "", group: 0 };

/**
 * The progress of the passes that tombstone GC relies on. A pass begins at a write fence, say 200: all replicas reject
 * new writes up to that timestamp. When the pass is complete, the replicas are therefore equal up to 200 for good. Once
 * every member has completed such a pass, the GC watermark can rise to 200, and tombstones up to it are collected.
 *
 * The evidence stays valid after a restart, because `SyncBarrier` makes every member flush what a time slice has
 * compared.
 */
interface Evidence {
  /** The layout and the members' data directories, from `SyncBarrier`. Evidence from another scope is discarded. */
  readonly scope: string;
  /** The write fence at which the last complete pass began. */
  readonly compared: HlcTimestamp;
  /** The pass in progress. The keys before `next` have been compared, and their replicas are equal up to `fence`. */
  readonly pass?: { readonly fence: HlcTimestamp; readonly next: Position };
}

/**
 * - `at-last-key`: the time slice reached the last key, which ends this run. If it failed, the next run repeats it.
 * - `keys-left`: the run goes on with the next time slice, or repeats a failed one.
 */
type TimeSliceEnd = "at-last-key" | "keys-left";

/** How many replicas returned a page, and how many rejected the request because the page contains corrupt data. */
interface PageCounts {
  readonly intact: number;
  readonly damaged: number;
}

/** The part of a bucket that lies in partitions with the same replicas. */
interface PartitionGroup extends PlacedBucket, ReplicaGroup {
  /** With fewer responses there is nothing to compare. */
  readonly responsesMin: number;
}

/**
 * The scrub: a slow pass over all keys that finds replicas that differ, without waiting for a client to read them
 * (anti-entropy: Demers et al., PODC 1987). Each partition is compared by the first of its replicas that is up. The
 * replicas return record metadata page by page, as for a key listing. A key that differs is repaired by an ordinary
 * read from all replicas, so this class never overwrites anything itself.
 *
 * Hints and tree exchanges repair most differences sooner. But only the scrub reads every record, so only its passes
 * count as evidence for `TombstoneGc`.
 *
 * Invariant: a pass is reported to `TombstoneGc` only if it compared every key on all its replicas, and repaired every
 * difference. If it skipped one page of n3, which had missed a delete, the other replicas would collect the tombstone,
 * and n3's value would come back. A pass can take hours, so it advances in time slices of a few minutes. A time slice
 * with a gap (a missing response, a failed repair or an old transaction lock) is repeated. While a member is down, the
 * node runs passes that only repair, with a cursor of their own. See docs/design/003-anti-entropy.md.
 *
 * "Up" means `isPrompt`: the failure detector expects the node to respond quickly.
 */
export class Scrub extends Worker {
  /** Set while an operator waits for the GC watermark. */
  isUrgent = false;
  /** The runs of this worker that have ended, whether or not they completed a pass. */
  passes = 0;
  readonly pace: CollectionPace;
  readonly #timeSliceMs: number;
  /** The stored progress of the passes that count as evidence. */
  readonly #evidence: ResumableScan<Evidence>;
  /** The position of passes that only repair, because they cannot count as evidence. */
  readonly #repairOnlyCursor: ResumableScan<Position>;
  /** Consecutive failed attempts at a time slice that should count as evidence. */
  #failedTimeSlices = 0;
  readonly #modules: ScrubModules;
  readonly #repairs: Repairs;
  /** A pass is about to begin, and so also serves any request that arrives now. */
  #isAboutToBegin = false;
  /** So far in this time slice, all replicas of every key were compared, and all differences were repaired. */
  #isComplete = true;

  constructor(options: AntiEntropyOptions & TombstoneGcOptions, modules: ScrubModules) {
    super(modules, {
      name: "scrub",
      run: () => this.#run(),
      firstMs: 0,
      everyMs: options.antiEntropyEveryMs,
      isDisabled: options.antiEntropyKeysPerSecond === 0,
      isHeld: modules.isRepairPaused,
    });
    this.#modules = modules;
    this.#repairs = new Repairs(modules);
    // A `forgetAfterMs` of 0 turns tombstone collection off, and gives the longest time slices.
    this.#timeSliceMs = Math.min(
      Math.max(options.forgetAfterMs / 12 || Infinity, TIME_SLICE_MS.min),
      TIME_SLICE_MS.max,
    );
    this.#evidence = new ResumableScan("scrub-evidence", this, modules);
    this.#repairOnlyCursor = new ResumableScan("scrub", this, modules);
    this.pace = new CollectionPace(this, options, { ...modules, isRequested: () => this.isUrgent });
  }

  /** Requests a pass. Called when a peer has reconnected, because either node may have missed writes. */
  requestPass(): void {
    if (!this.#isAboutToBegin) this.wake();
  }

  async #run(): Promise<void> {
    this.#isAboutToBegin = true;
    await this.#waitForReconnected();
    this.#isAboutToBegin = false;
    this.pace.beginPass();
    while (!this.isStopped) {
      let end = await this.#evidenceTimeSlice();
      if (end === "no-evidence") end = await this.#repairOnlyTimeSlice();
      if (end === "at-last-key") break;
    }
    this.pace.endPass();
    this.passes += 1;
    this.#modules.telemetry.metrics.antiEntropyWalks.with().add();
  }

  /**
   * Waits for peers that are connected but not yet responding promptly. A busy node is slow just after its start, and
   * if this pass skipped it, it would have to wait for the next one.
   */
  async #waitForReconnected(): Promise<void> {
    const { clock, clusterConfig, replicas } = this.#modules;
    const until = clock.now() + RECONNECT_MS_MAX;
    const isReconnecting = (peer: NodeId): boolean =>
      replicas.isConnected(peer) && !replicas.isPrompt(peer);
    do await this.pause(RECONNECT_POLL_MS);
    while (
      !this.isStopped &&
      clock.now() < until &&
      clusterConfig().layout.others(replicas.self).some(isReconnecting)
    );
  }

  /**
   * Runs the next time slice of the pass that counts as evidence. The pass keeps the fence with which it began. A time
   * slice advances it only if it had no gap and `barrier.close` has succeeded.
   * @returns `no-evidence` if none can be gathered now
   */
  async #evidenceTimeSlice(): Promise<TimeSliceEnd | "no-evidence"> {
    const { barrier, tombstoneGc } = this.#modules;
    const stored = await this.#evidence.load();
    // Needed for every time slice: `onPassComplete` is ignored after a new layout or resync since this call.
    const fence = await tombstoneGc.beginPass();
    const opening = barrier.open();
    // There is no opening while a member is down or out of sync. That is not a failure of the time slice.
    if (opening === undefined) this.#failedTimeSlices = 0;
    if (opening === undefined || this.#failedTimeSlices >= TIME_SLICE_ATTEMPTS_MAX)
      return "no-evidence";
    const { scope } = opening;
    const known = stored?.scope === scope ? stored : { scope, compared: NO_TIMESTAMP };
    // After a restart, `TombstoneGc` learns of the last complete pass from the stored evidence.
    tombstoneGc.onPassComplete(known.compared);
    const pass = known.pass ?? { fence, next: START };
    // The write fences of some members are not known yet.
    if (pass.fence === NO_TIMESTAMP) return "no-evidence";
    const next = await this.#compareTimeSlice(pass.next);
    const isEntirePass = known.pass === undefined && next === undefined;
    const counts = this.#isComplete && !this.isStopped && (await barrier.close(opening, this));
    if (!counts) {
      // The stored position stays. Repeated failures lead to a pass that only repairs, to reach the other keys.
      if (!isEntirePass) this.#failedTimeSlices += 1;
      return next === undefined ? "at-last-key" : "keys-left";
    }
    this.#failedTimeSlices = 0;
    if (next !== undefined) {
      await this.#evidence.save({ ...known, pass: { ...pass, next } });
      return "keys-left";
    }
    // A pass of one time slice clears the stored evidence: after a restart, it is cheap to repeat.
    await this.#evidence.save(isEntirePass ? undefined : { scope, compared: pass.fence });
    tombstoneGc.onPassComplete(pass.fence);
    return "at-last-key";
  }

  async #repairOnlyTimeSlice(): Promise<TimeSliceEnd> {
    const next = await this.#compareTimeSlice((await this.#repairOnlyCursor.load()) ?? START);
    if (!this.isStopped) await this.#repairOnlyCursor.save(next);
    if (next !== undefined) return "keys-left";
    this.#failedTimeSlices = 0;
    return "at-last-key";
  }

  /** @returns where the next time slice begins; undefined after the last key */
  async #compareTimeSlice(from: Position): Promise<Position | undefined> {
    const until = this.clock.now() + this.#timeSliceMs;
    this.#isComplete = true;
    const buckets = [...this.#modules.clusterConfig().buckets].filter(
      ([name]) => name >= from.bucket,
    );
    for (const [bucket, properties] of buckets.toSorted(([a], [b]) => (a < b ? -1 : 1))) {
      const groups = this.#groupsToCompare(bucket, properties);
      let at = bucket === from.bucket ? from : { bucket, group: 0 };
      for (let group = groups[at.group]; group !== undefined; group = groups[at.group]) {
        if (this.isStopped || this.clock.now() >= until) return at;
        at = await this.#comparePage(group, at);
      }
    }
    return undefined;
  }

  /**
   * The partitions that this node compares: those for which it is the first replica that is up. `layout.sources`
   * excludes a node that is only gaining a partition, because it has yet to copy it.
   */
  #groupsToCompare(bucket: BucketName, properties: BucketProperties): readonly PartitionGroup[] {
    const { mode, n } = properties;
    const { clusterConfig, replicas } = this.#modules;
    const { layout } = clusterConfig();
    const replicasOf = (partition: number): readonly NodeId[] => layout.sources(partition, { n });
    const isFirstLiveReplica = (partition: number): boolean =>
      replicasOf(partition).find((node) => replicas.isPrompt(node)) === replicas.self;
    const groups = replicaGroups(replicasOf).map(({ partitions, replicas: nodes }) => ({
      bucket,
      replicas: nodes,
      partitions: partitions.filter(isFirstLiveReplica),
      // A single replica cannot differ, but in `siblings` and `strong` buckets a repair also removes expired values.
      responsesMin: nodes.length === 1 && mode !== "lww" ? 1 : 2,
    }));
    return rangesOf(properties).flatMap((partitionSegments) =>
      groups.map((group) => ({ ...group, partitionSegments })),
    );
  }

  /** @returns the position of the next page */
  async #comparePage(group: PartitionGroup, at: Position): Promise<Position> {
    const { bucket, partition: from = 0 } = at;
    const nextGroup = { bucket, group: at.group + 1 };
    const partition = group.partitions.find((one) => one >= from);
    if (partition === undefined) return nextGroup;
    // Most buckets are small, so try one page for all partitions of the group. If it does not reach the last key, start
    // again, one partition at a time.
    if (at.partition === undefined)
      return (await this.#compareWithRetry(group, undefined)) === undefined
        ? nextGroup
        : { ...at, partition };
    const after =
      partition === from && at.after !== undefined ? (latin1(at.after) as Key) : undefined;
    const through = await this.#compareWithRetry({ ...group, partitions: [partition] }, after);
    return through === undefined
      ? { bucket, group: at.group, partition: partition + 1 }
      : { bucket, group: at.group, partition, after: latin1Text(through) };
  }

  /** Compares the partitions one by one. The position is never stored: `group` only turns from 0 to 1 at the end. */
  async #compareEachPartition(group: PartitionGroup): Promise<void> {
    let at: Position = { bucket: group.bucket, group: 0, partition: 0 };
    while (at.group === 0 && !this.isStopped) at = await this.#comparePage(group, at);
  }

  /**
   * Runs {@link #compareOnce}, and retries once if that made the time slice incomplete. A replica that was briefly busy
   * must not invalidate the whole time slice.
   */
  async #compareWithRetry(group: PartitionGroup, after: Key | undefined): Promise<Key | undefined> {
    const wasComplete = this.#isComplete;
    const through = await this.#compareOnce(group, after);
    // Both true: this page had no gap. Both false: an earlier page has already spoilt the time slice.
    if (this.#isComplete === wasComplete || this.isStopped) return through;
    await this.#waitForReconnected();
    this.#isComplete = true;
    return this.#compareOnce(group, after);
  }

  /**
   * Compares the next page of keys, repairs those that differ, then pauses.
   * @returns the last key compared; undefined when there are no more, or too few replicas respond.
   */
  async #compareOnce(group: PartitionGroup, after: Key | undefined): Promise<Key | undefined> {
    const { clock } = this.#modules;
    const begun = clock.now();
    const responses = await this.#request(group, after);
    const tookMs = clock.now() - begun;
    const { keys, through } = await this.#compareResponses(group, responses);
    await this.pace.pace({ records: keys, sharedBy: group.replicas.length, tookMs });
    return through;
  }

  async #compareResponses(
    group: PartitionGroup,
    responses: readonly ReplicaResponse<ListResponse>[],
  ): Promise<{ readonly keys: number; readonly through: Key | undefined }> {
    const { metrics } = this.#modules.telemetry;
    const pages = responses.flatMap((it) => (it.kind === "ok" ? [it.value] : []));
    // A rejection does not say which keys are corrupt. The replica finds them when each key is read individually.
    const damaged = responses.filter(
      (it) => it.kind !== "ok" && it.reason === "damaged-record",
    ).length;
    if (pages.length < group.replicas.length) this.#noteGap(group.bucket);
    if (pages.length + damaged < group.responsesMin) return { keys: 0, through: undefined };
    // Every responding replica has rejected the page as corrupt, so no key is known. They are probably not all corrupt
    // in the same partition, so single partitions can still be repaired. The gap remains.
    if (pages.length === 0 && group.partitions.length > 1) await this.#compareEachPartition(group);
    const { entries, through } = mergePages(pages);
    const toRepair: RecordKey[] = [];
    for (const { key, values } of entries) {
      if (values.some((record) => this.#holdsBackWatermark(record))) this.#isComplete = false;
      const state = damaged > 0 ? "different" : this.#classify(group, values, pages.length);
      metrics.antiEntropyKeys.with(state).add();
      if (state !== "alike") toRepair.push(recordKey(group.bucket, key, group.partitionSegments));
    }
    await this.#repair(toRepair, { intact: pages.length, damaged });
    return { keys: entries.length, through };
  }

  /**
   * A transaction's version gets its intent's timestamp, however late it is applied. The GC watermark guarantees that
   * no version below it is still to come, so it must not pass an intent. Otherwise a mirror would drop the version as
   * too old.
   */
  #holdsBackWatermark(record: KvRecord): boolean {
    if (record.mode !== "strong") return false;
    const { highestFence } = this.#modules.tombstoneGc;
    return record.intents.some((intent) => locksKey(intent) && intent.timestamp <= highestFence);
  }

  /**
   * Compares the records of one key. `responded` counts the replicas that returned a page, with the key or without.
   *
   * - `alike`: no repair is needed. A replica that has already garbage-collected the key does not count as different.
   * - `different`: the records differ, or a replica lacks one that it should have.
   * - `expired`: the records are equal, but hold a value that expired long ago and that garbage collection will not
   *   remove. The replicas cannot drop it independently, so a repair removes it from all of them together. An `lww`
   *   record needs none: once its only version has expired, all of it is collected.
   *
   * Each member has its own GC watermark. All have reached `clusterWatermark`, so what expired before it has expired
   * by every clock. None is above `highestWatermark`. `bucketWatermark` lowers either while a mirror may still deliver
   * older records, and `watermarkFor` gives zero until collection is enabled for the mode.
   */
  #classify(
    { bucket }: PartitionGroup,
    [first, ...others]: readonly KvRecord[],
    responded: number,
  ): "alike" | "different" | "expired" {
    const { clusterConfig, tombstoneGc } = this.#modules;
    const mirror = clusterConfig().mirrors?.get(bucket);
    const clusterWatermark = bucketWatermark(mirror, tombstoneGc.clusterWatermark);
    if (first === undefined) return "different";
    if (!others.every(({ bytes }) => equalBytes(bytes, first.bytes))) return "different";
    // `watermark` decides whether a replica that lacks the key may have collected it. A peer can learn of a new cluster
    // watermark before this node, and collect a `strong` record (a register) that still looks too young here. A repair
    // would write it back with a new ballot, which restarts its retention. So registers use `highest`, above which no
    // replica has collected anything.
    const highest = bucketWatermark(mirror, tombstoneGc.highestWatermark);
    const watermark = tombstoneGc.watermarkFor(
      first.mode,
      first.mode === "strong" ? highest : clusterWatermark,
    );
    // A missing record is a difference unless it is old enough to have been collected there.
    const isMissingSomewhere = others.length < responded - 1;
    if (isMissingSomewhere && !isCollectable(first, watermark)) return "different";
    // All copies are equal. What remains is whether an expired value needs a repair, or garbage collection removes it.
    if (first.mode === "strong" && tombstoneGc.collectsRegisters) return "alike";
    // Garbage collection is about to delete the record, values and all, unless a change feed or a history keeps it.
    const { changesSince, historySeconds } = clusterConfig().buckets.get(bucket) ?? {};
    const keepsRecord = (changesSince ?? historySeconds) !== undefined;
    if (first.mode === "siblings" && !keepsRecord && isCollectable(first, watermark))
      return "alike";
    return storesExpiredValue(first, clusterWatermark) ? "expired" : "alike";
  }

  #request(
    { bucket, partitionSegments, partitions, replicas: nodes }: PartitionGroup,
    after: Key | undefined,
  ): Promise<readonly ReplicaResponse<ListResponse>[]> {
    const { clock, replicas } = this.#modules;
    const range = { bucket, partitionSegments, prefix: new Uint8Array(), after };
    // `withRecent` includes each record's recent write ids, in which replicas can differ too.
    const request = { range, partitions, entriesMax: this.pace.pageRecords, withRecent: true };
    const deadline = clock.now() + PAGE_MS_MAX;
    const responseOf = (node: NodeId): Promise<ReplicaResponse<ListResponse>> =>
      new Promise((resolve) => {
        replicas.of(node).list(request, deadline, resolve);
      });
    return Promise.all(nodes.filter((node) => replicas.isPrompt(node)).map(responseOf));
  }

  /**
   * Marks the time slice as incomplete, unless the bucket has one replica: no other could bring a deleted value back.
   */
  #noteGap(bucket: BucketName): void {
    const properties = this.#modules.clusterConfig().buckets.get(bucket);
    if (properties !== undefined && properties.n > 1) this.#isComplete = false;
  }

  async #repair(keys: readonly RecordKey[], counts: PageCounts): Promise<void> {
    await this.#repairs.run(keys, {
      repair: (key) => this.#repairKey(key, counts),
      onFailure: (key, error) => {
        this.noteFailure(error);
        this.#noteGap(bucketOfRecordKey(key));
      },
      isEnded: () => this.isStopped,
    });
  }

  /**
   * Reads the key from as many replicas as responded. A corrupt record may be beyond repair, as with W=1, and must not
   * block the repair of the others. So after a failure, a read needs only `intact` responses, if that is two or more.
   * @returns the size of the record in bytes
   */
  async #repairKey(key: RecordKey, { intact, damaged }: PageCounts): Promise<number> {
    const { repair } = this.#modules;
    try {
      return await repair(key, intact + damaged);
    } catch (error) {
      if (damaged === 0 || intact < 2) throw error;
      return await repair(key, intact);
    }
  }
}
