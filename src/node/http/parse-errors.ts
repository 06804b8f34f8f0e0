import type { Socket } from "node:net";
import { KvError } from "../../core/errors.ts";
import { VALUE_SECURITY_HEADERS } from "./response/response-writer.ts";
import type { Exchange } from "./exchange.ts";
import { closeLingering } from "./lingering-close.ts";
import { PROBLEM_TYPE, problemBody } from "./response/problem.ts";

interface Connection {
  readonly socket: Socket;
  /** The latest valid request. It and earlier ones may still be waiting for their responses. */
  readonly newest: Exchange | undefined;
  readonly requestId: string;
}

/**
 * Responds to input that the HTTP parser rejected, and closes the connection. The error must follow the responses to
 * earlier requests: clients match responses by order, and would otherwise attribute it to a write still in flight.
 */
export class ParseErrors {
  readonly #headerBytesMax: number;
  readonly #refused = new WeakSet<Socket>();

  constructor({ headerBytesMax }: { headerBytesMax: number }) {
    this.#headerBytesMax = headerBytesMax;
  }

  /**
   * What the client gets depends on how far the connection's latest valid request has got.
   *
   * @returns the error that was sent to the client, if any
   */
  refuse(error: Error, { socket, newest, requestId }: Connection): KvError | undefined {
    // The connection was already rejected, so further input is ignored.
    if (this.#refused.has(socket)) return undefined;
    this.#refused.add(socket);
    const problem = this.#problemOf(error);
    // The connection is already closing.
    if (!socket.writable) return undefined;
    if (newest === undefined) {
      sendProblemAndClose(socket, problem, requestId);
      return problem;
    }
    const { progress } = newest;
    if (progress === "awaits-body") {
      // The bad input is that request's body, so the error is its response.
      newest.refuse(problem);
      return problem;
    }
    if (progress === "in-progress") {
      // Its response will have `Connection: close`.
      newest.response.closeAfterwards();
      return undefined;
    }
    if (!newest.response.isSent) {
      // Its response is queued with the headers already written, so the only signal left is to close the connection.
      newest.response.onceSent(() => closeLingering(socket));
      return undefined;
    }
    if (progress === "responded-early") {
      // The bad input is the rest of a request that already has its response.
      closeLingering(socket);
      return undefined;
    }
    // That request is finished, so the bad input is a new one.
    sendProblemAndClose(socket, problem, requestId);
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

/** Writes to the socket itself, because there is no request to respond to. */
function sendProblemAndClose(socket: Socket, problem: KvError, requestId: string): void {
  const body = problemBody(problem, requestId);
  const headers = Object.entries({
    Date: new Date().toUTCString(),
    "Content-Type": PROBLEM_TYPE,
    "Content-Length": Buffer.byteLength(body),
    "KV-Request-Id": requestId,
    Connection: "close",
  });
  const head = [...headers.flat(), ...VALUE_SECURITY_HEADERS]
    .map((text, at) => `${text}${at % 2 === 0 ? ": " : "\r\n"}`)
    .join("");
  socket.write(`HTTP/1.1 ${problem.status} ${problem.code}\r\n${head}\r\n${body}`);
  closeLingering(socket);
}
