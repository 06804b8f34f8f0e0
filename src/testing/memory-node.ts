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
import { Machine, type Equipment } from "../simulation/machine.ts";
import type { InProcessNetwork } from "../simulation/adapters/in-process-network.ts";
import { SimulatedDisk } from "../simulation/adapters/simulated-disk.ts";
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

interface MemoryNodeModules {
  readonly losses: ClientLosses;
  readonly surroundings: Surroundings;
  readonly world: World;
}

/** A simulated machine that also has a client port, on which its node serves the HTTP API. */
export class MemoryNode extends Machine<SimulatedDisk, Node> {
  readonly #surroundings: Surroundings;
  readonly #port: ClientPort;
  readonly #diagnostics: Diagnostics;
  readonly #telemetry: NodeTelemetry;
  #saved = new SimulatedDisk();
  /** Stands for `--peers`. It stays with the disk: a node takes another list as a sign that it holds the wrong keys. */
  #peers: ClusterConfig | undefined;
  #savedPeers: ClusterConfig | undefined;
  #api: HttpApi | undefined;
  #lastConfig: ClusterConfig | undefined;

  constructor(
    id: NodeId,
    options: MemoryNodeOptions,
    { losses, surroundings, world }: MemoryNodeModules,
  ) {
    const telemetry = surroundings.telemetry(id, {
      onLine: (line) => this.#diagnostics.events.add(line),
      onScrape: () => this.node?.updateGauges(),
    });
    const rng = { fork: () => surroundings.rng(id) };
    super({ ...options, id }, { ...world, rng, telemetry }, new SimulatedDisk());
    this.#surroundings = surroundings;
    this.#port = new ClientPort(id, { losses, surroundings });
    this.#diagnostics = new Diagnostics(this.options);
    this.#telemetry = telemetry;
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
    if (this.node === undefined) return "stopped";
    return this.isPaused ? "paused" : "running";
  }

  /** Valid after `listen`. */
  get url(): string {
    return `http://${addressText(this.options.listen)}`;
  }

  async listen(): Promise<void> {
    const listen = await this.#surroundings.listen(this.id, this.#port);
    this.options = { ...this.options, listen };
  }

  /** @param peers the list for an empty disk */
  start(peers: ClusterConfig): Promise<void> {
    const clusterConfig = (this.#peers ??= peers);
    return this.run(async (config, equipment) => {
      const node = await Node.open(config, {
        ...equipment,
        clusterConfig,
        onStorageError: (error) => {
          throw error;
        },
      });
      await this.#serve(node, equipment);
      return node;
    });
  }

  async #serve(node: Node, { clock }: Equipment): Promise<void> {
    const [config, telemetry] = [this.options, this.#telemetry];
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
    this.#api = api;
    this.#port.attach((socket) => {
      const now = clock.now();
      api.adopt(socket, sharedArrival({ receivedAt: now, sentAfter: now, showsDelay: false }, now));
    });
  }

  /** The port holds back the requests of clients. */
  override pause(): void {
    super.pause();
    this.#port.pause();
  }

  override resume(): void {
    super.resume();
    this.#port.resume();
  }

  override kill(): void {
    this.#lastConfig = this.clusterConfig;
    super.kill();
    this.#port.detach();
    this.#api?.abort();
    void this.#api?.drain();
    this.#api = undefined;
  }

  cutPower(): void {
    this.kill();
    this.disk.losePower();
  }

  wipe(): void {
    this.kill();
    this.disk = new SimulatedDisk();
    this.#peers = undefined;
  }

  saveDisk(): void {
    this.#saved = this.disk.copy();
    this.#savedPeers = this.#peers;
  }

  /** Stops the node, and moves it to this world with the saved disk and a correct clock. */
  restore(world: World): void {
    this.kill();
    this.modules = { ...this.modules, ...world };
    this.#lastConfig = undefined;
    this.wallOffsetMs = 0;
    this.disk = this.#saved.copy();
    this.#peers = this.#savedPeers;
  }

  /** Reads the disk directly, so that the node neither has to run nor notices. */
  storedRecord(key: RecordKey): KvRecord | undefined {
    const entry = this.disk.get(key);
    const bytes = entry && isMetadataEntry(entry) ? this.disk.get(valueKey(key)) : entry;
    return bytes && recordOf(key, bytes);
  }
}
