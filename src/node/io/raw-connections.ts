import type { Server } from "node:net";

/** A connection that has left the kernel's queue, but has no `Socket` yet. It either begins or is reset. */
export interface RawConnection {
  /** Looks up the client's IP address. */
  readonly address: () => string | undefined;
  /** Makes the server emit `connection`. */
  readonly begin: () => void;
  readonly reset: () => void;
}

interface ClientHandle {
  getpeername(into: { address?: string }): number;
  reset(): number;
  close(): void;
}

interface ServerHandle {
  onconnection(errno: number, client: ClientHandle): void;
}

/**
 * Passes each connection of a listening server to `onAccept`, before Node.js creates its `Socket`. That costs several
 * times as much as accepting and closing it. Node.js has no public API for this; node:cluster uses the same hook.
 */
export function interceptConnections(
  server: Server,
  onAccept: (connection: RawConnection & { close(): void }) => void,
): void {
  const handle = Reflect.get(server, "_handle") as ServerHandle;
  const emit = handle.onconnection.bind(handle);
  handle.onconnection = (errno, client): void => {
    if (errno !== 0) return emit(errno, client);
    const address = (): string | undefined => {
      const peer: { address?: string } = {};
      client.getpeername(peer);
      return peer.address;
    };
    const [reset, close] = [(): void => void client.reset(), (): void => client.close()];
    onAccept({ address, begin: () => emit(0, client), reset, close });
  };
}
