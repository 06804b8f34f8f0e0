import { createServer, type Server, type Socket } from "node:net";
import type { Address } from "../../core/address.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { closeServer, listen } from "./listen.ts";
import { copySocket } from "./socket-copies.ts";

const DESCRIPTORS = 32;
/** After so many connections without a turn that accepted none, more are probably waiting in the kernel. */
const BACKLOG_ACCEPTS = 16;
/** The copies are closed this long after the last backlog. It exceeds the time that making them may take, and is also the pause after a failure. */
const KEEP_MS = 30_000;

interface AcceptorModules {
  readonly log: Telemetry["log"];
  /** The socket is paused. */
  readonly onAccept: (socket: Socket) => void;
}

/**
 * A listener that keeps up with new connections while the process is busy.
 *
 * Node.js accepts one connection per descriptor and turn of the event loop. A busy process has 10 to 50 turns a second,
 * so a backlog would stay in the kernel, where health probes wait behind it. While there is one, this accepts on several
 * descriptors of the same socket. It closes them afterwards, because a lone connection wakes them all.
 */
export class Acceptor {
  readonly #modules: AcceptorModules;
  readonly #first: Server;
  readonly #copies: Server[] = [];
  readonly #closing = new AbortController();
  /** The child that makes copies, and the closed copies whose connections are still open. */
  readonly #unfinished = new Set<Promise<void>>();
  /** Runs from the last backlog. */
  #keepTimer: NodeJS.Timeout | undefined;
  /** The connections since the last turn that accepted none. */
  #streak = 0;

  constructor(modules: AcceptorModules) {
    this.#modules = modules;
    this.#first = this.#createServer();
  }

  /** Undefined unless it is listening. */
  get address(): Address | undefined {
    const bound = this.#first.address();
    if (bound === null || typeof bound === "string") return undefined;
    return { host: bound.address, port: bound.port };
  }

  /** @throws KvError `address-in-use`, `option-invalid` */
  listen(address: Address): Promise<void> {
    return listen(this.#first, address);
  }

  /** Stops accepting, and resolves when the accepted connections have closed. */
  async close(): Promise<void> {
    this.#closing.abort();
    this.#closeCopies();
    await Promise.all([closeServer(this.#first), ...this.#unfinished]);
  }

  #createServer(): Server {
    return createServer({ pauseOnConnect: true, noDelay: true }, (socket) => {
      this.#streak += 1;
      if (this.#streak === 1) setImmediate(this.#endTurn, 0);
      this.#modules.onAccept(socket);
    });
  }

  readonly #endTurn = (streakBefore: number): void => {
    if (this.#streak === streakBefore) return void (this.#streak = 0);
    setImmediate(this.#endTurn, this.#streak);
    if (this.#streak < BACKLOG_ACCEPTS || this.#closing.signal.aborted) return;
    if (this.#keepTimer === undefined) {
      this.#keepTimer = setTimeout(() => this.#closeCopies(), KEEP_MS).unref();
      this.#track(this.#addCopies());
    } else if (this.#copies.length > 0) this.#keepTimer.refresh();
  };

  async #addCopies(): Promise<void> {
    try {
      await copySocket(this.#first, {
        count: DESCRIPTORS - 1,
        signal: this.#closing.signal,
        onCopy: (handle) => this.#copies.push(this.#createServer().listen(handle)),
      });
    } catch (error) {
      this.#modules.log.warn(
        { err: error },
        "cannot duplicate the client port's descriptor, so the node accepts connections slowly while it is busy",
      );
    }
  }

  #closeCopies(): void {
    clearTimeout(this.#keepTimer);
    this.#keepTimer = undefined;
    for (const copy of this.#copies.splice(0)) this.#track(closeServer(copy));
  }

  #track(work: Promise<void>): void {
    this.#unfinished.add(work);
    void work.then(() => this.#unfinished.delete(work));
  }
}
