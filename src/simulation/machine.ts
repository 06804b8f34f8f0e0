import { OPTION_NAMES, OPTIONS } from "../core/config/config.ts";
import type { Config } from "../core/config/config.ts";
import { hasCode } from "../core/errors.ts";
import type { NodeId } from "../core/ids.ts";
import type { NodeModules, NodeOptions } from "../node/node.ts";
import type { ServedNode } from "../node/served-node.ts";
import { sleep } from "../ports/clock.ts";
import type { InProcessNetwork } from "../testing/in-process-network.ts";
import { InProcessTransport } from "../testing/in-process-transport.ts";
import { MemoryDisk } from "../testing/memory-storage.ts";
import type { MemoryStorage } from "../testing/memory-storage.ts";
import { RecordingTelemetry } from "../testing/recording-telemetry.ts";
import type { SeededRng } from "../testing/seeded-rng.ts";
import type { VirtualClock, VirtualTime } from "../testing/virtual-clock.ts";

/** How long a process that is asked to stop may go on with its requests, and then with closing its directory. */
const DRAIN_MS_MAX = 2_000;
const CLOSE_MS_MAX = 5_000;

const DEFAULTS = Object.fromEntries(
  OPTION_NAMES.map((name) => [name, OPTIONS[name].default]),
) as unknown as Config;

/** The program of a node: the present one, or that of a former release. */
export interface Program {
  readonly open: (options: NodeOptions, modules: NodeModules) => Promise<ServedNode>;
}

/** Every option but the name has its default. */
export type MachineOptions = Partial<Config> & Pick<Config, "id">;

export interface MachineModules {
  readonly time: VirtualTime;
  readonly network: InProcessNetwork;
  /** Each process gets a stream of its own. */
  readonly rng: SeededRng;
  /** How long a process takes before it opens its directory. */
  readonly bootMs?: number;
}

/** What a machine has for the node that runs on it. */
export type Equipment = Pick<NodeModules, "clock" | "rng" | "storage" | "telemetry" | "transport">;

/**
 * One machine of a cluster on virtual time: a disk, a wall clock and, most of the time, a process that runs production
 * code. It is killed between two events, so the process dies between two of its own events, and nothing that it had
 * asked for ever settles.
 */
export class Machine {
  readonly id: NodeId;
  disk = new MemoryDisk();
  /** Of the present process, or of the last one, like its telemetry. */
  clock: VirtualClock;
  telemetry = new RecordingTelemetry();
  /** How many processes have begun here. */
  lives = 0;
  readonly #options: Config;
  readonly #modules: MachineModules;
  #wallOffsetMs = 0;
  #isUp = false;
  #node: ServedNode | undefined;
  #storage: MemoryStorage | undefined;
  #transport: InProcessTransport | undefined;

  constructor(options: MachineOptions, modules: MachineModules) {
    this.id = options.id;
    this.#options = { ...DEFAULTS, ...options };
    this.#modules = modules;
    this.clock = modules.time.clock();
  }

  /** A process runs, or is starting. */
  get isUp(): boolean {
    return this.#isUp;
  }

  /** undefined while no process takes requests. */
  get node(): ServedNode | undefined {
    return this.#node;
  }

  /** How the present process, or the last one, speaks to its peers. */
  get transport(): InProcessTransport | undefined {
    return this.#transport;
  }

  /** The node holds all that it acknowledged; also true while it does not run. */
  get isInSync(): boolean {
    return this.#node?.memberStatus?.resync === undefined;
  }

  /** How far the wall clock is off. */
  get wallOffsetMs(): number {
    return this.#wallOffsetMs;
  }

  set wallOffsetMs(offsetMs: number) {
    this.#wallOffsetMs = offsetMs;
    this.clock.wallOffsetMs = offsetMs;
  }

  /**
   * Starts a process. It takes requests once `open` has resolved, which opens the node of any release with what the
   * machine has for it.
   */
  async run(open: (options: Config, equipment: Equipment) => Promise<ServedNode>): Promise<void> {
    const { bootMs = 0, network, rng, time } = this.#modules;
    this.#isUp = true;
    this.lives += 1;
    const clock = time.clock({ wallOffsetMs: this.#wallOffsetMs });
    const telemetry = new RecordingTelemetry();
    this.clock = clock;
    this.telemetry = telemetry;
    if (bootMs > 0) await sleep(clock, bootMs);
    const storage = await this.#openDisk();
    const transport = new InProcessTransport(this.id, this.#options, { network, clock, telemetry });
    this.#transport = transport;
    const equipment = { clock, telemetry, storage, rng: rng.fork(this.lives), transport };
    this.#node = await open(this.#options, equipment);
    this.#storage = storage;
  }

  /**
   * A database that lost power before its first fsync does not open, and does not say whose it is. An operator replaces
   * it with a new one.
   */
  async #openDisk(): Promise<MemoryStorage> {
    try {
      return await this.disk.open();
    } catch (error) {
      if (!hasCode(error, "directory-damaged")) throw error;
      this.disk = new MemoryDisk();
      return this.disk.open();
    }
  }

  /** The process ends because it is asked to, and closes its directory if it can. */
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
      this.#modules.time.after(ms, resolve);
    });
    await Promise.race([work, enough]);
  }

  /** The process dies: its connections are reset, what it wrote stays. */
  kill(): void {
    this.#isUp = false;
    this.#node = undefined;
    this.clock.stop();
    this.disk.kill();
    this.#modules.network.leave(this.id);
  }

  /** The machine loses power: `keep(unsynced)` of the unsynced batches of each log survive, none unless told otherwise. */
  losePower(keep?: (unsynced: number) => number): void {
    this.kill();
    this.disk.losePower(keep);
  }
}
