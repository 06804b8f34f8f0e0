import type { Socket } from "node:net";
import type { NodeId } from "../core/ids.ts";
import type { ClientLosses, ConnectionLoss } from "./client-losses.ts";
import { MemorySocket, type Send } from "./memory-socket.ts";
import type { Surroundings } from "./surroundings.ts";

interface ClientPortModules {
  readonly losses: ClientLosses;
  readonly surroundings: Pick<Surroundings, "after">;
}

/** The kernel's side of a node's client port. While the node is paused, it accepts connections, and requests wait. */
export class ClientPort {
  readonly #id: NodeId;
  readonly #modules: ClientPortModules;
  readonly #served = new Set<Socket>();
  /** The connections that were accepted during the pause. */
  readonly #backlog = new Set<Socket>();
  /** The served connections that the node would be reading if it were not paused. */
  readonly #held = new Set<Socket>();
  #serve: ((socket: Socket) => void) | undefined;
  #isPaused = false;

  constructor(id: NodeId, modules: ClientPortModules) {
    this.#id = id;
    this.#modules = modules;
  }

  /** Whether a node is running or paused behind it. */
  get isAttached(): boolean {
    return this.#serve !== undefined;
  }

  attach(serve: (socket: Socket) => void): void {
    this.#serve = serve;
  }

  /** Ends all connections, and resets new ones. */
  detach(): void {
    // In the order of acceptance, which is the same in each run of a seed. That of node:http is not.
    for (const socket of this.#served) socket.destroy();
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

  /**
   * @param send carries the node's segments to the client
   * @returns the function that takes the client's segments
   */
  accept(send: Send): Send {
    const { losses, surroundings } = this.#modules;
    const socket = new MemorySocket(surroundings, (segment, done) => {
      if (typeof segment !== "string" && loss.dropsResponse()) done?.();
      else send(segment, done);
    });
    const loss: ConnectionLoss = losses.ofConnection(this.#id, socket);
    // An error without a listener would end the thread.
    socket.on("error", () => {});
    socket.once("close", () => {
      for (const sockets of [this.#served, this.#backlog, this.#held]) sockets.delete(socket);
    });
    if (this.#isPaused) this.#backlog.add(socket);
    else this.#handOver(socket);
    return (segment) => {
      if (typeof segment === "string" || !loss.dropsRequest(segment)) socket.receive(segment);
    };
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
