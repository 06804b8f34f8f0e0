import { EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import type { ReplicaResponse } from "../../core/response.ts";
import { messageOf } from "../../core/errors.ts";
import type { BucketName, NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import type { ListResponse } from "../../core/messages/list.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Replicas } from "../../ports/replicas.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { Pacer } from "../background/pacer.ts";
import { Worker } from "../background/worker.ts";
import type { TombstoneGcOptions } from "../tombstone-gc/tombstone-gc.ts";
import type { ConfigChanges } from "./config-changes.ts";

/** The names checked in one round, oldest first. Each check reads every partition of every member. */
const NAMES_MAX = 1_000;
/** The timeout for all members' responses about one name, and for the configuration change. */
const RESPONSE_MS_MAX = 10_000;

interface RemovedBucketNamesModules {
  readonly changes: Pick<ConfigChanges, "inOrder" | "isSequencer">;
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  /** Every member is up and has this configuration, and no rebalance is in progress. */
  readonly isSteady: () => boolean;
  readonly replicas: Replicas;
  readonly telemetry: Telemetry;
}

/**
 * Frees the names of removed buckets for reuse. If a name were reused too early, records of the old bucket that remain
 * on some disk would reappear in the new one. So the sequencer queries every member, and frees a name only after all of
 * them have reported it empty in two consecutive rounds. Writes that were in flight during the first round have arrived
 * by the second.
 *
 * No name is freed before the cluster is finalised, because a member rolled back to release 0.1.0 could resurrect an
 * old value under a reused name.
 */
export class RemovedBucketNames extends Worker {
  readonly #modules: RemovedBucketNamesModules;
  readonly #pacer = new Pacer(this, { isUrgent: () => false });
  #gone: ReadonlySet<BucketName> = new Set();

  constructor(options: TombstoneGcOptions, modules: RemovedBucketNamesModules) {
    super(modules.clock, {
      run: () => this.#round(),
      // Twice as often as the sweep that deletes the records of removed buckets.
      everyMs: options.forgetAfterMs / 4,
      isDisabled: options.forgetAfterMs === 0,
      // The change may fail because members are down. The next round finds the same names again.
      onError: (error) =>
        modules.telemetry.log.info(
          { why: messageOf(error) },
          "could not free the names of removed buckets",
        ),
    });
    this.#modules = modules;
  }

  async #round(): Promise<void> {
    const { changes, clock, clusterConfig } = this.#modules;
    const before = this.#gone;
    const gone = new Set<BucketName>();
    this.#gone = gone;
    if (!changes.isSequencer || clusterConfig().finality === undefined) return;
    for (const name of [...clusterConfig().removed].slice(0, NAMES_MAX)) {
      if (this.isStopped || !this.#modules.isSteady()) return;
      if (await this.#isGone(name)) gone.add(name);
      await this.#pacer.pace();
    }
    const names = [...gone].filter((name) => before.has(name));
    if (names.length === 0 || this.isStopped) return;
    await changes.inOrder({ kind: "forget-names", names }, clock.now() + RESPONSE_MS_MAX);
  }

  /** Whether every member reports that it stores no record of the bucket. */
  async #isGone(bucket: BucketName): Promise<boolean> {
    const { clusterConfig, replicas } = this.#modules;
    const members = clusterConfig().layout.members.map(({ id }) => id);
    const responses = await Promise.all(members.map((member) => this.#request(member, bucket)));
    return (
      members.every((member) => replicas.isPrompt(member)) &&
      responses.every((it) => it.kind === "ok" && it.value.ended && it.value.entries.length === 0)
    );
  }

  #request(member: NodeId, bucket: BucketName): Promise<ReplicaResponse<ListResponse>> {
    const { clock, clusterConfig, replicas } = this.#modules;
    const partitionSegments = clusterConfig().removedSegments?.get(bucket);
    const range = { bucket, partitionSegments, prefix: EMPTY_BYTES, after: undefined };
    const request = { range, partitions: ALL, entriesMax: 1, withRecent: false };
    return new Promise((resolve) => {
      replicas.of(member).list(request, clock.now() + RESPONSE_MS_MAX, resolve);
    });
  }
}

const ALL = Array.from({ length: PARTITION_COUNT }, (_, partition) => partition);
