import { latin1Text } from "../../core/encoding/bytes.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import { WAITERS_MAX, type TurnRequest } from "../../core/messages/turn.ts";
import { bucketOfRecordKey, partitionOfRecordKey, type RecordKey } from "../../core/record-key.ts";
import type { OnResponse } from "../../core/response.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { expiresInMs } from "../../core/version/strong/lease.ts";
import type { Version } from "../../core/version/version.ts";
import type { ClusterModules } from "../../ports/base-modules.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Replicas } from "../../ports/replicas.ts";
import { WaitQueue, type KeyState } from "./wait-queue.ts";

const READ_TIMEOUT_MS = 2_000;
/** A timer cannot run for the ten years that a TTL may last. */
const EXPIRY_TIMER_MS_MAX = 3_600_000;
/** This node does not own the key or cannot read its record. The coordinators then try another replica. */
const CANNOT_PROPOSE = { kind: "refused", reason: "not-minted" } as const;

export interface WaitQueuesModules extends ClusterModules {
  readonly replicas: Pick<Replicas, "of" | "self">;
  /** The longest that the version's lease can still last, by a monotonic clock; undefined if unknown. */
  readonly leaseLeftMs: (key: RecordKey, version: Version) => number | undefined;
}

interface Entry {
  readonly key: RecordKey;
  readonly queue: WaitQueue;
  /**
   * One read of the local record runs at a time. `due`: one is scheduled, or the record may have changed since the
   * running one began, so that another must follow.
   */
  read: "idle" | "running" | "due";
}

/**
 * Queues the writes with `wait`, which wait for a `strong` key to have no value, as for a lock. It runs on the key's
 * proposer. There is one `WaitQueue` for each key with waiters, and this class tells it the key's state whenever the
 * local replica's record changes. That replica also sees the writes that other nodes propose.
 *
 * When the key looks free, the queue gives a waiter its turn: a signal to its coordinator to try the write now. The
 * local record may be out of date, so only that write decides who gets the key.
 */
export class WaitQueues {
  readonly #modules: WaitQueuesModules;
  readonly #entries = new Map<string, Entry>();
  #waiters = 0;
  #isClosed = false;

  constructor(modules: WaitQueuesModules) {
    this.#modules = modules;
  }

  /** Queues a waiter, or for `pass` gives an unused turn back. To a waiter, `applied` means "your turn". */
  handle(request: TurnRequest, deadline: Instant, onResponse: OnResponse<"applied">): void {
    const { key, writeId, action } = request;
    if (this.#isClosed) return onResponse({ kind: "refused", reason: "stopping" });
    const queue = this.#entries.get(latin1Text(key))?.queue;
    if (action === "pass") {
      queue?.pass(writeId);
      return onResponse({ kind: "ok", value: "applied" });
    }
    if (this.#waiters >= WAITERS_MAX && queue?.has(writeId) !== true) {
      this.#modules.telemetry.metrics.refused.with("waitersMax").add();
      return onResponse({ kind: "refused", reason: "overloaded" });
    }
    (queue ?? this.#open(key)).wait(writeId, deadline, onResponse);
  }

  /** Called when this node's record of the key has changed. */
  changed(key: RecordKey): void {
    // This runs on every commit, so the common case must be fast.
    if (this.#entries.size === 0) return;
    const entry = this.#entries.get(latin1Text(key));
    if (entry !== undefined) this.#refresh(entry);
  }

  /** Called with each new cluster configuration, in which a key may belong to other nodes. */
  refreshAll(): void {
    for (const entry of this.#entries.values()) this.#refresh(entry);
  }

  close(): void {
    this.#isClosed = true;
    for (const { queue } of this.#entries.values()) {
      queue.refuseAll({ kind: "refused", reason: "stopping" });
    }
  }

  #open(key: RecordKey): WaitQueue {
    const id = latin1Text(key);
    const queue = new WaitQueue({
      clock: this.#modules.clock,
      refresh: () => this.#refresh(entry),
      onResize: (change) => {
        this.#waiters += change;
        if (queue.size === 0) this.#entries.delete(id);
      },
    });
    // A copy, so that the queue does not pin the network buffer in which the request arrived.
    const entry: Entry = { key: Uint8Array.from(key) as RecordKey, queue, read: "idle" };
    this.#entries.set(id, entry);
    return queue;
  }

  #refresh(entry: Entry): void {
    // Not at once, because a commit announces a change before it updates the cache.
    if (entry.read === "idle") this.#modules.clock.soon(() => this.#read(entry));
    entry.read = "due";
  }

  #read(entry: Entry): void {
    const { clock, replicas } = this.#modules;
    const { key, queue } = entry;
    if (queue.size === 0) return;
    if (!this.#owns(key)) return queue.refuseAll(CANNOT_PROPOSE);
    entry.read = "running";
    replicas.of(replicas.self).read(key, clock.now() + READ_TIMEOUT_MS, (response) => {
      const isDueAgain = entry.read === "due";
      entry.read = "idle";
      if (queue.size === 0) return;
      if (response.kind === "ok") queue.advance(this.#stateOf(key, response.value.record));
      else queue.refuseAll(CANNOT_PROPOSE);
      if (isDueAgain) this.#refresh(entry);
    });
  }

  /** Any replica of the key may act as its proposer. */
  #owns(key: RecordKey): boolean {
    const { buckets, layout } = this.#modules.clusterConfig();
    const bucket = buckets.get(bucketOfRecordKey(key));
    if (bucket?.mode !== "strong") return false;
    const { list } = layout.replicaSet(partitionOfRecordKey(key), bucket);
    return list.includes(this.#modules.replicas.self);
  }

  /** The holder is the write whose value the key has. A deleted or expired key has none. */
  #stateOf(key: RecordKey, record: KvRecord | undefined): KeyState {
    // A `strong` record has at most one version.
    const [version] = record?.versions ?? [];
    const timestamp = version?.timestamp ?? NO_TIMESTAMP;
    if (version?.content === undefined) return { timestamp, holder: undefined };
    const { clock, leaseLeftMs } = this.#modules;
    const { writeId } = version;
    const leftMs = expiresInMs(version, {
      leftMs: leaseLeftMs(key, version),
      wallMs: clock.wallMs(),
    });
    if (leftMs <= 0) return { timestamp, holder: undefined };
    return { timestamp, holder: { writeId, leftMs: Math.min(leftMs, EXPIRY_TIMER_MS_MAX) } };
  }
}
