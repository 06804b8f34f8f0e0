import type { Server } from "node:http";
import { Socket } from "node:net";
import process from "node:process";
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

/**
 * Reports when the first bytes have arrived, which it leaves unread, and when the connection has closed. It closes one that
 * stays silent for `waitMs`, or that its client has half-closed and so cannot finish a handshake.
 *
 * @returns a function that ends the watch, and calls `then` once the socket can have another reader
 */
export function watchHello(
  socket: Socket,
  waitMs: number,
  report: (event: "hello" | "closed") => void,
): (then: () => void) => void {
  const timer = setTimeout(() => socket.destroy(), waitMs);
  let seenBytes = 0;
  const onReadable = (): void => {
    // An event without new bytes is the end of the stream. There is no `end` event while bytes are unread.
    if (socket.readableLength === seenBytes) return void socket.destroy();
    const isFirst = seenBytes === 0;
    seenBytes = socket.readableLength;
    clearTimeout(timer);
    if (isFirst) report("hello");
  };
  const onClose = (): void => {
    clearTimeout(timer);
    report("closed");
  };
  socket.on("readable", onReadable).on("close", onClose);
  return (then) => {
    socket.off("readable", onReadable).off("close", onClose);
    // The stream notices this only on the next tick. Until then, a new listener would not be told of the unread bytes.
    process.nextTick(then);
  };
}

function clientOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}
