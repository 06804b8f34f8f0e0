import { createServer, type Server, type Socket } from "node:net";
import type { Address } from "../../core/address.ts";
import type { ProfileKind } from "../../ports/debug.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { ClientBytes } from "./request/client-bytes.ts";
import type { HotKeyCounts } from "../io/debug/hot-keys.ts";
import { closeServer, listen } from "../io/listen.ts";
import { interceptConnections, type RawConnection } from "../io/raw-connections.ts";
import { copySocket } from "../io/socket-copies.ts";
import type { Accepts } from "./overload/overload-detector.ts";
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
  /** @returns false if no worker is available */
  handOver(socket: Socket, arrival: SharedArrival): boolean;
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
  /** Decides when a connection that no worker can take begins. */
  readonly queue: (connection: RawConnection) => void;
  /** Serves the connection in this process. */
  readonly serve: (socket: Socket, arrival: SharedArrival) => void;
}

const ACCEPTS_PER_TURN = 32;
const HANDOVER_BACKLOG_MS = 50;
/** A node that is hardly used needs no copies. After a failure, it tries again at `factor` times as many connections. */
const COPY_AFTER_CONNECTIONS = { first: 32, factor: 8 };

/**
 * Accepts the connections of the client port, up to a limit that counts those of all the node's processes.
 *
 * Node.js accepts one connection per descriptor and turn of the event loop. A busy process has 10 to 50 turns a second,
 * so a backlog would stay in the kernel, where admission control cannot see it and health probes wait behind it. The
 * listener therefore accepts on several descriptors of the same socket.
 *
 * With workers it reads nothing, so that the process that gets a connection also does its TLS handshake.
 */
export class ClientListener {
  readonly #connectionsMax: number;
  readonly #modules: ClientListenerModules;
  readonly #first: Server;
  readonly #copies: Server[] = [];
  readonly #closing = new AbortController();
  #copying: Promise<void> | undefined;
  /** The connections that are queued or served in this process. */
  #held = 0;
  #accepted = 0;
  #acceptedInTurn = 0;
  #backlogged = 0;
  #copyAt = COPY_AFTER_CONNECTIONS.first;

  constructor(connectionsMax: number, modules: ClientListenerModules) {
    this.#connectionsMax = connectionsMax;
    this.#modules = modules;
    this.#first = this.#createServer();
  }

  /** Undefined unless it is listening. */
  get address(): Address | undefined {
    const bound = this.#first.address();
    if (bound === null || typeof bound === "string") return undefined;
    return { host: bound.address, port: bound.port };
  }

  get accepts(): Accepts {
    return { all: this.#accepted, backlogged: this.#backlogged };
  }

  /** A worker's connections queue in its channel from the member, and not in the kernel. */
  countAdopted(waitedMs: number): void {
    this.#accepted += 1;
    if (waitedMs >= HANDOVER_BACKLOG_MS) this.#backlogged += 1;
  }

  /** @throws KvError `address-in-use`, `option-invalid` */
  listen(address: Address): Promise<void> {
    return listen(this.#first, address);
  }

  /** Stops accepting, and resolves when the connections that this process serves have closed. */
  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.all([this.#copying, ...[this.#first, ...this.#copies].map(closeServer)]);
  }

  #createServer(): Server {
    const hasWorkers = this.#modules.workers !== undefined;
    const options = { pauseOnConnect: hasWorkers, allowHalfOpen: hasWorkers, noDelay: true };
    const server = createServer(options);
    return server.once("listening", () =>
      interceptConnections(server, (connection) => this.#accept(server, connection)),
    );
  }

  #accept(server: Server, connection: RawConnection & { close(): void }): void {
    const { queue, telemetry, workers } = this.#modules;
    this.#accepted += 1;
    this.#acceptedInTurn += 1;
    if (this.#acceptedInTurn === 1) setImmediate(this.#endTurn, this.#copies.length);
    if (this.#accepted === this.#copyAt) this.#copying = this.#addCopies();
    if (this.#held + (workers?.connections ?? 0) >= this.#connectionsMax) {
      connection.close();
      return telemetry.metrics.refused.with("clientConnectionsMax").add();
    }
    this.#held += 1;
    const arrival = this.#modules.arrival();
    const reset = (): void => {
      this.#held -= 1;
      connection.reset();
    };
    const begin = (): void => {
      server.once("connection", (socket) => this.#serve(socket, arrival));
      connection.begin();
    };
    if (workers?.isAvailable === true) begin();
    else queue({ address: connection.address, begin, reset });
  }

  #serve(socket: Socket, arrival: SharedArrival): void {
    const { serve, workers } = this.#modules;
    if (workers?.handOver(socket, arrival) === true) return void (this.#held -= 1);
    socket.once("close", () => (this.#held -= 1));
    if (workers !== undefined) socket.resume();
    serve(socket, arrival);
  }

  /** A copy that has only just arrived accepts nothing, so a turn counts as full without one descriptor. */
  readonly #endTurn = (copies: number): void => {
    if (this.#acceptedInTurn >= copies) this.#backlogged += this.#acceptedInTurn;
    this.#acceptedInTurn = 0;
  };

  async #addCopies(): Promise<void> {
    try {
      await copySocket(this.#first, {
        count: ACCEPTS_PER_TURN - 1 - this.#copies.length,
        signal: this.#closing.signal,
        onCopy: (handle) => this.#copies.push(this.#createServer().listen(handle)),
      });
    } catch (error) {
      this.#copyAt = this.#accepted * COPY_AFTER_CONNECTIONS.factor;
      this.#modules.telemetry.log.warn(
        { err: error },
        "cannot duplicate the client port's descriptor, so the node accepts connections slowly while it is busy",
      );
    }
  }
}
