import type { Socket } from "node:net";
import { KvError } from "../../../../core/errors.ts";
import { FOR_BROWSERS } from "../exchange.ts";
import type { Exchange } from "../exchange.ts";
import { closeLingering } from "../lingering-close.ts";
import { PROBLEM_TYPE, problemBody } from "../response/problem.ts";

interface Unread {
  readonly socket: Socket;
  readonly newest: Exchange | undefined;
  readonly requestId: string;
}

/**
 * Answers input that the HTTP parser could not read as a request, and ends the connection. The
 * answer comes after those to earlier requests: a client pairs answers with requests by their order
 * alone, and would otherwise take it for the answer to a write that is still under way.
 */
export class Unparsed {
  readonly #headerBytesMax: number;
  readonly #refused = new WeakSet<Socket>();

  constructor({ headerBytesMax }: { headerBytesMax: number }) {
    this.#headerBytesMax = headerBytesMax;
  }

  /**
   * @param newest the last request before; it and earlier ones may not have been answered yet.
   * @returns what the client was told, if that was anything.
   */
  refuse(error: Error, { socket, newest, requestId }: Unread): KvError | undefined {
    // This connection was refused already: what follows is not a request either.
    if (this.#refused.has(socket)) return undefined;
    this.#refused.add(socket);
    const problem = this.#problemOf(error);
    // The connection is already closing.
    if (!socket.writable) return undefined;
    if (newest?.response === "sent-early" && newest.hasLeft) {
      closeLingering(socket);
      return undefined;
    }
    if (newest?.response === "under-way") {
      newest.closeAfterwards();
      return undefined;
    }
    if (newest !== undefined && newest.response !== "awaits-body" && !newest.hasLeft) {
      // The newest answer waits for earlier ones, and its head is written already. Only the end of the
      // connection can tell the client.
      newest.onceLeft(() => closeLingering(socket));
      return undefined;
    }
    if (newest?.response === "awaits-body") newest.refuse(problem);
    else end(socket, problem, requestId);
    return problem;
  }

  #problemOf(error: Error): KvError {
    const code = "code" in error ? error.code : undefined;
    switch (code) {
      case "HPE_HEADER_OVERFLOW":
        return new KvError(
          "headers-too-large",
          `the headers have more than ${this.#headerBytesMax} bytes`,
        );
      case "ERR_HTTP_REQUEST_TIMEOUT":
        return new KvError("request-timeout", "the request's headers or body arrived too slowly");
      case "ERR_SSL_HTTP_REQUEST":
        return new KvError("request-invalid", "this port speaks only TLS: use https://");
      default:
        return new KvError("request-invalid", "this is not a valid HTTP/1.1 request");
    }
  }
}

function end(socket: Socket, problem: KvError, requestId: string): void {
  const body = problemBody(problem, requestId);
  const headers = Object.entries({
    Date: new Date().toUTCString(),
    "Content-Type": PROBLEM_TYPE,
    "Content-Length": Buffer.byteLength(body),
    "KV-Request-Id": requestId,
    Connection: "close",
  });
  const head = [...headers.flat(), ...FOR_BROWSERS]
    .map((text, at) => `${text}${at % 2 === 0 ? ": " : "\r\n"}`)
    .join("");
  socket.write(`HTTP/1.1 ${problem.status} ${problem.code}\r\n${head}\r\n${body}`);
  closeLingering(socket);
}
