import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { BucketName, NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { LogResponse, LogPosition, LogRequest } from "../../core/messages/changes.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Replicas } from "../../ports/replicas.ts";
import { partitionsLostWith, placementIn } from "./plan.ts";
import { queryMembers } from "./query-members.ts";
import type { WaitingSubscribers } from "./waiting-subscribers.ts";

/** Polling interval, and therefore the delay for a change that this node's own replica does not receive. */
const POLL_INTERVAL_MS = 1_000;
/** The key names per poll. If a member has more, all of the bucket's subscribers are woken. */
const NAMES_MAX = 256;

interface LogTailersModules {
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  readonly subscribers: WaitingSubscribers;
  readonly replicas: Replicas;
}

/**
 * Wakes this node's waiting change feed subscribers when a key changes on another member. One loop per bucket polls the
 * members' logs for key names, however many subscribers wait. It only wakes them: each then reads the logs from its own
 * cursor, so a missed wake-up delays a change but never loses it.
 */
export class LogTailers {
  readonly #modules: LogTailersModules;
  readonly #running = new Set<BucketName>();

  constructor(modules: LogTailersModules) {
    this.#modules = modules;
  }

  /** Starts polling, if necessary, when a subscriber waits for a change in the bucket. */
  ensurePolling(bucket: BucketName): void {
    if (this.#running.has(bucket)) return;
    this.#running.add(bucket);
    void this.#run(bucket).finally(() => this.#running.delete(bucket));
  }

  async #run(bucket: BucketName): Promise<void> {
    const { clock, clusterConfig, subscribers, replicas } = this.#modules;
    const positions = new Map<NodeId, LogPosition>();
    let lostPartitions = 0;
    while (subscribers.isAwaited(bucket)) {
      const config = clusterConfig();
      const { buckets, layout } = config;
      const since = buckets.get(bucket)?.changesSince;
      // The bucket was removed or its feed disabled: wake the subscribers so that they get the error.
      if (since === undefined) return subscribers.notify(bucket, undefined);
      const deadline = clock.now() + POLL_INTERVAL_MS;
      const range = { bucket, prefix: new Uint8Array(), since, deliveredUpTo: NO_TIMESTAMP };
      const responses = await queryMembers<LogResponse>(
        {
          nodes: layout.others(replicas.self),
          deadline,
          send: (replica, node, onResponse) => {
            const bounds = { entriesMax: NAMES_MAX, withMetadata: false };
            const position: LogRequest["position"] = positions.get(node) ?? "end";
            replica.log({ ...range, ...bounds, position }, deadline, onResponse);
          },
          isEnough: () => true,
        },
        this.#modules,
      );
      // `ended`: the response has all of the log's new entries. `through`: the position after them, or undefined if the
      // log no longer reaches back. A member without a position is polled from the end of its log next time.
      for (const [node, { directory, entries, ended, through }] of responses) {
        for (const { key } of entries) subscribers.notify(bucket, key);
        // A poll from the end has passed whatever the member logged since the subscribers read its log.
        if (!ended || !positions.has(node)) subscribers.notify(bucket, undefined);
        if (!ended || through === undefined) positions.delete(node);
        else positions.set(node, { directory, number: through });
      }
      // Subscribers must learn that partitions have lost their quorum, or regained it, even if no key changes.
      const down = layout
        .others(replicas.self)
        .filter((node) => !responses.has(node) && !replicas.isPrompt(node));
      const lost = partitionsLostWith(down, placementIn(config, bucket));
      if (lost !== lostPartitions) subscribers.notify(bucket, undefined);
      lostPartitions = lost;
      await new Promise<void>((resolve) => void clock.after(POLL_INTERVAL_MS, resolve));
    }
  }
}
