import type { Connector } from "../../client/endpoints/simulated-connector.ts";
import { addressText, type Address } from "../../core/address.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import { NO_USAGE } from "../../node/io/process-metrics.ts";
import { RequestCounts } from "../../node/io/traffic/request-counts.ts";
import type { Timer } from "../../ports/clock.ts";
import type { Rng } from "../../ports/rng.ts";
import { InProcessNetwork } from "../../simulation/adapters/in-process-network.ts";
import { RecordingTelemetry } from "../../simulation/adapters/recording-telemetry.ts";
import type { ClusterTime } from "../cluster-time.ts";
import { MemorySocket, type Segment, type Send } from "../memory-socket.ts";
import type { Listener, NodeTelemetry, Surroundings } from "../surroundings.ts";
import type { Run } from "./run.ts";
import { SeededTime } from "./seeded-time.ts";

/** The ports only name the nodes. IANA assigns none from here to 241, so a real request to one reaches nothing. */
const FIRST_PORT = 225;
/** Each message takes one to eight steps. Sums of quarters are exact in floating point. */
const LATENCY_STEP_MS = 0.25;
const LATENCY_STEPS = 8;

/** Virtual time, connections in memory, and randomness from the run's seed. */
export class SeededSurroundings implements Surroundings {
  readonly #run: Run;
  /** By address. */
  readonly #ports = new Map<string, Listener>();

  constructor(run: Run) {
    this.#run = run;
  }

  readonly nodeOptions = {};
  readonly cpuDemand = (): number => 0;

  time(): ClusterTime {
    return new SeededTime(this.#run, LATENCY_STEPS * LATENCY_STEP_MS);
  }

  after(ms: number, action: () => void): Timer {
    return this.#run.after(ms, action);
  }

  network(): InProcessNetwork {
    return new InProcessNetwork({
      deliveryPolicy: ({ from, to }) => [this.#latencyMs(`${from} ${to}`)],
    });
  }

  rng(id: NodeId): Rng {
    return this.#run.rng(id);
  }

  async listen(_: NodeId, port: Listener): Promise<Address> {
    const address = { host: "127.0.0.1", port: FIRST_PORT + this.#ports.size };
    this.#ports.set(addressText(address), port);
    return address;
  }

  /** The real telemetry would start monitors of the process, which nothing stops. */
  telemetry(): NodeTelemetry {
    const { jobs, log, metrics } = new RecordingTelemetry();
    return {
      log,
      metrics,
      jobs,
      requests: new RequestCounts(),
      scrape: () =>
        Promise.reject(new KvError("request-invalid", "a simulated node has no metrics")),
      usage: () => NO_USAGE,
    };
  }

  /** Connects a client to a node. */
  readonly connector: Connector = ({ hostname, port, protocol }, done) => {
    const run = this.#run;
    const address = `${hostname}:${port}`;
    const listener = protocol === "http:" ? this.#ports.get(address) : undefined;
    if (listener === undefined)
      run.fail(
        new Error(
          `${protocol}//${address} is not a node of the simulation: give the client cluster.endpoints`,
        ),
      );
    let toNode: Send | undefined;
    const socket = new MemorySocket(
      run,
      this.#wire(`to ${port}`, (segment) => toNode?.(segment)),
    );
    run.wakers.set(socket, run.now());
    socket.connecting = true;
    socket.once("close", () => run.wakers.delete(socket));
    socket.on("error", (error) => {
      if (toNode === undefined) done(error, null);
    });
    run.after(this.#latencyMs(`to ${port}`), () => {
      if (socket.destroyed) return;
      if (listener?.isAttached !== true) {
        const refusal = { code: "ECONNREFUSED", syscall: "connect" };
        return void socket.destroy(
          Object.assign(new Error(`connect ECONNREFUSED ${address}`), refusal),
        );
      }
      toNode = listener.accept(this.#wire(`from ${port}`, (segment) => socket.receive(segment)));
      socket.connecting = false;
      socket.emit("connect");
      done(null, socket);
    });
    return socket;
  };

  /** One direction of a connection. */
  #wire(link: string, deliver: Send): Send {
    const inFlight: Segment[] = [];
    return (segment, done) => {
      inFlight.push(segment);
      // Each event delivers the oldest segment, so they stay in order.
      this.#run.after(this.#latencyMs(link), () => deliver(inFlight.shift() ?? segment));
      done?.();
    };
  }

  #latencyMs(link: string): number {
    return (1 + (this.#run.rng(link).uint32() % LATENCY_STEPS)) * LATENCY_STEP_MS;
  }
}
