import { addressText } from "../core/address.ts";
import type { Config } from "../core/config/config.ts";
import type { NodeId } from "../core/ids.ts";
import type { ClusterConfig } from "../core/layout/cluster-config.ts";
import type { RecordKey } from "../core/record-key.ts";
import { valueKey } from "../core/value-key.ts";
import { isMetadataEntry } from "../core/version/metadata-record.ts";
import { recordOf, type KvRecord } from "../core/version/record.ts";
import { Diagnostics } from "../node/io/debug/diagnostics.ts";
import { HttpApi } from "../node/http/http-api.ts";
import { sharedArrival } from "../node/http/request/send-times.ts";
import { ownReport } from "../node/http/response/node-report.ts";
import { processView } from "../node/io/process-view.ts";
import { TrafficLog } from "../node/io/traffic/traffic-log.ts";
import { liveView } from "../node/wiring/live-view.ts";
import { Node, type NodeOptions } from "../node/wiring/node.ts";
import { NO_DEV } from "../ports/dev-nodes.ts";
import type { ProcessView } from "../ports/node-view.ts";
import { DEFAULTS } from "../simulation/machine.ts";
import type { InProcessNetwork } from "../simulation/adapters/in-process-network.ts";
import { InProcessTransport } from "../simulation/adapters/in-process-transport.ts";
import { SimulatedDisk } from "../simulation/adapters/simulated-disk.ts";
import { VirtualClock } from "../simulation/adapters/virtual-clock.ts";
import { ClientPort } from "./client-port.ts";
import type { LinkFaults } from "./link-faults.ts";
import type { ClientLosses } from "./client-losses.ts";
import type { ClusterTime } from "./cluster-time.ts";
import type { NodeTelemetry, Surroundings } from "./surroundings.ts";

/** What the nodes share until the next reset. */
export interface World {
  readonly time: ClusterTime;
  readonly network: InProcessNetwork;
  readonly links: LinkFaults;
}

export type MemoryNodeOptions = Partial<Config> & Pick<NodeOptions, "hasHints">;

/** One process of a node. */
interface Run {
  readonly node: Node;
  readonly clock: VirtualClock;
  readonly kill: () => void;
  isPaused: boolean;
}

/** A machine with a disk in memory and a client port, on which a node may run. */
export class MemoryNode {
  readonly id: NodeId;
  readonly #surroundings: Surroundings;
  readonly #port: ClientPort;
  readonly #diagnostics: Diagnostics;
  readonly #telemetry: NodeTelemetry;
  #config: Config;
  #disk = new SimulatedDisk();
  #saved = new SimulatedDisk();
  /** Stands for `--peers`. It stays with the disk: a node takes another list as a sign that it holds the wrong keys. */
  #peers: ClusterConfig | undefined;
  #savedPeers: ClusterConfig | undefined;
  #run: Run | undefined;
  #lastConfig: ClusterConfig | undefined;
  #clockOffsetMs = 0;

  constructor(
    id: NodeId,
    options: MemoryNodeOptions,
    {
      losses,
      surroundings,
    }: { readonly losses: ClientLosses; readonly surroundings: Surroundings },
  ) {
    this.id = id;
    this.#surroundings = surroundings;
    this.#port = new ClientPort(id, { losses, surroundings });
    this.#config = { ...DEFAULTS, ...options, id };
    this.#diagnostics = new Diagnostics(this.#config);
    this.#telemetry = surroundings.telemetry(id, {
      onLine: (line) => this.#diagnostics.events.add(line),
      onScrape: () => this.node?.updateGauges(),
    });
  }

  /** undefined while it is stopped. */
  get node(): Node | undefined {
    return this.#run?.node;
  }

  /** That of the current or last process. */
  get clusterConfig(): ClusterConfig | undefined {
    return this.node?.clusterConfig ?? this.#lastConfig;
  }

  /** Whether its configuration has this member. */
  knows(id: NodeId): boolean {
    return this.clusterConfig?.layout.members.some((member) => member.id === id) === true;
  }

  get state(): "running" | "paused" | "stopped" {
    if (this.#run === undefined) return "stopped";
    return this.#run.isPaused ? "paused" : "running";
  }

  /** It belongs to the machine, and so outlasts a restart. */
  get clockOffsetMs(): number {
    return this.#clockOffsetMs;
  }

  set clockOffsetMs(ms: number) {
    this.#clockOffsetMs = ms;
    if (this.#run !== undefined) this.#run.clock.wallOffsetMs = ms;
  }

  /** Valid after `listen`. */
  get url(): string {
    return `http://${addressText(this.#config.listen)}`;
  }

  async listen(): Promise<void> {
    this.#config = {
      ...this.#config,
      listen: await this.#surroundings.listen(this.id, this.#port),
    };
  }

  /** @param peers the list for an empty disk */
  async start(peers: ClusterConfig, { network, time }: World): Promise<void> {
    const clusterConfig = (this.#peers ??= peers);
    const [config, telemetry] = [this.#config, this.#telemetry];
    const clock = new VirtualClock(time, { wallOffsetMs: this.#clockOffsetMs });
    const node = await Node.open(config, {
      clock,
      clusterConfig,
      telemetry,
      rng: this.#surroundings.rng(this.id),
      storage: await this.#disk.open(),
      transport: new InProcessTransport(this.id, config, { clock, network, telemetry }),
      onStorageError: (error) => {
        throw error;
      },
    });
    const view = liveView(config, {
      node,
      access: () => ({ clients: config.tlsClients, users: undefined }),
      isDamaged: () => false,
      isDraining: () => false,
    });
    const traffic = new TrafficLog({ clock, requests: telemetry.requests, telemetry });
    const process = (): ProcessView =>
      processView(config.listen, node.memberStatus.space, {
        memoryBytes: telemetry.usage().residentBytes,
      });
    const api = await HttpApi.open(
      { ...config, address: config.listen },
      {
        clock,
        process,
        telemetry,
        traffic,
        view,
        cpuDemand: this.#surroundings.cpuDemand,
        isAdopting: true,
        dev: NO_DEV,
        diagnostics: this.#diagnostics,
        mirrors: node.mirrors,
        operations: node.operations,
        change: (change, timeoutMs) => node.change(change, timeoutMs),
      },
    );
    node.reports.open(() => ownReport(view, traffic.recent, process()));
    traffic.start();
    const kill = (): void => {
      clock.stop();
      this.#disk.kill();
      network.leave(this.id);
      this.#port.detach();
      api.abort();
      void api.drain();
    };
    this.#port.attach((socket) => {
      const now = clock.now();
      api.adopt(socket, sharedArrival({ receivedAt: now, sentAfter: now, showsDelay: false }, now));
    });
    this.#run = { node, clock, kill, isPaused: false };
  }

  /** Like SIGSTOP. The clock holds back timers and the messages of peers, and the port those of clients. */
  pause(): void {
    if (this.#run === undefined) return;
    this.#run.isPaused = true;
    this.#run.clock.pause();
    this.#port.pause();
  }

  resume(): void {
    if (this.#run === undefined) return;
    this.#run.isPaused = false;
    this.#run.clock.resume();
    this.#port.resume();
  }

  /** Like SIGKILL: its connections are reset, and its disk is kept. */
  kill(): void {
    this.#lastConfig = this.clusterConfig;
    this.#run?.kill();
    this.#run = undefined;
  }

  cutPower(): void {
    this.kill();
    this.#disk.losePower();
  }

  wipe(): void {
    this.kill();
    this.#disk = new SimulatedDisk();
    this.#peers = undefined;
  }

  saveDisk(): void {
    this.#saved = this.#disk.copy();
    this.#savedPeers = this.#peers;
  }

  /** Stops the node, and gives it the saved disk and a correct clock. */
  restore(): void {
    this.kill();
    this.#lastConfig = undefined;
    this.#clockOffsetMs = 0;
    this.#disk = this.#saved.copy();
    this.#peers = this.#savedPeers;
  }

  /** Reads the disk directly, so that the node neither has to run nor notices. */
  storedRecord(key: RecordKey): KvRecord | undefined {
    const entry = this.#disk.get(key);
    const bytes = entry && isMetadataEntry(entry) ? this.#disk.get(valueKey(key)) : entry;
    return bytes && recordOf(key, bytes);
  }
}
