import type { Server } from "node:https";
import type { Socket } from "node:net";
import { assert } from "../../core/assert.ts";

/** The first byte of every TLS connection. No HTTP request begins with it. */
const TLS_HANDSHAKE = 22;

/**
 * Makes an HTTPS server also accept plaintext connections. They are emitted as `secureConnection` too, so listeners
 * must expect sockets that are not TLSSockets.
 */
export function acceptPlaintext(server: Server, { waitMs }: { readonly waitMs: number }): void {
  const [beginTls, ...others] = server.listeners("connection");
  assert(
    beginTls !== undefined && others.length === 0,
    "the server has only its own connection listener",
  );
  server.removeAllListeners("connection");
  server.on("connection", (socket: Socket) => {
    const giveUp = (): void => void socket.destroy();
    socket.setTimeout(waitMs);
    socket.once("timeout", giveUp);
    // An error without a listener would end the process.
    socket.once("error", giveUp);
    socket.once("readable", () => {
      const first: unknown = socket.read(1);
      socket.off("timeout", giveUp).setTimeout(0);
      if (!(first instanceof Uint8Array)) return giveUp();
      socket.unshift(first);
      if (first[0] === TLS_HANDSHAKE) beginTls.call(server, socket);
      else server.emit("secureConnection", socket);
      socket.off("error", giveUp);
    });
  });
}
