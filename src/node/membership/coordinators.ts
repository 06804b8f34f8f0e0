import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { CoordinatorHeartbeatMessage } from "../../core/messages/coordinator-heartbeat.ts";
import type { Clock, Instant, Timer } from "../../ports/clock.ts";
import type { Storage, StorageWrite } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { encodeMeta, metaKey } from "../store/meta.ts";
import { LEASE_EXPIRY_MS } from "./config-lease.ts";

/** This directory's node has told some coordinator which document it has. */
const ATTENDED_KEY = metaKey("attended");
/** Who has said nothing for so long has ended, or is cut off. */
const GONE_MS = 2_000;

interface Attendant {
  /** Of the cluster document that it goes by. */
  version: number;
  /** When it last asked, and was told which document this node has. */
  askedAt: Instant;
  /** When it was last told of the document before the present one. */
  toldFormerAt: Instant | undefined;
}

interface CoordinatorsModules {
  readonly clock: Clock;
  readonly document: () => ClusterConfig;
  /** Stores entries, synced. */
  readonly put: (write: StorageWrite) => Promise<void>;
  readonly telemetry: Telemetry;
}

/**
 * The nodes that coordinate only and ask this one. They are no members, and the cluster document does not name them. So
 * each member remembers which of them may still act by an earlier document because this member has confirmed it: a
 * coordinator needs the word of a majority, no more than `ConfigLease` gives any node.
 */
export class Coordinators {
  readonly #modules: CoordinatorsModules;
  readonly #coordinatorHeartbeat = new Map<NodeId, Attendant>();
  /** Before this run the node may have told some of an earlier document. */
  readonly #unknownUntil: Instant;
  #isNoted: boolean;
  #isNoting = false;
  #sweepTimer: Timer | undefined;

  private constructor(modules: CoordinatorsModules, isNoted: boolean) {
    this.#modules = modules;
    this.#isNoted = isNoted;
    this.#unknownUntil = isNoted ? modules.clock.now() + LEASE_EXPIRY_MS : 0;
  }

  static async open(storage: Storage, modules: CoordinatorsModules): Promise<Coordinators> {
    const [noted] = await storage.getMany([ATTENDED_KEY]);
    return new Coordinators(modules, noted !== undefined);
  }

  /** Those that are there, as far as this node knows. */
  get present(): readonly NodeId[] {
    const since = this.#modules.clock.now() - GONE_MS;
    return [...this.#coordinatorHeartbeat]
      .filter(([, { askedAt }]) => askedAt >= since)
      .map(([id]) => id);
  }

  /** @returns whether it may be told which document this node has: only once the disk remembers that some was */
  asked({ documentVersion, from, isLeaving }: CoordinatorHeartbeatMessage): boolean {
    if (isLeaving) {
      this.#coordinatorHeartbeat.delete(from);
      return false;
    }
    if (!this.#isNoted) {
      void this.#note();
      return false;
    }
    const now = this.#modules.clock.now();
    const known = this.#coordinatorHeartbeat.get(from);
    const version = Math.max(documentVersion, known?.version ?? 0);
    // What it is told from now on is of the present document, and confirms no earlier one.
    const toldFormerAt =
      version >= this.#modules.document().version ? undefined : known?.toldFormerAt;
    this.#coordinatorHeartbeat.set(from, { version, askedAt: now, toldFormerAt });
    this.#sweepTimer ??= this.#modules.clock.after(LEASE_EXPIRY_MS, () => this.#sweep());
    return true;
  }

  /** This node goes by another document. */
  onConfig(): void {
    const { version } = this.#modules.document();
    for (const one of this.#coordinatorHeartbeat.values()) {
      if (one.version < version) one.toldFormerAt = one.askedAt;
    }
  }

  /** How long ago this node last confirmed an earlier document to one that may still act by it. */
  get quietMs(): number {
    const now = this.#modules.clock.now();
    const unknownMs =
      now < this.#unknownUntil ? now - (this.#unknownUntil - LEASE_EXPIRY_MS) : Infinity;
    const quiet = [...this.#coordinatorHeartbeat.values()].map(
      ({ toldFormerAt }) => now - (toldFormerAt ?? -Infinity),
    );
    return Math.min(unknownMs, ...quiet);
  }

  /** Some may still act by an earlier document, because this node has confirmed it. */
  get areLagging(): boolean {
    return this.quietMs < LEASE_EXPIRY_MS;
  }

  close(): void {
    this.#sweepTimer?.cancel();
  }

  /** Forgets those that have been silent for so long that they have no right to act any more. */
  #sweep(): void {
    const { clock } = this.#modules;
    const before = clock.now() - LEASE_EXPIRY_MS;
    for (const [id, { askedAt }] of this.#coordinatorHeartbeat) {
      if (askedAt < before) this.#coordinatorHeartbeat.delete(id);
    }
    this.#sweepTimer =
      this.#coordinatorHeartbeat.size === 0
        ? undefined
        : clock.after(LEASE_EXPIRY_MS, () => this.#sweep());
  }

  async #note(): Promise<void> {
    if (this.#isNoting) return;
    this.#isNoting = true;
    try {
      await this.#modules.put({ key: ATTENDED_KEY, value: encodeMeta(ATTENDED_KEY, true) });
      this.#isNoted = true;
    } catch (error) {
      this.#modules.telemetry.log.warn(
        { err: error },
        "cannot serve coordinator-only nodes yet: a metadata write failed",
      );
    } finally {
      this.#isNoting = false;
    }
  }
}
