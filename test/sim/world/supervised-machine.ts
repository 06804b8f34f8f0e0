import type { ClockRange } from "../../support/checkers/expiry.ts";
import type { Operations } from "../../../src/ports/operations.ts";
import type { ClusterConfig } from "../../../src/core/layout/cluster-config.ts";
import type { ServedNode } from "../../../src/ports/served-node.ts";
import { PEER_REPORTS_MS_MAX } from "../../../src/node/cluster/resync/resync.ts";
import { sleep } from "../../../src/ports/clock.ts";
import type { MachineOptions, Program } from "../../../src/simulation/machine.ts";
import { SimulatedMachine } from "../../support/virtual/simulated-machine.ts";
import { SimulatedDisk } from "../../../src/simulation/adapters/simulated-disk.ts";
import type { ReplicaState } from "./inferred-leases.ts";
import { CURRENT_RELEASE } from "./programs.ts";
import { LimitedProcess } from "./limited-process.ts";
import type { World } from "./world.ts";

const BOOT_MS = 20;

/** A simulated machine with a supervisor that starts its process and restarts it when it exits. */
export class SupervisedMachine extends SimulatedMachine {
  /** Storage errors and refused starts, as an operator would find them in the log. */
  readonly incidents: string[] = [];
  readonly #world: World;
  #wallOffsets: ClockRange = { least: 0, greatest: 0 };
  /** The program of the current or last process. */
  #program: Program | undefined;
  /** The node of the current process, even before it takes requests. */
  #opened: ServedNode | undefined;
  #limited: { readonly life: number; readonly process: LimitedProcess } | undefined;
  #isBroken = false;
  /** The machine has failed, and its disk has not been replaced since. */
  #wasBroken = false;
  #joinsAgain = false;
  /** When its process was last paused, resumed or killed. */
  #disturbedAt = 0;

  constructor(options: MachineOptions, world: World) {
    const { network, time } = world;
    const rng = world.rng.fork("node").fork(options.id);
    super(options, { bootMs: BOOT_MS, network, rng, time });
    this.#world = world;
  }

  /** Whether the current or last process runs the previous release. */
  get isPreviousRelease(): boolean {
    return this.#program !== CURRENT_RELEASE && !this.isCoordinator;
  }

  /** Whether this is a coordinator-only node, which stores no data and is never a member. */
  get isCoordinator(): boolean {
    return this.#world.coordinators.includes(this);
  }

  /** undefined while no process takes requests. */
  get operations(): Operations | undefined {
    return this.node?.operations;
  }

  get isReady(): boolean {
    return this.node !== undefined;
  }

  /** The readiness check that a load balancer would use. */
  get isServing(): boolean {
    return this.node?.hasClusterConfig === true && this.node.memberStatus?.isMember !== false;
  }

  /** The node's cluster configuration; undefined while it is not serving. */
  get clusterConfig(): ClusterConfig | undefined {
    return this.node?.clusterConfig;
  }

  /** Its node has only the peer list that it was started with, and no member has confirmed it. */
  get knowsOnlyPeerList(): boolean {
    return (
      this.isUp &&
      this.#opened?.hasClusterConfig === false &&
      this.#opened.clusterConfig.version === this.#world.clusterConfig.version
    );
  }

  /** Its node was removed from the cluster. */
  get hasLeft(): boolean {
    return (
      this.node?.memberStatus?.isMember === false ||
      this.incidents.at(-1)?.includes("has left") === true
    );
  }

  /**
   * Whether the node has a connection to the peer. A suspect peer counts too: while messages are lost there is always
   * one.
   */
  isConnectedTo({ id }: SimulatedMachine): boolean {
    const kind = this.node?.member(id).state.kind;
    return kind === "connected" || kind === "suspect";
  }

  /** Whether one process has been running since then, without a pause. */
  steadySince(at: number): boolean {
    return this.isReady && !this.isPaused && this.#disturbedAt < at;
  }

  /**
   * Hands a client's request to the process. While the process is paused, the request waits in its socket, even after the
   * client has given up. It is lost if the process ends first.
   */
  receive(handle: (operations: Operations) => void): void {
    const { operations } = this;
    if (operations === undefined) return;
    if (!this.isPaused) return handle(operations);
    this.clock.soon(() => {
      this.#world.sometimes.note("a client's request ran after a pause");
      if (this.operations !== undefined) handle(this.operations);
    });
  }

  /** In a run with overload, requests take CPU time and pass admission control. */
  withCapacity(operations: Operations): Pick<Operations, "read" | "write"> {
    const { scenario, sometimes } = this.#world;
    if (scenario.overload === undefined) return operations;
    if (this.#limited?.life !== this.lives) {
      const note = (kind: string): void => sometimes.note(`a ${kind} was shed`);
      this.#limited = { life: this.lives, process: new LimitedProcess(operations, this, note) };
    }
    return this.#limited.process;
  }

  override pause(): void {
    this.#disturb();
    super.pause();
  }

  override resume(): void {
    if (!this.isPaused) return;
    this.#disturb();
    super.resume();
  }

  #disturb(): void {
    this.#disturbedAt = this.#world.time.now();
  }

  /** How far its wall clock has been off since the run began. */
  get wallOffsets(): ClockRange {
    return this.#wallOffsets;
  }

  override get wallOffsetMs(): number {
    return super.wallOffsetMs;
  }

  override set wallOffsetMs(offsetMs: number) {
    super.wallOffsetMs = offsetMs;
    const { least, greatest } = this.#wallOffsets;
    this.#wallOffsets = {
      least: Math.min(least, offsetMs),
      greatest: Math.max(greatest, offsetMs),
    };
  }

  get isBroken(): boolean {
    return this.#isBroken;
  }

  get wasBroken(): boolean {
    return this.#wasBroken;
  }

  /** Fails the machine: no process runs on it until it is repaired. */
  breakDown(): void {
    this.#isBroken = true;
    this.#wasBroken = true;
    this.kill();
  }

  /** The operator has replaced its disk, and gives it the current members at its next start. */
  get joinsAgain(): boolean {
    return this.#joinsAgain;
  }

  /** Restarts the machine with its old disk. */
  repair(): void {
    if (!this.#isBroken) return;
    this.#isBroken = false;
    this.start();
  }

  start({ acceptDataLoss = false } = {}): void {
    if (this.isUp || this.#isBroken) return;
    const program = this.#world.programs.next(this);
    if (program !== this.#program && this.lives > 0 && !this.isCoordinator) {
      const moved =
        program === CURRENT_RELEASE ? "was upgraded" : "was rolled back to the previous release";
      this.#world.sometimes.note(`a node ${moved}`);
    }
    this.#program = program;
    this.#opened = undefined;
    this.noteBugs();
    this.disk.pause = (work) => this.#world.diskWork(this, work);
    this.disk.onRemoved = (key, bytes) => this.#world.collectedVersions.note(key, bytes);
    const { inferredLeases, scenario } = this.#world;
    inferredLeases?.noteStarted(this.#state, this.disk.entries());
    this.disk.onStored = (key, bytes) => inferredLeases?.noteStored(this.#state, key, bytes);
    this.run(async (options, equipment) => {
      const node = await program.open(
        { ...options, acceptDataLoss },
        {
          ...equipment,
          ...(scenario.valuesApart === true && { separatedBytesMin: 1 }),
          ...(scenario.coordination && { incrementWindowMax: scenario.coordination.windowMax }),
          clusterConfig: this.#world.initialConfigOf(this),
          buggify: (point) => this.#world.buggify(this.id, point),
          // As in main.ts, the process exits.
          onStorageError: (error) =>
            equipment.clock.soon(() => this.#fell(`storage error: ${String(error)}`)),
        },
      );
      this.#opened = node;
      await this.#waitForStartupCheck(node);
      this.#world.programs.opened(this);
      return node;
    }).catch((error: unknown) => {
      this.#fell(`start refused: ${String(error)}`);
      this.#world.programs.refused(this, error);
    });
  }

  /**
   * Waits for the peers to verify this data directory, as main.ts does before serving clients.
   * After a disk rollback there is no timeout: otherwise a read with R = 1 could go through a node
   * that has not been told of its data loss, and such a read has no guarantees. The wait also ends
   * if the node is removed, because no peer then contacts it.
   */
  async #waitForStartupCheck(node: ServedNode): Promise<void> {
    const judged = node.startupChecked().then(() => true);
    const waited = (): Promise<boolean> => sleep(this.clock, PEER_REPORTS_MS_MAX).then(() => false);
    while (!(await Promise.race([judged, waited()]))) {
      const { diskRolledBack, scenario, wereDisksAbsent } = this.#world;
      const isAtRisk = diskRolledBack || (wereDisksAbsent && scenario.r === 1);
      if (!isAtRisk || node.memberStatus?.isMember === false) return;
    }
  }

  get #state(): ReplicaState {
    const { id, clock } = this;
    return { id, now: this.#world.time.now(), wallMs: clock.wallMs() };
  }

  #fell(incident: string): void {
    this.incidents.push(incident);
    this.kill();
    this.#world.restartLater(this);
  }

  /** Collects the bugs that the current process has logged. */
  noteBugs(): void {
    for (const { message, fields } of this.telemetry.lines) {
      if (message === "bug") this.#world.bugs.push(fields["err"]);
    }
  }

  override kill(): void {
    if (!this.isUp) return;
    this.#disturb();
    super.kill();
  }

  override async stop(): Promise<void> {
    this.#disturb();
    // Its storage may fail now, as at any time.
    await super.stop().catch(() => {});
  }

  /** Puts in an empty disk, with which a node that has left can join again. */
  replaceDisk(): void {
    this.kill();
    this.incidents.push("an empty disk");
    this.#wasBroken = false;
    this.#joinsAgain = true;
    this.#world.absentDisks.delete(this);
    this.disk = new SimulatedDisk();
    this.start();
  }
}
