import type { Server } from "node:http";
import { Socket } from "node:net";
import type { Duplex } from "node:stream";

/**
 * The client connections whose TLS handshake has not finished. `HttpApi` needs their raw sockets to close them in a
 * drain, and to tell a client that it sent plain HTTP to the TLS port. node:tls does not show which raw socket became
 * which TLS socket, so they are matched by the client's address.
 */
export class Handshakes {
  readonly #sockets = new Map<string, Socket>();

  constructor(server: Server) {
    server.on("connection", (socket) => {
      const client = clientOf(socket);
      this.#sockets.set(client, socket);
      socket.once("close", () => this.#sockets.delete(client));
    });
    server.on("secureConnection", (socket: Socket) => this.#sockets.delete(clientOf(socket)));
  }

  /**
   * The raw socket on which to respond to a client that sent plain HTTP to the TLS port. After any other handshake
   * failure, the client could not read a response.
   */
  plainSocket(error: Error, failed: Duplex): Socket | undefined {
    const isPlain = "code" in error && error.code === "ERR_SSL_HTTP_REQUEST";
    return isPlain && failed instanceof Socket ? this.#sockets.get(clientOf(failed)) : undefined;
  }

  end(): void {
    for (const socket of this.#sockets.values()) socket.destroy();
  }
}

/** Resolves when the first bytes have arrived, and leaves them unread. A connection that stays silent for `waitMs` is closed. */
export function untilReadable(
  socket: Socket,
  waitMs: number,
  resolve: (isOpen: boolean) => void,
): void {
  const timer = setTimeout(() => socket.destroy(), waitMs);
  const end = (): void => {
    clearTimeout(timer);
    socket.off("readable", end).off("close", end);
    // The end of the stream counts as readable too.
    if (socket.readableLength === 0) socket.destroy();
    resolve(!socket.destroyed);
  };
  socket.on("readable", end).on("close", end);
}

function clientOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}
