import type { Socket } from "node:net";
import type { Address } from "../../core/address.ts";
import type { ProfileKind } from "../../ports/debug.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { ClientBytes } from "./request/client-bytes.ts";
import type { HotKeyCounts } from "../io/debug/hot-keys.ts";
import { Acceptor } from "../io/acceptor.ts";
import type { RelayAddress } from "./relay.ts";
import type { SharedArrival } from "./request/send-times.ts";

/**
 * A member's worker processes, as its client port uses them. With `--workers`, the member accepts client connections
 * and hands each to a worker, so that the node uses more than one core. `workers/worker-pool.ts` implements this.
 */
export interface Workers {
  /** How many run when none has failed. */
  readonly count: number;
  /** Whether a worker would take a connection now. */
  readonly isAvailable: boolean;
  /** The client connections that the workers have. */
  readonly connections: number;
  start(owner: { readonly relay: RelayAddress; readonly clientBytes: ClientBytes }): void;
  /** Resolves with false if no worker has taken the connection in time. It is then still unread. */
  handOver(socket: Socket, arrival: SharedArrival): Promise<boolean>;
  /** Brings the member's metrics up to date with the workers'. */
  collectMetrics(): Promise<void>;
  /** Starts to count requests per key. @returns a function that ends the count, and gives each worker's result */
  measureHotKeys(): () => Promise<readonly HotKeyCounts[]>;
  /** Profiles each worker until `wait` resolves. */
  profile(kind: ProfileKind, wait: () => Promise<void>): Promise<readonly object[]>;
  /** A fault for tests. */
  killOne(): void;
  /** Resolves when all workers have drained and exited. */
  drain(): Promise<void>;
  abort(): void;
}

interface ClientListenerModules {
  readonly telemetry: Telemetry;
  readonly workers: Workers | undefined;
  readonly arrival: () => SharedArrival;
  /** False if the node is too busy for a new connection, which is then reset. */
  readonly admits: (socket: Socket) => boolean;
  /** Serves the connection in this process. It is paused. */
  readonly serve: (socket: Socket, arrival: SharedArrival) => void;
  /** A connection was closed because of the limit. */
  readonly onFull: () => void;
}

/**
 * Accepts the connections of the client port, up to a limit that counts those of all the node's processes. It reads
 * nothing, so that the process that gets a connection also does its TLS handshake.
 */
export class ClientListener {
  readonly #connectionsMax: number;
  readonly #modules: ClientListenerModules;
  readonly #acceptor: Acceptor;
  /** The connections of this process. */
  #held = 0;

  constructor(connectionsMax: number, modules: ClientListenerModules) {
    this.#connectionsMax = connectionsMax;
    this.#modules = modules;
    this.#acceptor = new Acceptor({
      log: modules.telemetry.log,
      onAccept: (socket) => this.#accept(socket),
    });
  }

  /** Undefined unless it is listening. */
  get address(): Address | undefined {
    return this.#acceptor.address;
  }

  /** @throws KvError `address-in-use`, `option-invalid` */
  listen(address: Address): Promise<void> {
    return this.#acceptor.listen(address);
  }

  /** Stops accepting, and resolves when the connections that this process serves have closed. */
  close(): Promise<void> {
    return this.#acceptor.close();
  }

  #accept(socket: Socket): void {
    const { onFull, telemetry, workers } = this.#modules;
    if (this.#held + (workers?.connections ?? 0) >= this.#connectionsMax) {
      socket.destroy();
      telemetry.metrics.refused.with("clientConnectionsMax").add();
      return onFull();
    }
    if (!this.#modules.admits(socket)) return void socket.on("error", () => {}).resetAndDestroy();
    const arrival = this.#modules.arrival();
    if (workers?.isAvailable !== true) return this.#serve(socket, arrival);
    void workers.handOver(socket, arrival).then((isTaken) => {
      if (!isTaken) this.#serve(socket, arrival);
    });
  }

  #serve(socket: Socket, arrival: SharedArrival): void {
    this.#held += 1;
    socket.once("close", () => (this.#held -= 1));
    this.#modules.serve(socket, arrival);
  }
}
