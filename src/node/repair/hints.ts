import { latin1, latin1Text } from "../../core/encoding/bytes.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { bucketOfRecordKey, partitionOfRecordKey } from "../../core/record-key.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Replicas } from "../../ports/replicas.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { Pauses } from "../pauses.ts";
import { Repairs } from "./repairs.ts";

/** Keys kept for one peer, some 10 MB. What it missed beyond them is found when all keys are compared. */
const HINTS_MAX = 100_000;
/** By then a peer that is back has had time to answer a heartbeat, and a write that was only late has arrived. */
const LOOK_EVERY_MS = 1_000;
/** Few enough that clients who come meanwhile are soon noticed. */
const REPAIRED_AT_A_TIME = 64;
/** The same while no client waits. */
const REPAIRED_AT_A_TIME_QUIET = 512;
/** More than differences that were looked for: what waits for one fsync of the peer shares it. */
const AT_ONCE_MAX = 64;
/** How many times as quickly as keys are compared those are repaired that are known to lack something. */
const PACE = 10;
/**
 * The hints are dropped after this many failed attempts. A node that has just started answers no questions yet; one
 * whose disk is full takes no repairs for long.
 */
const LOOKS_IN_VAIN_MAX = 30;

/** What one peer has missed. */
interface Missed {
  readonly keys: Set<string>;
  /** How many times in a row not one of the keys could be repaired, although the peer was there. */
  looksInVain: number;
}

interface HintsModules {
  readonly clock: Clock;
  readonly document: () => ClusterConfig;
  /** Clients wait for this node at this moment. */
  readonly isServing: () => boolean;
  readonly replicas: Replicas;
  /**
   * Reads the key from this many replicas, which repairs those that differ.
   * @returns how many bytes its record has
   * @throws KvError as a read does
   */
  readonly repair: (key: RecordKey, replicas: number) => Promise<number>;
  readonly telemetry: Telemetry;
}

/**
 * Notes the keys of which a peer has missed a write that this node sent, and repairs them as soon as the peer can
 * be reached. Dynamo's hinted handoff (section 4.6) keeps the writes themselves. Here a hint is the key alone, in
 * memory, because a read of its replicas brings the newest version. Anti-entropy finds whatever the hints do not
 * cover, or lose when this process ends.
 */
export class Hints {
  readonly #keysPerSecond: number;
  readonly #modules: HintsModules;
  readonly #pauses: Pauses;
  readonly #missed = new Map<NodeId, Missed>();
  readonly #repairs: Repairs;
  #isRunning = false;

  constructor(options: { readonly antiEntropyKeysPerSecond: number }, modules: HintsModules) {
    this.#keysPerSecond = options.antiEntropyKeysPerSecond;
    this.#modules = modules;
    this.#pauses = new Pauses(modules.clock);
    this.#repairs = new Repairs(modules);
  }

  /** The peer did not acknowledge a write of this key. */
  add(peer: NodeId, key: RecordKey): void {
    if (this.#keysPerSecond === 0 || this.#pauses.ended) return;
    const missed = this.#missed.get(peer) ?? { keys: new Set(), looksInVain: 0 };
    if (missed.keys.size >= HINTS_MAX) return;
    missed.keys.add(latin1Text(key));
    this.#missed.set(peer, missed);
    this.#show(peer, missed);
    if (!this.#isRunning) void this.#run();
  }

  /** Requests under way end when they are answered. */
  stop(): void {
    this.#pauses.end();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#missed.size > 0 && !this.#pauses.ended) {
      await this.#pauses.pause(LOOK_EVERY_MS);
      for (const [peer, missed] of this.#missed) {
        await this.#handOff(peer, missed);
        const isGone = !this.#isMember(peer);
        if (missed.looksInVain >= LOOKS_IN_VAIN_MAX || isGone) missed.keys.clear();
        if (!isGone) this.#show(peer, missed);
        if (missed.keys.size === 0) this.#missed.delete(peer);
      }
    }
    this.#isRunning = false;
  }

  /**
   * Repairs the keys that are there now, until one of them cannot be repaired or the peer is gone again. Further ones
   * wait for the next look: a peer that goes on missing writes must not hold up the others.
   */
  async #handOff(peer: NodeId, missed: Missed): Promise<void> {
    const { clock, isServing, replicas } = this.#modules;
    const { keys } = missed;
    let failed = 0;
    let left = keys.size;
    let atATime = REPAIRED_AT_A_TIME;
    while (left > 0 && failed === 0 && replicas.isPrompt(peer) && !this.#pauses.ended) {
      const some: RecordKey[] = [];
      for (const text of keys) {
        if (some.length === Math.min(left, atATime)) break;
        some.push(latin1(text) as RecordKey);
      }
      left -= some.length;
      for (const key of some) keys.delete(latin1Text(key));
      const begun = clock.now();
      await this.#repairs.run(some, {
        repair: (key) => this.#repair(key),
        onFailure: (key) => {
          failed += 1;
          keys.add(latin1Text(key));
        },
        isEnded: () => this.#pauses.ended,
        atOnceMax: AT_ONCE_MAX,
      });
      // The peer went away meanwhile, so the keys may have been read from the other replicas alone.
      if (!replicas.isPrompt(peer)) for (const key of some) keys.add(latin1Text(key));
      missed.looksInVain = failed < some.length ? 0 : missed.looksInVain + 1;
      this.#show(peer, missed);
      const tookMs = clock.now() - begun;
      const paceMs = (1_000 * some.length) / (PACE * this.#keysPerSecond);
      // Clients get at least half of the time, however busy the nodes are or how large the values.
      const isQuiet = !isServing();
      atATime = isQuiet ? Math.min(2 * atATime, REPAIRED_AT_A_TIME_QUIET) : REPAIRED_AT_A_TIME;
      await this.#pauses.pause(isQuiet ? paceMs - tookMs : Math.max(tookMs, paceMs));
    }
  }

  #isMember(peer: NodeId): boolean {
    return this.#modules.document().layout.members.some(({ id }) => id === peer);
  }

  /** Reads the key from all its replicas that are up, among them the peer that missed a write. */
  async #repair(key: RecordKey): Promise<number> {
    const { document, repair, replicas } = this.#modules;
    const { buckets, layout } = document();
    const bucket = buckets.get(bucketOfRecordKey(key));
    // The bucket was removed meanwhile.
    if (bucket === undefined) return 0;
    const list = layout.replicaSet(partitionOfRecordKey(key), bucket).list;
    return repair(key, list.filter((node) => replicas.isPrompt(node)).length);
  }

  #show(peer: NodeId, { keys }: Missed): void {
    this.#modules.telemetry.metrics.hints.with(peer).set(keys.size);
  }
}
