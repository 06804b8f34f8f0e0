import type { ReplicaResponse } from "../../core/response.ts";
import type { BucketProperties } from "../../core/buckets/bucket.ts";
import { equalBytes } from "../../core/encoding/bytes.ts";
import type { BucketName, Key, NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { mergePages } from "../../core/listing/merge-pages.ts";
import { replicaGroups } from "../../core/listing/replica-groups.ts";
import type { ListResponse } from "../../core/messages/list.ts";
import { bucketOfRecordKey, recordKey } from "../../core/record-key.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { hasExpired, isCollectable } from "../../core/version/gc-eligibility.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Replicas } from "../../ports/replicas.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { Pauses } from "../pauses.ts";
import type { TombstoneGc } from "../tombstone-gc/tombstone-gc.ts";
import { Repairs } from "./repairs.ts";

/** Keys compared at a time. The number is small because a node does nothing else while it compares them. */
const PAGE_KEYS = 250;
/** Longest wait for what the replicas hold of one page. */
const PAGE_MS_MAX = 10_000;
/** The rest after a page, as a multiple of its time: keys with large values, or in many partitions, cost more. */
const REST_PER_PAGE = 9;
const REST_MS_MAX = 5_000;
/** Peers that are back first get time to answer heartbeats: they are looked at so often, and for so long. */
const RETURN_MS = 1_000;
const RETURN_MS_MAX = 30_000;

export interface AntiEntropyOptions {
  /** 0: replicas are never compared. */
  readonly antiEntropyKeysPerSecond: number;
  readonly antiEntropyEveryMs: number;
}

interface AntiEntropyModules {
  readonly clock: Clock;
  readonly document: () => ClusterConfig;
  readonly tombstoneGc: TombstoneGc;
  readonly replicas: Replicas;
  /**
   * Reads the key from this many replicas, which repairs those that differ.
   * @returns how many bytes its record has
   * @throws KvError as a read does
   */
  readonly repair: (key: RecordKey, replicas: number) => Promise<number>;
  readonly telemetry: Telemetry;
}

/** How many replicas answered with a page, and how many refused because something in it is damaged. */
interface Told {
  readonly whole: number;
  readonly damaged: number;
}

/** The part of a bucket that lies in partitions with the same replicas. */
interface Stretch {
  readonly bucket: BucketName;
  /** With fewer answers there is nothing to do. */
  readonly responsesMin: number;
  readonly replicas: readonly NodeId[];
  readonly partitions: readonly number[];
}

/**
 * Finds the keys on which replicas differ, without waiting for somebody to read them (anti-entropy: Demers et al.,
 * PODC 1987; Dynamo, section 4.7). It only finds them. Reading such a key from all its replicas then repairs them,
 * as any other read does, so nothing here can overwrite anything.
 *
 * Each partition is compared by the first of its replicas that is up. The replicas answer with outlines of what
 * they hold, page by page, as for a listing. docs/design/003-anti-entropy.md has the reasons and the costs.
 */
export class AntiEntropy {
  readonly #options: AntiEntropyOptions;
  readonly #modules: AntiEntropyModules;
  readonly #pauses: Pauses;
  readonly #repairs: Repairs;
  /** The pause between two comparisons, which ends early when a peer comes back. */
  #rest: Pauses;
  /** A peer came back after the comparison under way had begun. */
  #isDue = false;
  /** So far in this comparison, all replicas of each key were compared and, where they differed, repaired. */
  #isComplete = true;

  constructor(options: AntiEntropyOptions, modules: AntiEntropyModules) {
    this.#options = options;
    this.#modules = modules;
    this.#pauses = new Pauses(modules.clock);
    this.#repairs = new Repairs(modules);
    this.#rest = new Pauses(modules.clock);
  }

  start(): void {
    if (this.#options.antiEntropyKeysPerSecond > 0) void this.#run();
  }

  /** A peer is connected again: it may have missed writes, or this node may have. */
  returned(): void {
    this.#isDue = true;
    this.#rest.end();
  }

  /** Requests under way end when they are answered. */
  stop(): void {
    this.#pauses.end();
    this.#rest.end();
  }

  async #run(): Promise<void> {
    const { clock, tombstoneGc, telemetry } = this.#modules;
    while (!this.#pauses.ended) {
      await this.#untilBack();
      this.#isDue = false;
      this.#isComplete = true;
      const fence = await tombstoneGc.begin();
      await this.#compareAll();
      if (this.#isComplete && !this.#pauses.ended) tombstoneGc.compared(fence);
      telemetry.metrics.antiEntropyWalks.with().add();
      if (this.#isDue || this.#pauses.ended) continue;
      this.#rest = new Pauses(clock);
      await this.#rest.pause(this.#options.antiEntropyEveryMs);
    }
  }

  /**
   * Waits for peers that are connected but are not prompt yet. A busy node answers late just after its
   * start, and if it were left out now it would have to wait for the next comparison.
   */
  async #untilBack(): Promise<void> {
    const { clock, document, replicas } = this.#modules;
    const until = clock.now() + RETURN_MS_MAX;
    const isComing = (peer: NodeId): boolean =>
      replicas.isConnected(peer) && !replicas.isPrompt(peer);
    do await this.#pauses.pause(RETURN_MS);
    while (
      !this.#pauses.ended &&
      clock.now() < until &&
      document().layout.others(replicas.self).some(isComing)
    );
  }

  async #compareAll(): Promise<void> {
    const { buckets } = this.#modules.document();
    for (const [bucket, properties] of buckets) {
      for (const stretch of this.#stretches(bucket, properties)) {
        if (this.#pauses.ended) return;
        // Most buckets are small: one page holds all that they have in these partitions.
        if ((await this.#compare(stretch, undefined)) !== undefined)
          await this.#compareApart(stretch);
      }
    }
  }

  /**
   * What this node compares: the partitions of which it is the first replica that is up. A node that is only
   * becoming a replica is left out, because it has yet to copy the partition.
   */
  #stretches(bucket: BucketName, { mode, n }: BucketProperties): readonly Stretch[] {
    const { document, replicas } = this.#modules;
    const { layout } = document();
    const replicasOf = (partition: number): readonly NodeId[] => layout.sources(partition, { n });
    const isFirst = (partition: number): boolean =>
      replicasOf(partition).find((node) => this.#modules.replicas.isPrompt(node)) === replicas.self;
    return replicaGroups(replicasOf)
      .map(({ partitions, replicas: nodes }) => ({
        bucket,
        replicas: nodes,
        partitions: partitions.filter(isFirst),
        // A lone replica differs from nobody, but its records of these modes may have to give up what has expired.
        responsesMin: nodes.length === 1 && mode !== "lww" ? 1 : 2,
      }))
      .filter(({ partitions }) => partitions.length > 0);
  }

  /** Compares the partitions one by one. */
  async #compareApart(stretch: Stretch): Promise<void> {
    for (const partition of stretch.partitions) {
      await this.#compareThrough({ ...stretch, partitions: [partition] });
    }
  }

  async #compareThrough(stretch: Stretch): Promise<void> {
    let after: Key | undefined;
    // The loop ends, because each page reaches further than the one before.
    do {
      if (this.#pauses.ended) return;
      after = await this.#compare(stretch, after);
    } while (after !== undefined);
  }

  /**
   * Runs {@link #compareOnce}, and runs it again if that left the first gap in the comparison: a replica that was busy
   * for a moment must not spoil the whole comparison.
   */
  async #compare(stretch: Stretch, after: Key | undefined): Promise<Key | undefined> {
    const wasComplete = this.#isComplete;
    const through = await this.#compareOnce(stretch, after);
    if (this.#isComplete === wasComplete || this.#pauses.ended) return through;
    await this.#untilBack();
    this.#isComplete = true;
    return this.#compareOnce(stretch, after);
  }

  /**
   * Compares the next keys, repairs those that differ, then rests.
   * @returns the last key compared; undefined when there are no more, or too few replicas answer.
   */
  async #compareOnce(stretch: Stretch, after: Key | undefined): Promise<Key | undefined> {
    const { clock } = this.#modules;
    const begun = clock.now();
    const answers = await this.#ask(stretch, after);
    const restMs = Math.min(REST_PER_PAGE * (clock.now() - begun), REST_MS_MAX);
    const { keys, through } = await this.#compareResponses(stretch, answers);
    await this.#pauses.pause(
      Math.max(restMs, (1_000 * keys) / this.#options.antiEntropyKeysPerSecond),
    );
    return through;
  }

  async #compareResponses(
    stretch: Stretch,
    answers: readonly ReplicaResponse<ListResponse>[],
  ): Promise<{ readonly keys: number; readonly through: Key | undefined }> {
    const { metrics } = this.#modules.telemetry;
    const pages = answers.flatMap((it) => (it.kind === "ok" ? [it.value] : []));
    // A replica that refused does not say which keys are damaged: it finds out when it is asked for each of them.
    const damaged = answers.filter(
      (it) => it.kind !== "ok" && it.reason === "damaged-record",
    ).length;
    if (pages.length < stretch.replicas.length) this.#missed(stretch.bucket);
    if (pages.length + damaged < stretch.responsesMin) return { keys: 0, through: undefined };
    // Each replica that answered has damage somewhere, but hardly all of them in the same partitions.
    if (pages.length === 0 && stretch.partitions.length > 1) await this.#compareApart(stretch);
    const { entries, through } = mergePages(pages);
    const due = entries.filter(({ values }) => {
      const state = damaged > 0 ? "different" : this.#judge(values, pages.length);
      metrics.antiEntropyKeys.with(state).add();
      return state !== "alike";
    });
    await this.#repair(
      due.map(({ key }) => recordKey(stretch.bucket, key)),
      { whole: pages.length, damaged },
    );
    return { keys: entries.length, through };
  }

  /**
   * Compares what `replicas` hold of a key. Those that have forgotten it already make no difference. Where all hold a
   * value that expired long ago, they cannot forget it each on its own: a repair takes it out of all records at once.
   */
  #judge(
    [first, ...others]: readonly KvRecord[],
    replicas: number,
  ): "alike" | "different" | "expired" {
    const { clusterWatermark } = this.#modules.tombstoneGc;
    if (first === undefined) return "different";
    if (!others.every(({ bytes }) => equalBytes(bytes, first.bytes))) return "different";
    if (others.length < replicas - 1 && !isCollectable(first, clusterWatermark)) return "different";
    return hasExpired(first, clusterWatermark) ? "expired" : "alike";
  }

  #ask(
    { bucket, partitions, replicas: nodes }: Stretch,
    after: Key | undefined,
  ): Promise<readonly ReplicaResponse<ListResponse>[]> {
    const { clock, replicas } = this.#modules;
    const range = { bucket, prefix: new Uint8Array(), after };
    const request = { range, partitions, entriesMax: PAGE_KEYS, withRecent: true };
    const deadline = clock.now() + PAGE_MS_MAX;
    const responseOf = (node: NodeId): Promise<ReplicaResponse<ListResponse>> =>
      new Promise((resolve) => {
        replicas.of(node).list(request, deadline, resolve);
      });
    return Promise.all(
      nodes.filter((node) => this.#modules.replicas.isPrompt(node)).map(responseOf),
    );
  }

  /**
   * Notes a gap. It matters only where deletes are forgotten, which are lww buckets, or where followers rely on the
   * replicas' being alike, and where there is more than one replica to compare.
   */
  #missed(bucket: BucketName): void {
    const properties = this.#modules.document().buckets.get(bucket);
    if (properties === undefined || properties.n === 1) return;
    if (properties.mode === "lww" || properties.changes === "on") this.#isComplete = false;
  }

  async #repair(keys: readonly RecordKey[], told: Told): Promise<void> {
    await this.#repairs.run(keys, {
      repair: (key) => this.#bringTogether(key, told),
      onFailure: (key) => this.#missed(bucketOfRecordKey(key)),
      isEnded: () => this.#pauses.ended,
    });
  }

  /** A replica whose record is damaged, perhaps for good (W = 1), must not keep the others from being repaired. */
  async #bringTogether(key: RecordKey, { whole, damaged }: Told): Promise<number> {
    const { repair } = this.#modules;
    try {
      return await repair(key, whole + damaged);
    } catch (error) {
      if (damaged === 0 || whole < 2) throw error;
      return await repair(key, whole);
    }
  }
}
