import { OPTION_NAMES, OPTIONS, type Config } from "../core/config/config.ts";
import type { NodeId } from "../core/ids.ts";
import type { NodeModules, NodeOptions } from "../node/wiring/node.ts";
import type { Rng } from "../ports/rng.ts";
import type { ServedNode } from "../ports/served-node.ts";
import type { Storage } from "../ports/storage.ts";
import { sleep } from "../ports/clock.ts";
import type { InProcessNetwork } from "./adapters/in-process-network.ts";
import { InProcessTransport } from "./adapters/in-process-transport.ts";
import type { MemoryDisk } from "./adapters/memory-disk.ts";
import { RecordingTelemetry } from "./adapters/recording-telemetry.ts";
import { VirtualClock, type TimeLine } from "./adapters/virtual-clock.ts";

/** The time limits of a graceful stop: for draining requests, and then for closing the data directory. */
const DRAIN_MS_MAX = 2_000;
const CLOSE_MS_MAX = 5_000;

export const DEFAULTS = Object.fromEntries(
  OPTION_NAMES.map((name) => [name, OPTIONS[name].default]),
) as unknown as Config;

/** A build of the node: the current one, or that of a previous release. */
export interface Program {
  readonly open: (options: NodeOptions, modules: NodeModules) => Promise<ServedNode>;
}

/** Every option except `id` has a default. */
export type MachineOptions = Partial<Config> & Pick<Config, "id">;

export interface MachineModules {
  readonly time: TimeLine;
  readonly network: InProcessNetwork;
  /** Each process gets its own random stream. */
  readonly rng: { fork(life: number): Rng };
  /** Is given to every process, instead of {@link Machine.telemetry}. */
  readonly telemetry?: NodeModules["telemetry"];
  /** The delay before a process opens its data directory. */
  readonly bootMs?: number;
}

export type Equipment = Pick<NodeModules, "clock" | "rng" | "storage" | "telemetry" | "transport">;

/**
 * One simulated machine on virtual time: a disk, a wall clock and, most of the time, a process that runs production
 * code. The process is always killed between two events, and none of its pending operations settles afterwards.
 */
export class Machine<
  Disk extends Pick<MemoryDisk, "kill" | "open"> = MemoryDisk,
  Served extends ServedNode = ServedNode,
> {
  readonly id: NodeId;
  disk: Disk;
  /** The clock of the current or last process, as is `telemetry`. */
  clock: VirtualClock;
  telemetry = new RecordingTelemetry();
  /** The number of processes started on this machine. */
  lives = 0;
  protected options: Config;
  protected modules: MachineModules;
  #wallOffsetMs = 0;
  #isUp = false;
  #isPaused = false;
  #node: Served | undefined;
  #storage: Storage | undefined;
  #transport: InProcessTransport | undefined;

  constructor(options: MachineOptions, modules: MachineModules, disk: Disk) {
    this.disk = disk;
    this.id = options.id;
    this.options = { ...DEFAULTS, ...options };
    this.modules = modules;
    this.clock = new VirtualClock(modules.time);
  }

  /** A process is running or starting. */
  get isUp(): boolean {
    return this.#isUp;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** undefined while no process accepts requests. */
  get node(): Served | undefined {
    return this.#node;
  }

  /** The transport of the current or last process. */
  get transport(): InProcessTransport | undefined {
    return this.#transport;
  }

  /** The node has every write that it acknowledged. Also true while it is not running. */
  get isInSync(): boolean {
    return (this.#node?.memberStatus?.resync?.partitions ?? 0) === 0;
  }

  /** The skew of the wall clock. */
  get wallOffsetMs(): number {
    return this.#wallOffsetMs;
  }

  set wallOffsetMs(offsetMs: number) {
    this.#wallOffsetMs = offsetMs;
    this.clock.wallOffsetMs = offsetMs;
  }

  /**
   * Starts a process. It accepts requests once `open` has resolved. `open` creates a node of any release from the
   * machine's ports.
   */
  async run(open: (options: Config, equipment: Equipment) => Promise<Served>): Promise<void> {
    const { bootMs = 0, network, rng, time } = this.modules;
    this.#isUp = true;
    this.lives += 1;
    const clock = new VirtualClock(time, { wallOffsetMs: this.#wallOffsetMs });
    this.clock = clock;
    this.telemetry = new RecordingTelemetry();
    const { telemetry = this.telemetry } = this.modules;
    if (bootMs > 0) await sleep(clock, bootMs);
    const storage = await this.openDisk();
    const transport = new InProcessTransport(this.id, this.options, { network, clock, telemetry });
    this.#transport = transport;
    const equipment = { clock, telemetry, storage, rng: rng.fork(this.lives), transport };
    this.#node = await open(this.options, equipment);
    this.#storage = storage;
  }

  protected openDisk(): Promise<Storage> {
    return this.disk.open();
  }

  /** Stops the process gracefully, and closes its data directory if possible. */
  async stop(): Promise<void> {
    const life = this.lives;
    const node = this.#node;
    const storage = this.#storage;
    this.#node = undefined;
    try {
      if (node !== undefined) {
        await this.#within(DRAIN_MS_MAX, node.idle());
        await this.#within(
          CLOSE_MS_MAX,
          node.close().then(() => storage?.close()),
        );
      }
    } finally {
      if (life === this.lives) this.kill();
    }
  }

  async #within(ms: number, work: Promise<void>): Promise<void> {
    const enough = new Promise<void>((resolve) => {
      this.modules.time.after(ms, resolve);
    });
    await Promise.race([work, enough]);
  }

  /** Like SIGSTOP. The clock holds back timers and the messages of peers. */
  pause(): void {
    this.#isPaused = true;
    this.clock.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.clock.resume();
  }

  /** Kills the process. Its connections are reset, and its writes are kept. */
  kill(): void {
    this.#isUp = false;
    this.#isPaused = false;
    this.#node = undefined;
    this.clock.stop();
    this.disk.kill();
    this.modules.network.leave(this.id);
  }
}
