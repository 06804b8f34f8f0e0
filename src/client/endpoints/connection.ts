import type { Socket } from "node:net";
import type * as undici from "undici";
import { clearTimeout, now, setTimeout } from "../timer.ts";
import { Client } from "./undici.ts";

/** Node.js does not exit during a TCP handshake, even if the socket is unreferenced. */
const BACKGROUND_HANDSHAKE_MS_MAX = 750;
/** Too short for a NAT to forget the connection, which would make a healthy endpoint look silent. */
const BACKGROUND_IDLE_MS_MAX = 2_000;

export interface ConnectionOptions {
  readonly url: string;
  readonly responseBytesMax: number;
  /** It does not keep the process alive. */
  readonly isBackground: boolean;
  readonly isSingleUse: boolean;
}

/** Carries one request at a time, and connects on demand. It holds the socket, because undici cannot end a connect. */
export class Connection {
  readonly client: undici.Client;
  readonly isSingleUse: boolean;
  /** When the current socket last became idle; undefined during its first request. */
  usedAt: number | undefined;
  openedAt: number = Infinity;
  #socket: Socket | undefined;

  constructor(
    { url, responseBytesMax, isBackground, isSingleUse }: ConnectionOptions,
    connector: undici.buildConnector.connector,
  ) {
    this.isSingleUse = isSingleUse;
    this.client = new Client(url, {
      maxResponseSize: responseBytesMax,
      // undici's own timeouts are off by up to a second, so each attempt has a timer of its own.
      headersTimeout: 0,
      bodyTimeout: 0,
      pipelining: isSingleUse ? 0 : 1,
      ...(isBackground && { keepAliveMaxTimeout: BACKGROUND_IDLE_MS_MAX }),
      connect: (target, callback) => {
        this.usedAt = undefined;
        this.openedAt = now();
        // undici's types omit that its connector returns the socket.
        this.#socket = connector(target, callback) as unknown as Socket;
        if (isBackground) this.#moveToBackground(this.#socket);
      },
    });
  }

  get isConnected(): boolean {
    return this.client.stats.connected;
  }

  /**
   * Call it when no request needs the pending connect any more. A TLS handshake may finish in the background, or a
   * caller that always gives up sooner would never get a connection.
   */
  stopConnecting(): void {
    if (this.#socket?.connecting === true) this.#socket.destroy(new Error("gave up connecting"));
    else if (!this.isConnected) this.#socket?.unref();
  }

  destroy(): Promise<void> {
    const destroyed = this.client.destroy();
    // Only an error cancels undici's connect timer.
    this.#socket?.destroy(new Error("the connection was closed"));
    return destroyed;
  }

  #moveToBackground(socket: Socket): void {
    // undici references the socket for each request.
    socket.unref().ref = () => socket;
    const timer = setTimeout(() => this.stopConnecting(), BACKGROUND_HANDSHAKE_MS_MAX).unref();
    for (const event of ["connect", "close"]) socket.once(event, () => clearTimeout(timer));
  }
}
