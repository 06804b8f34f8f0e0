import { createServer, type AddressInfo, type Socket } from "node:net";
import { addressText } from "../../core/address.ts";
import type { Config } from "../../core/config/config.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { VERSION } from "../../core/releases/build.ts";
import { Diagnostics } from "../../node/io/debug/diagnostics.ts";
import { HttpApi } from "../../node/http/http-api.ts";
import { sharedArrival } from "../../node/http/request/send-times.ts";
import { ownReport } from "../../node/http/response/node-report.ts";
import { listen } from "../../node/io/listen.ts";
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
import type { SkippingTime } from "./skipping-time.ts";

/** What the nodes share until the next reset. */
export interface World {
  readonly time: SkippingTime;
  readonly network: InProcessNetwork;
  readonly clusterConfig: ClusterConfig;
}

/** A member on a memory disk, with a real client port. */
export class MemoryNode {
  readonly id: NodeId;
  /** The port stays bound while the node is stopped, or a cluster of a parallel test could take it. */
  readonly #listener = createServer({ noDelay: true }, (socket) => this.#accept(socket));
  readonly #diagnostics: Diagnostics;
  readonly #telemetry: SystemTelemetry;
  #config: Config;
  #disk = new MemoryDisk();
  #saved = new MemoryDisk();
  #run: { readonly node: Node; readonly api: HttpApi; readonly kill: () => void } | undefined;

  constructor(id: NodeId) {
    this.id = id;
    this.#config = { ...DEFAULTS, id };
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

  /** @returns the node's URL */
  async listen(): Promise<string> {
    const host = "127.0.0.1";
    await listen(this.#listener, { host, port: 0 });
    const { port } = this.#listener.address() as AddressInfo;
    this.#config = { ...this.#config, listen: { host, port } };
    return `http://${addressText(this.#config.listen)}`;
  }

  async start({ clusterConfig, network, time }: World): Promise<void> {
    const [config, telemetry] = [this.#config, this.#telemetry];
    const clock = new VirtualClock(time);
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
      api.abort();
      void api.drain();
    };
    this.#run = { node, api, kill };
  }

  /** Like SIGKILL: its connections are reset, and its disk is kept. */
  kill(): void {
    this.#run?.kill();
    this.#run = undefined;
  }

  saveDisk(): void {
    this.#saved = this.#disk.copy();
  }

  restoreDisk(): void {
    this.kill();
    this.#disk = this.#saved.copy();
  }

  #accept(socket: Socket): void {
    if (this.#run === undefined) return void socket.resetAndDestroy();
    const now = this.#run.node.clock.now();
    const arrival = { receivedAt: now, sentAfter: now, showsDelay: false };
    this.#run.api.adopt(socket, sharedArrival(arrival, now));
  }
}
