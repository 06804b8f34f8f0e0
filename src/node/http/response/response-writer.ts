import { ServerResponse, type IncomingMessage } from "node:http";
import { latin1Text } from "../../../core/encoding/bytes.ts";
import type { Traced } from "../../../ports/operations.ts";
import type { Span } from "../../../ports/tracing.ts";
import { closeLingering } from "../lingering-close.ts";
import { isCounted, isQueued, type ClientBytes } from "../request/client-bytes.ts";
import type { RequestHead } from "../request/request-head.ts";
import type { SendTimes } from "../request/send-times.ts";
import type { Timing } from "../request/trace.ts";
import type { HttpDates } from "./http-dates.ts";
import type { HttpResponder } from "./http-responder.ts";
import { ResponseStream } from "./response-stream.ts";

/** A body up to this size is copied behind the headers, and both are sent in one write; see `writeBody`. */
const SINGLE_WRITE_BYTES_MAX = 16 * 1024;
/**
 * A stored value may be untrusted HTML. These headers stop a browser from running its scripts or loading its resources,
 * and stop other origins from loading it as an image or script.
 */
export const VALUE_SECURITY_HEADERS: readonly string[] = Object.entries({
  "X-Content-Type-Options": "nosniff",
  "Content-Security-Policy": "sandbox; default-src 'none'",
  "Cross-Origin-Resource-Policy": "same-origin",
}).flat();

/** What a response needs of its `Exchange`. */
export interface RespondedRequest extends Traced {
  readonly request: RequestHead;
  readonly requestId: string;
  readonly incoming: IncomingMessage;
  readonly isRequestComplete: boolean;
  readonly timing: Timing;
  readonly clientBytes: ClientBytes;
}

export interface ResponseOptions {
  readonly response: HttpResponder;
  /** Called when the response starts. True, for example, in a drain, so that the client reconnects elsewhere. */
  readonly nodeClosesConnection: () => boolean;
  readonly sendTimes: SendTimes;
  readonly dates: HttpDates;
  readonly corsHeaders: readonly string[];
}

/** Writes one response, whole or as a stream, with the headers that all responses have. */
export class ResponseWriter {
  securityHeaders = VALUE_SECURITY_HEADERS;
  /** For the span. */
  errorCode: string | undefined;
  readonly #exchange: RespondedRequest;
  readonly #options: ResponseOptions;
  readonly #response: HttpResponder;
  #isLastOnConnection = false;
  #stream: ResponseStream | "unopened" | "ends-when-opened" = "unopened";

  constructor(exchange: RespondedRequest, options: ResponseOptions) {
    this.#exchange = exchange;
    this.#options = options;
    this.#response = options.response;
  }

  get hasStarted(): boolean {
    return this.#response.headersSent;
  }

  /** The whole response has been handed to the operating system. */
  get isSent(): boolean {
    return this.#response.writableFinished;
  }

  onceSent(then: () => void): void {
    this.#response.once("finish", then);
  }

  /** Closes the connection after this response, for example because the input after this request is invalid. */
  closeAfterwards(): void {
    this.#isLastOnConnection = true;
  }

  /** Whether a body of this size counts against the byte budget. */
  isCounted(bytes: number): boolean {
    return isCounted(bytes, this.#response);
  }

  destroy(): void {
    this.#response.destroy();
  }

  send(status: number, headers: string[], body?: Uint8Array | string): void {
    if (!this.#exchange.isRequestComplete) this.#discardBody();
    this.#writeHead(status, headers, body);
    if (body === undefined || this.#exchange.request.method === "HEAD") this.#response.end();
    else this.writeBody(body);
  }

  /** For a response that is sent while the client may still be sending the body. */
  #discardBody(): void {
    const { incoming } = this.#exchange;
    incoming.removeAllListeners("data");
    incoming.resume();
    // node:http calls this after the last response of a connection, and has no option for a lingering close.
    const { socket } = incoming;
    socket.destroySoon = (): void => closeLingering(socket);
  }

  #writeHead(status: number, headers: string[], body?: Uint8Array | string): void {
    const { requestId, span, timing, traceparent } = this.#exchange;
    const { corsHeaders, dates } = this.#options;
    headers.push("KV-Request-Id", requestId, "Server-Timing", timing.text());
    // node:http's cached date can be slightly old, and Last-Modified must not be later than Date.
    headers.push("Date", dates.now());
    if (traceparent !== undefined) headers.push("traceparent", traceparent);
    this.#prepareConnection(headers);
    if (corsHeaders.length > 0) headers.push(...corsHeaders);
    if (body !== undefined) {
      headers.push(...this.securityHeaders);
      const length = typeof body === "string" ? Buffer.byteLength(body) : body.length;
      headers.push("Content-Length", String(length));
    }
    this.#response.writeHead(status, headers);
    if (span !== undefined) this.#endSpan(span, status);
  }

  /** Starts a response that already has the common headers. Check `Exchange.isRefused` first. */
  writeVerbatimHead(status: number, headers: string[]): void {
    if (!this.#exchange.isRequestComplete) {
      // The rest of the request is discarded, so the connection cannot be reused.
      this.#isLastOnConnection = true;
      this.#discardBody();
    }
    this.#prepareConnection(headers);
    this.#response.writeHead(status, headers);
  }

  /** Notes the time for the next request's `sentAfter`, and tells the client if there can be no next request. */
  #prepareConnection(headers: string[]): void {
    this.#options.sendTimes.responding(this.#exchange.request.socket);
    if (this.#isLastOnConnection || this.#options.nodeClosesConnection())
      headers.push("Connection", "close");
  }

  /** By OpenTelemetry's conventions, a status below 500 is not an error of the server. */
  #endSpan(span: Span, status: number): void {
    span.set({ "http.response.status_code": status });
    if (this.errorCode !== undefined) span.set({ "quorate.error_code": this.errorCode });
    span.end(status >= 500 ? (this.errorCode ?? String(status)) : undefined);
  }

  /**
   * Writes a short binary or ASCII body as latin1 text, which node:http concatenates with the headers. Corking and writing
   * before `end` sends both in one plain write; `end(text)` would add an empty chunk and need a writev.
   */
  writeBody(body: Uint8Array | string): void {
    const { clientBytes, request, user } = this.#exchange;
    const isText = typeof body === "string";
    if (body.length > SINGLE_WRITE_BYTES_MAX || (isText && Buffer.byteLength(body) > body.length)) {
      this.#response.end(body);
      clientBytes.holdUnsent(this.#response, request.socket, user);
      return;
    }
    this.#response.cork();
    this.#response.write(isText ? body : latin1Text(body), "latin1");
    this.#response.uncork();
    this.#response.end();
    if (isQueued(this.#response)) clientBytes.holdUnsent(this.#response, request.socket, user);
  }

  // Streamed responses.

  writeStreamHead(headers: string[]): void {
    this.#writeHead(200, [...headers, ...VALUE_SECURITY_HEADERS]);
    this.serverResponse.flushHeaders();
  }

  openStream(): ResponseStream {
    const { clientBytes, request, user } = this.#exchange;
    const stream = new ResponseStream(this.serverResponse, {
      socket: request.socket,
      clientBytes,
      user,
    });
    if (this.#stream === "ends-when-opened") stream.end();
    this.#stream = stream;
    return stream;
  }

  /**
   * For a node that drains. Ends a streamed response, which would otherwise stay open for as long as the client likes.
   * A stream that is opened later ends at once.
   */
  endStream(): void {
    if (this.#stream instanceof ResponseStream) this.#stream.end();
    else this.#stream = "ends-when-opened";
  }

  /**
   * For a half-close. Unlike {@link endStream}, it spares a stream that is not open yet: that still sends its first
   * page, and then sees `hasClientClosed`.
   */
  endOpenStream(): void {
    if (this.#stream instanceof ResponseStream) this.#stream.end();
  }

  get serverResponse(): ServerResponse {
    if (this.#response instanceof ServerResponse) return this.#response;
    throw new Error("a buffered request cannot have a streamed response");
  }
}
