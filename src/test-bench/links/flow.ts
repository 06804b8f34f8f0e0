import type { Socket } from "node:net";

/**
 * The maximum number of buffered bytes. Above it the sender is paused, as by a full send buffer.
 */
const WAITING_BYTES_MAX = 1024 * 1024;

/**
 * Resets a connection. One that is shutting down is closed instead: if a reset fails, Node leaks
 * the handle and never exits.
 */
export function sever(socket: Socket): void {
  if (socket.writableEnded) socket.destroy();
  else socket.resetAndDestroy();
}

interface Item {
  /** When it may arrive, on the clock of `performance.now`. */
  readonly due: number;
  /** The end of the stream or of the connection arrives behind the bytes before it. */
  readonly what: Buffer | "end" | "reset";
}

/** The current state of a link, which its flows consult. */
export interface Way {
  readonly isCut: boolean;
  readonly delayMs: number;
}

/**
 * One direction of a proxied connection. A partition loses nothing that TCP would retransmit: bytes
 * are buffered, and arrive in order when the link is restored.
 */
export class Flow {
  readonly #source: Socket;
  readonly #sink: Socket;
  readonly #way: Way;
  readonly #items: Item[] = [];
  #waitingBytes = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(source: Socket, sink: Socket, way: Way) {
    this.#source = source;
    this.#sink = sink;
    this.#way = way;
    source.on("data", (bytes: Buffer) => this.#add(bytes));
    source.on("end", () => this.#add("end"));
    source.on("error", () => this.#add("reset"));
    sink.on("drain", () => this.pump());
    sink.on("close", () => clearTimeout(this.#timer));
  }

  /** Forwards whatever is due. Called again whenever the link changes. */
  pump(): void {
    clearTimeout(this.#timer);
    for (let item = this.#items[0]; item !== undefined; item = this.#items[0]) {
      if (this.#sink.destroyed || this.#way.isCut || this.#sink.writableNeedDrain) return;
      const wait = item.due - performance.now();
      if (wait > 0) {
        this.#timer = setTimeout(() => this.pump(), Math.ceil(wait));
        return;
      }
      this.#items.shift();
      this.#arrive(item);
    }
  }

  #add(what: Item["what"]): void {
    this.#items.push({ due: performance.now() + this.#way.delayMs, what });
    if (typeof what !== "string") {
      this.#waitingBytes += what.byteLength;
      if (this.#waitingBytes > WAITING_BYTES_MAX) this.#source.pause();
    }
    this.pump();
  }

  #arrive({ what }: Item): void {
    if (what === "end") this.#sink.end();
    else if (what === "reset") sever(this.#sink);
    else {
      this.#sink.write(what);
      this.#waitingBytes -= what.byteLength;
      if (this.#waitingBytes <= WAITING_BYTES_MAX) this.#source.resume();
    }
  }
}
