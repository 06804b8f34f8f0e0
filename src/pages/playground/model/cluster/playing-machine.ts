import { messageOf } from "../../../../core/errors.ts";
import type { ClusterConfig } from "../../../../core/layout/cluster-config.ts";
import { Node } from "../../../../node/wiring/node.ts";
import { PEER_REPORTS_MS_MAX } from "../../../../node/cluster/resync/resync.ts";
import { sleep } from "../../../../ports/clock.ts";
import { Machine, type MachineModules } from "../../../../simulation/machine.ts";
import type { NodeId } from "../../../../core/ids.ts";
import { MemoryDisk } from "../../../../simulation/adapters/memory-disk.ts";
import type { Storage } from "../../../../ports/storage.ts";
import { ClientWork, type Repair } from "./causes.ts";
import { storedValues } from "./stored-values.ts";

/** How long an fsync takes. */
const SYNC_MS = 1;
/** The maximum request timeout. A node that has lost its disk waits this long before it can be in sync again. */
const REQUEST_MS_MAX = 1_000;

/** `copying`: the node has lost acknowledged data, and its replica does not respond until it has resynced. */
export type NodeState = "serving" | "starting" | "copying" | "paused" | "down";

/** A repair that has changed what a replica stores. */
export interface Repaired {
  readonly by: Repair;
  readonly node: string;
  readonly before: readonly string[];
  readonly after: readonly string[];
}

interface PlayingMachineModules extends MachineModules {
  readonly clusterConfig: ClusterConfig;
}

/** A simulated machine that runs until the user injects a fault. */
export class PlayingMachine extends Machine {
  onRepaired: (repaired: Repaired) => void = () => {};
  /** The tracer of the current or last process. */
  clientWork = new ClientWork();
  /** Every value that the current disk has stored, including those that were replaced. */
  everStored = new Set<string>();
  readonly #clusterConfig: ClusterConfig;
  /** Callbacks of the requests that wait for the current process. They are called if it dies. */
  readonly #deathListeners = new Set<() => void>();

  constructor(id: NodeId, { clusterConfig, ...modules }: PlayingMachineModules) {
    super({ id, requestTimeoutMaxMs: REQUEST_MS_MAX }, modules, new MemoryDisk());
    this.#clusterConfig = clusterConfig;
  }

  get state(): NodeState {
    if (!this.isUp) return "down";
    if (this.isPaused) return "paused";
    const { node } = this;
    if (node?.hasClusterConfig !== true || node.baselineWait !== undefined) return "starting";
    return this.isInSync ? "serving" : "copying";
  }

  start(): void {
    if (this.isUp) return;
    this.disk.sync = () => sleep(this.clock, SYNC_MS);
    this.clientWork = new ClientWork();
    const life = this.lives + 1;
    const fail = (error: unknown): void => {
      this.telemetry.log.error({ err: messageOf(error) }, "the process exited after a fatal error");
      if (this.lives === life) this.kill();
    };
    this.run(async (options, equipment) => {
      const { jobs, log, metrics } = equipment.telemetry;
      const node = await Node.open(options, {
        ...equipment,
        telemetry: { jobs, log, metrics, tracer: this.clientWork },
        clusterConfig: this.#clusterConfig,
        onStorageError: (error) => equipment.clock.soon(() => fail(error)),
      });
      // Like a real process, serve clients only after the peers have reported their history of this data directory.
      await Promise.race([node.startupChecked(), sleep(equipment.clock, PEER_REPORTS_MS_MAX)]);
      return node;
    }).catch(fail);
  }

  protected override async openDisk(): Promise<Storage> {
    const storage = await super.openDisk();
    let before = storedValues(this.disk);
    return {
      ...storage,
      batch: async (writes, options) => {
        await storage.batch(writes, options);
        const after = storedValues(this.disk);
        this.#noteStored(before, after);
        before = after;
      },
    };
  }

  #noteStored(before: readonly string[], after: readonly string[]): void {
    const gained = after.filter((value) => !before.includes(value));
    if (gained.length === 0) return;
    for (const value of gained) this.everStored.add(value);
    const repair = this.clientWork.repairThatStored(gained);
    if (repair === undefined) return;
    const by = repair === "background repair" && !this.isInSync ? "resync" : repair;
    this.onRepaired({ by, node: this.id, before, after });
  }

  override pause(): void {
    if (this.isUp) super.pause();
  }

  override kill(): void {
    if (!this.isUp) return;
    super.kill();
    for (const end of this.#deathListeners) end();
    this.#deathListeners.clear();
  }

  /** Simulates a disk failure: kills the process and replaces the disk with an empty one. */
  loseDisk(): void {
    this.kill();
    this.disk = new MemoryDisk();
    this.everStored = new Set();
  }

  /**
   * Registers a callback for the death of the process.
   *
   * @returns a function that unregisters it
   */
  onDeath(end: () => void): () => void {
    this.#deathListeners.add(end);
    return () => this.#deathListeners.delete(end);
  }
}
