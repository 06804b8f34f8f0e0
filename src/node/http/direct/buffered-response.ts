import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import type { HttpResponder } from "../response/http-responder.ts";
import type { ResponseHeads } from "./response-heads.ts";

interface ResponseModules {
  readonly socket: Socket;
  readonly heads: ResponseHeads;
  /** The end of the header block for a connection that stays open. */
  readonly keepAlive: string;
  /** Called when the whole response has been handed to the operating system. */
  readonly onSent: (isLast: boolean) => void;
}

/**
 * Replaces node:http's `ServerResponse` on the fast path, which serves simple key requests without node:http
 * (`direct-connection.ts`). It writes directly to the socket, with the headers and a short body in one write.
 */
export class BufferedResponse implements HttpResponder {
  readonly #modules: ResponseModules;
  readonly socket: Socket;
  headersSent = false;
  writableFinished = false;
  #text = "";
  #isLast = false;
  #onceSent: (() => void)[] | undefined;

  constructor(modules: ResponseModules) {
    this.#modules = modules;
    this.socket = modules.socket;
  }

  get writableLength(): number {
    return this.socket.writableLength;
  }

  once(_event: "finish", then: () => void): void {
    if (this.writableFinished) process.nextTick(then);
    else (this.#onceSent ??= []).push(then);
  }

  writeHead(status: number, headers: readonly string[]): void {
    const { heads, keepAlive } = this.#modules;
    for (let at = 0; at < headers.length; at += 2) {
      if (headers[at] === "Connection") this.#isLast = headers[at + 1] === "close";
    }
    this.#text = heads.text(status, headers) + (this.#isLast ? "\r\n\r\n" : keepAlive);
    this.headersSent = true;
  }

  /** Nothing to do: all output is collected in `#text` until `end`. */
  cork(): void {}

  uncork(): void {}

  write(text: string): void {
    this.#text += text;
  }

  end(body?: Uint8Array | string): void {
    const { socket } = this;
    const text = this.#text;
    // Free the text, because an idle connection retains its latest response.
    this.#text = "";
    // The connection is closed, or closing.
    if (!socket.writable) return;
    if (body === undefined) {
      // A TLS write never completes synchronously.
      if (socket instanceof TLSSocket) return void socket.write(text, "latin1", () => this.#sent());
      socket.write(text, "latin1");
      // Usually the write completes synchronously.
      if (socket.writableLength === 0) this.#sent();
      // Otherwise, the callback of an empty write reports when the text before it has gone.
      else socket.write("", () => this.#sent());
      return;
    }
    socket.cork();
    socket.write(text, "latin1");
    socket.write(body, () => this.#sent());
    socket.uncork();
  }

  destroy(): void {
    this.socket.destroy();
  }

  #sent(): void {
    this.writableFinished = true;
    this.#modules.onSent(this.#isLast);
    for (const then of this.#onceSent ?? []) then();
  }
}
