import { createServer, type Server, type Socket } from "node:net";
import type { ProfileKind } from "../../ports/debug.ts";
import type { ClientBytes } from "./request/client-bytes.ts";
import type { HotKeyCounts } from "../io/debug/hot-keys.ts";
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
  readonly workers: Workers;
  readonly arrival: () => SharedArrival;
  /** Serves the connection in this process. */
  readonly serve: (socket: Socket) => void;
}

/**
 * The listener of a member with workers. It reads nothing, so that the process that gets a connection also does its TLS
 * handshake. Like any server, it emits `drop` at the connection limit, which counts the connections of all processes.
 */
export function createClientListener(
  connectionsMax: number,
  { workers, arrival, serve }: ClientListenerModules,
): Server {
  let servedHere = 0;
  const server = createServer({ pauseOnConnect: true, allowHalfOpen: true, noDelay: true });
  return server.on("connection", (socket) => {
    if (servedHere + workers.connections >= connectionsMax) {
      socket.destroy();
      server.emit("drop");
      return;
    }
    if (workers.handOver(socket, arrival())) return;
    servedHere += 1;
    socket.once("close", () => (servedHere -= 1));
    socket.resume();
    serve(socket);
  });
}
