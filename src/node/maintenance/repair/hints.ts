import { latin1, latin1Text } from "../../../core/encoding/bytes.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { RecordKey } from "../../../core/record-key.ts";
import { baseKeysPerSecond, type AntiEntropyOptions } from "./anti-entropy-options.ts";
import type { ClientLoad } from "../../background/client-load.ts";
import { Pacer } from "../../background/pacer.ts";
import { Worker } from "../../background/worker.ts";
import { repairOnLiveReplicas, Repairs, type RepairModules } from "./repairs.ts";

/** The hints kept for one peer, about 10 MB. A tree exchange finds further missed writes. */
const HINTS_MAX = 100_000;
/** Long enough for a reconnected peer to respond to a heartbeat, and for a delayed write to arrive. */
const RETRY_EVERY_MS = 1_000;
/** Keys per batch. Small enough that new client requests are noticed soon. */
const BATCH_KEYS = 64;
/** While clients are not busy, batches double up to this size. */
const BATCH_KEYS_MAX = 512;
/** Concurrent repairs. Higher than for the scrub, because concurrent repairs share an fsync on the peer. */
const AT_ONCE_MAX = 64;
/** Hints are repaired at this multiple of the scrub's rate. */
const RATE_FACTOR = 10;
/**
 * The hints are dropped after this many failed attempts. A node that has just started rejects queries only briefly, but
 * one with a full disk rejects repairs for a long time.
 */
const FAILED_ATTEMPTS_MAX = 30;

interface Missed {
  /** Record keys as Latin-1 text, so that the set compares them by value. */
  readonly keys: Set<string>;
  /** Consecutive attempts in which no key could be repaired although the peer was up. */
  failedAttempts: number;
}

interface HintsModules extends RepairModules {
  /** See `Environment.isRepairPaused`. */
  readonly isRepairPaused?: (() => boolean) | undefined;
  readonly clientLoad: Pick<ClientLoad, "checkBusy">;
  /** Reports to the peer that it has missed writes. @returns whether it will find them with its Merkle trees */
  readonly notifyBehind: (peer: NodeId) => Promise<boolean>;
}

/**
 * Records the keys for which a peer missed a write from this node, and repairs them as soon as the peer is reachable.
 * Dynamo's hinted handoff (section 4.6) stores the writes themselves. Here a hint is only the key, kept in memory,
 * because reading its replicas yields the newest version. Tree exchanges and the scrub cover whatever the hints miss,
 * including hints lost when this process exits.
 */
export class Hints extends Worker {
  readonly #pacer: Pacer;
  readonly #modules: HintsModules;
  readonly #missed = new Map<NodeId, Missed>();
  readonly #repairs: Repairs;

  constructor(
    options: Pick<AntiEntropyOptions, "antiEntropyKeysPerSecond" | "hasHints">,
    modules: HintsModules,
  ) {
    super(modules, {
      name: "hints",
      run: () => this.#round(),
      isDisabled: !(options.hasHints ?? options.antiEntropyKeysPerSecond !== 0),
      isHeld: modules.isRepairPaused,
    });
    const limit = { antiEntropyKeysPerSecond: options.antiEntropyKeysPerSecond || undefined };
    const perSecond = (): number => RATE_FACTOR * baseKeysPerSecond(limit);
    this.#pacer = new Pacer(this, {
      clientLoad: modules.clientLoad,
      // Repairs restore redundancy, so apart from the rate limit they pause only while clients are busy.
      isUrgent: () => true,
      perSecond,
    });
    this.#modules = modules;
    this.#repairs = new Repairs(modules);
  }

  /** The peer did not acknowledge a write of this key. */
  add(peer: NodeId, key: RecordKey): void {
    if (this.isStopped) return;
    const missed = this.#missed.get(peer) ?? { keys: new Set(), failedAttempts: 0 };
    if (missed.keys.size >= HINTS_MAX) return;
    missed.keys.add(latin1Text(key));
    this.#missed.set(peer, missed);
    this.#updateGauge(peer, missed);
    if (!this.isPending) this.wake(RETRY_EVERY_MS);
  }

  /** @returns the delay before the next round; Infinity to sleep until `add` wakes the worker */
  async #round(): Promise<number> {
    for (const [peer, missed] of this.#missed) {
      await this.#repairPeer(peer, missed);
      const hasLeft = !this.#isMember(peer);
      if (missed.failedAttempts >= FAILED_ATTEMPTS_MAX || hasLeft) missed.keys.clear();
      if (!hasLeft) this.#updateGauge(peer, missed);
      if (missed.keys.size === 0) this.#missed.delete(peer);
    }
    return this.#missed.size > 0 ? RETRY_EVERY_MS : Infinity;
  }

  /**
   * Repairs the keys that are hinted now, until a repair fails or the peer goes down again. Newer hints wait for the
   * next round, so that a peer that keeps missing writes does not starve the others.
   */
  async #repairPeer(peer: NodeId, missed: Missed): Promise<void> {
    const { replicas } = this.#modules;
    const { keys } = missed;
    // If the hints have overflowed, the peer needs a tree exchange anyway, which also repairs faster. `isPrompt` means
    // that the failure detector expects the peer to respond quickly.
    const isFull = keys.size >= HINTS_MAX && replicas.isPrompt(peer);
    if (isFull && (await this.#modules.notifyBehind(peer))) keys.clear();
    let failed = 0;
    let left = keys.size;
    let batchKeys = BATCH_KEYS;
    while (left > 0 && failed === 0 && replicas.isPrompt(peer) && !this.isStopped) {
      // Removed before the repair, so that a write that is missed during it leaves a new hint.
      const batch = takeFirst(keys, Math.min(left, batchKeys));
      left -= batch.length;
      await this.#repairs.run(batch, {
        repair: (key) => repairOnLiveReplicas(key, this.#modules),
        onFailure: (key, error) => {
          this.noteFailure(error);
          failed += 1;
          keys.add(latin1Text(key));
        },
        isEnded: () => this.isStopped,
        atOnceMax: AT_ONCE_MAX,
      });
      // The peer went down meanwhile, so the reads may have reached only the other replicas.
      if (!replicas.isPrompt(peer)) for (const key of batch) keys.add(latin1Text(key));
      missed.failedAttempts = failed < batch.length ? 0 : missed.failedAttempts + 1;
      this.#updateGauge(peer, missed);
      await this.#pacer.pace(batch.length);
      // `isYielding`: the pacer is pausing for busy clients.
      const doubled = Math.min(2 * batchKeys, BATCH_KEYS_MAX);
      batchKeys = this.#pacer.isYielding ? BATCH_KEYS : doubled;
    }
  }

  #isMember(peer: NodeId): boolean {
    return this.#modules.clusterConfig().layout.members.some(({ id }) => id === peer);
  }

  #updateGauge(peer: NodeId, { keys }: Missed): void {
    this.#modules.telemetry.metrics.hints.with(peer).set(keys.size);
  }
}

/** Removes up to `count` keys from the set, oldest first. */
function takeFirst(keys: Set<string>, count: number): readonly RecordKey[] {
  const taken: RecordKey[] = [];
  for (const text of keys) {
    if (taken.length === count) break;
    taken.push(latin1(text) as RecordKey);
    keys.delete(text);
  }
  return taken;
}
