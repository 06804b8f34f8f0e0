import { addressText } from "../../core/address.ts";
import type { Config } from "../../core/config/config.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { VERSION } from "../../core/releases/build.ts";
import { valueKey } from "../../core/value-key.ts";
import { isMetadataEntry } from "../../core/version/metadata-record.ts";
import { recordOf, type KvRecord } from "../../core/version/record.ts";
import { Diagnostics } from "../../node/io/debug/diagnostics.ts";
import { HttpApi } from "../../node/http/http-api.ts";
import { sharedArrival } from "../../node/http/request/send-times.ts";
import { ownReport } from "../../node/http/response/node-report.ts";
import { processView } from "../../node/io/process-view.ts";
import { systemRng } from "../../node/io/system-rng.ts";
import { systemTelemetry, type SystemTelemetry } from "../../node/io/telemetry.ts";
import { TrafficLog } from "../../node/io/traffic/traffic-log.ts";
import { liveView } from "../../node/wiring/live-view.ts";
import { Node } from "../../node/wiring/node.ts";
import { NO_DEV } from "../../ports/dev-nodes.ts";
import type { ProcessView } from "../../ports/node-view.ts";
import { DEFAULTS } from "../machine.ts";
import type { InProcessNetwork } from "../adapters/in-process-network.ts";
import { InProcessTransport } from "../adapters/in-process-transport.ts";
import { MemoryDisk } from "../adapters/memory-disk.ts";
import { VirtualClock } from "../adapters/virtual-clock.ts";
import { ClientPort } from "./client-port.ts";
import type { LinkFaults } from "./link-faults.ts";
import type { SkippingTime } from "./skipping-time.ts";

/** What the nodes share until the next reset. */
export interface World {
  readonly time: SkippingTime;
  readonly network: InProcessNetwork;
  readonly links: LinkFaults;
  readonly clusterConfig: ClusterConfig;
}

/** One process of a node. */
interface Run {
  readonly node: Node;
  readonly clock: VirtualClock;
  readonly kill: () => void;
  isPaused: boolean;
}

/** A member on a memory disk, with a real client port. */
export class MemoryNode {
  readonly id: NodeId;
  readonly #port = new ClientPort();
  readonly #diagnostics: Diagnostics;
  readonly #telemetry: SystemTelemetry;
  #config: Config;
  #disk = new MemoryDisk();
  #saved = new MemoryDisk();
  #run: Run | undefined;
  #lastConfig: ClusterConfig | undefined;
  #clockOffsetMs = 0;

  constructor(id: NodeId, options: Partial<Config>) {
    this.id = id;
    this.#config = { ...DEFAULTS, ...options, id };
    this.#diagnostics = new Diagnostics(this.#config);
    this.#telemetry = systemTelemetry({
      level: "warn",
      base: { version: VERSION, node: id },
      destination: { write: (line) => this.#diagnostics.events.add(line) },
    });
    this.#telemetry.onScrape(() => this.node?.updateGauges());
  }

  /** undefined while it is stopped. */
  get node(): Node | undefined {
    return this.#run?.node;
  }

  /** That of the current or last process. */
  get clusterConfig(): ClusterConfig | undefined {
    return this.node?.clusterConfig ?? this.#lastConfig;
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

  /** @returns the node's URL */
  async listen(): Promise<string> {
    this.#config = { ...this.#config, listen: await this.#port.listen() };
    return `http://${addressText(this.#config.listen)}`;
  }

  async start({ clusterConfig, network, time }: World): Promise<void> {
    const [config, telemetry] = [this.#config, this.#telemetry];
    const clock = new VirtualClock(time, { wallOffsetMs: this.#clockOffsetMs });
    const node = await Node.open(config, {
      clock,
      clusterConfig,
      telemetry,
      rng: systemRng(),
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
    const traffic = new TrafficLog({ clock, requests: telemetry.requests });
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

  saveDisk(): void {
    this.#saved = this.#disk.copy();
  }

  /** Stops the node, and gives it the saved disk and a correct clock. */
  restore(): void {
    this.kill();
    this.#clockOffsetMs = 0;
    this.#disk = this.#saved.copy();
  }

  /** Reads the disk directly, so that the node neither has to run nor notices. */
  storedRecord(key: RecordKey): KvRecord | undefined {
    const entry = this.#disk.get(key);
    const bytes = entry && isMetadataEntry(entry) ? this.#disk.get(valueKey(key)) : entry;
    return bytes && recordOf(key, bytes);
  }
}
