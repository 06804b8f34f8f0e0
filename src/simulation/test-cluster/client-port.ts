import { createServer, type AddressInfo, type Socket } from "node:net";
import type { Address } from "../../core/address.ts";
import { listen } from "../../node/io/listen.ts";

/**
 * The kernel's side of a node's client port. It stays bound while the node is stopped, or a cluster of a parallel test
 * could take the port. While the node is paused, connections are accepted and requests wait in their sockets.
 */
export class ClientPort {
  readonly #server = createServer({ noDelay: true }, (socket) => this.#accept(socket));
  readonly #served = new Set<Socket>();
  /** The connections that were accepted during the pause. */
  readonly #backlog = new Set<Socket>();
  /** The served connections that the node would be reading if it were not paused. */
  readonly #held = new Set<Socket>();
  #serve: ((socket: Socket) => void) | undefined;
  #isPaused = false;

  async listen(): Promise<Address> {
    const host = "127.0.0.1";
    await listen(this.#server, { host, port: 0 });
    return { host, port: (this.#server.address() as AddressInfo).port };
  }

  attach(serve: (socket: Socket) => void): void {
    this.#serve = serve;
  }

  /** Resets the waiting connections, and all new ones. The node ends those that it has been serving. */
  detach(): void {
    this.#serve = undefined;
    this.#held.clear();
    this.resume();
  }

  pause(): void {
    this.#isPaused = true;
    for (const socket of this.#served) if (!socket.isPaused()) this.#hold(socket);
  }

  resume(): void {
    this.#isPaused = false;
    for (const socket of this.#held) socket.resume();
    for (const socket of this.#backlog) this.#handOver(socket);
    this.#held.clear();
    this.#backlog.clear();
  }

  #accept(socket: Socket): void {
    // An error without a listener would end the thread.
    socket.on("error", () => {});
    socket.once("close", () => {
      for (const sockets of [this.#served, this.#backlog, this.#held]) sockets.delete(socket);
    });
    if (this.#isPaused) this.#backlog.add(socket);
    else this.#handOver(socket);
  }

  #handOver(socket: Socket): void {
    if (this.#serve === undefined) return void socket.resetAndDestroy();
    this.#served.add(socket);
    this.#serve(socket);
    // The HTTP server resumes a socket on its own, for example when it has flushed a response.
    socket.on("resume", () => {
      if (this.#isPaused) this.#hold(socket);
    });
  }

  #hold(socket: Socket): void {
    this.#held.add(socket);
    socket.pause();
  }
}
