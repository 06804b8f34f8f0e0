import { KvError } from "../../../core/errors.ts";
import {
  bucketOfRecordKey,
  partitionOfRecordKey,
  type RecordKey,
} from "../../../core/record-key.ts";
import type { ClusterModules } from "../../../ports/base-modules.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { Replicas } from "../../../ports/replicas.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";

const AT_ONCE_MAX = 16;
/** Repairs that take this much longer than the fastest are queueing, and client requests queue behind them. */
const QUEUEING_MS_MAX = 50;
/** Queueing alone lowers the concurrency no further, so that a busy cluster still catches up. */
const AT_ONCE_QUEUEING_MIN = 8;
/** After this long without a repair, the measured delays are outdated. A pause between batches is shorter. */
const RESTART_AFTER_MS = 2_000;
/**
 * Limits the bytes in flight. Each record takes memory on several nodes, and competes with client writes for the disk.
 */
const BYTES_AT_ONCE_MAX = 4 * 1024 * 1024;

/** The dependencies of the background tasks that repair keys by reading them. */
export interface RepairModules extends ClusterModules {
  /**
   * Reads the key from this many replicas, which triggers read repair.
   * @returns the size of its record in bytes
   * @throws KvError as a read does
   */
  readonly repair: (key: RecordKey, replicas: number) => Promise<number>;
  readonly replicas: Replicas;
}

interface RepairJob {
  /**
   * Reads the key, which triggers read repair.
   * @returns the size of its record in bytes
   * @throws KvError as a read does
   */
  readonly repair: (key: RecordKey) => Promise<number>;
  readonly onFailure: (key: RecordKey, error: unknown) => void;
  /** Once true, no further repair starts. Those that are running finish. */
  readonly isEnded: () => boolean;
  /** Default: {@link AT_ONCE_MAX}. */
  readonly atOnceMax?: number;
}

/**
 * Repairs keys concurrently. The concurrency depends on the size of recent records, and drops while they queue or fail.
 * Repairing a `strong` key is itself a write, so a replica that is too busy for it falls behind again. Without the
 * backoff, repairs that overload a replica would keep causing new repairs.
 */
export class Repairs {
  readonly #clock: Pick<Clock, "now">;
  readonly #telemetry: Telemetry;
  /** How many records of the size last read fit into the byte limit. Before the first read, assume 1 MiB each. */
  #recordsInByteLimit = BYTES_AT_ONCE_MAX / (1024 * 1024);
  /** A congestion window as in TCP: halved by each failure, and increased by one after a full window of successes. */
  #window = Number.POSITIVE_INFINITY;
  /** A second window, as in TCP Vegas: each repair that has queued lowers it by one, and each other one raises it. */
  #delayWindow = AT_ONCE_QUEUEING_MIN;
  #repairedAt = Number.NEGATIVE_INFINITY;
  #fastestMs = Number.POSITIVE_INFINITY;

  constructor({
    clock,
    telemetry,
  }: {
    readonly clock: Pick<Clock, "now">;
    readonly telemetry: Telemetry;
  }) {
    this.#clock = clock;
    this.#telemetry = telemetry;
  }

  /** Attempts each key once. The caller decides what happens to the failed ones. */
  async run(keys: readonly RecordKey[], job: RepairJob): Promise<void> {
    const running = new Set<Promise<void>>();
    const { atOnceMax = AT_ONCE_MAX } = job;
    // The window outlives a run, and successes raise it without limit. Cap it, so that a failure has an effect.
    this.#window = Math.min(this.#window, atOnceMax);
    if (this.#clock.now() - this.#repairedAt > RESTART_AFTER_MS) {
      this.#delayWindow = AT_ONCE_QUEUEING_MIN;
      this.#fastestMs = Number.POSITIVE_INFINITY;
    }
    for (const key of keys) {
      if (job.isEnded()) break;
      const one = this.#repair(key, job).finally(() => running.delete(one));
      running.add(one);
      while (running.size >= Math.min(this.#atOnce, atOnceMax)) {
        await Promise.race(running);
      }
    }
    await Promise.all(running);
  }

  get #atOnce(): number {
    return Math.min(this.#recordsInByteLimit, Math.floor(this.#window), this.#delayWindow);
  }

  #recordDuration(tookMs: number): void {
    this.#repairedAt = this.#clock.now();
    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    const change = tookMs > this.#fastestMs + QUEUEING_MS_MAX ? -1 : 1;
    this.#delayWindow = Math.max(AT_ONCE_QUEUEING_MIN, this.#atOnce + change);
  }

  async #repair(key: RecordKey, { repair, onFailure }: RepairJob): Promise<void> {
    const { log, metrics } = this.#telemetry;
    let result = "ok";
    try {
      const begun = this.#clock.now();
      const bytes = await repair(key);
      this.#recordDuration(this.#clock.now() - begun);
      this.#recordsInByteLimit = Math.max(1, Math.floor(BYTES_AT_ONCE_MAX / Math.max(1, bytes)));
      this.#window += 1 / Math.floor(this.#window);
    } catch (error) {
      if (!(error instanceof KvError)) log.error({ err: error }, "bug");
      result = error instanceof KvError ? error.code : "internal";
      this.#window = Math.max(1, this.#window / 2);
      onFailure(key, error);
    }
    metrics.antiEntropyRepairs.with(result).add();
  }
}

/**
 * Reads the key from as many replicas as are likely to respond quickly, so that one that is down does not fail the
 * repair of the others.
 * @returns the size of its record in bytes
 */
export async function repairOnLiveReplicas(
  key: RecordKey,
  modules: RepairModules,
): Promise<number> {
  const { clusterConfig, repair, replicas } = modules;
  const { buckets, layout } = clusterConfig();
  const bucket = buckets.get(bucketOfRecordKey(key));
  // The bucket was removed meanwhile.
  if (bucket === undefined) return 0;
  const list = layout.replicaSet(partitionOfRecordKey(key), bucket).list;
  return repair(key, list.filter((node) => replicas.isPrompt(node)).length);
}
