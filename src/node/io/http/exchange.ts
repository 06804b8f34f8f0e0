import { ServerResponse } from "node:http";
import type { IncomingMessage } from "node:http";
import { latin1Text } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import type { Outcome } from "../../../core/errors.ts";
import { inDoubt } from "../../../core/in-doubt.ts";
import { ANYBODY } from "../../../core/access/users.ts";
import type { User } from "../../../core/access/users.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { UNCOUNTED_BYTES_MAX } from "./request/client-bytes.ts";
import type { ClientBytes } from "./request/client-bytes.ts";
import type { HttpResponder } from "./response/response.ts";
import type { HttpDates } from "./response/http-dates.ts";
import { PROBLEM_TYPE, problemBody, problemHeaders } from "./response/problem.ts";
import { Timing, traceparentOf } from "./request/trace.ts";
import { ResponseStream } from "./response/response-stream.ts";
import { closeLingering } from "./lingering-close.ts";
import type { RequestHead } from "./request/request-head.ts";
import { BufferedRequest } from "./direct/buffered-request.ts";

const SINGLE_WRITE_BYTES_MAX = 16 * 1024;
/**
 * Values may be anybody's pages. Shown in a browser they run no script and load nothing, and pages of other origins
 * cannot embed them.
 */
export const FOR_BROWSERS: readonly string[] = Object.entries({
  "X-Content-Type-Options": "nosniff",
  "Content-Security-Policy": "sandbox; default-src 'none'",
  "Cross-Origin-Resource-Policy": "same-origin",
}).flat();

/** One request and its one answer. */
export class Exchange {
  readonly request: RequestHead;
  readonly requestId: string;
  /** The request's, if it sent a valid one. */
  readonly traceparent: string | undefined;
  readonly timing = new Timing();
  /** The user who sent the request; {@link ANYBODY} until it is known. */
  user: User = ANYBODY;
  /** Headers of an answer with a body. */
  forBrowsers = FOR_BROWSERS;
  /** It no longer waits for earlier requests on its connection. */
  hasBegun = false;
  /** Undefined: the request came in one piece. */
  readonly #incoming: IncomingMessage | undefined;
  readonly #response: HttpResponder;
  readonly #lastOnConnection: () => boolean;
  readonly #clientBytes: ClientBytes;
  readonly #dates: HttpDates;
  readonly #forPage: readonly string[];
  #bodyBytes = 0;
  #releaseBudget: (() => void) | undefined;
  #waitedMs = 0;
  #refused = false;
  #closes: boolean;
  #needsBudget = true;
  /** The request has no body, or all of it was taken. */
  #bodyTaken: boolean;
  #stream: ResponseStream | undefined;
  #isStreamEnded = false;

  constructor(opts: {
    request: IncomingMessage | BufferedRequest;
    response: HttpResponder;
    requestId: string;
    /** True while the node drains: the client should come back elsewhere. */
    lastOnConnection: () => boolean;
    clientBytes: ClientBytes;
    dates: HttpDates;
    /** Headers of every answer, for the page that sent the request. */
    forPage: readonly string[];
  }) {
    const { request } = opts;
    this.request = request;
    this.#incoming = request instanceof BufferedRequest ? undefined : request;
    this.#bodyTaken = this.#incoming === undefined;
    // After a request that offers an upgrade, node:http drops the bytes that arrived with it and reports no parse error
    // in the next request. The client would wait for a response that never comes.
    this.#closes = this.#incoming?.headers.upgrade !== undefined;
    this.requestId = opts.requestId;
    this.traceparent = traceparentOf(request);
    this.#response = opts.response;
    this.#lastOnConnection = opts.lastOnConnection;
    this.#clientBytes = opts.clientBytes;
    this.#dates = opts.dates;
    this.#forPage = opts.forPage;
  }

  /** `sent-early`: the answer was sent before the whole request had arrived. */
  get response(): "awaits-body" | "under-way" | "sent-early" | "sent" {
    if (this.#response.headersSent) return this.#isRequestComplete ? "sent" : "sent-early";
    return this.#isRequestComplete ? "under-way" : "awaits-body";
  }

  /** `request.complete` becomes true only a moment after node:http has handed over the last byte. */
  get #isRequestComplete(): boolean {
    return this.#bodyTaken || this.incoming.complete;
  }

  /** The request while its body arrives. */
  get incoming(): IncomingMessage {
    if (this.#incoming === undefined) throw new Error("a buffered request has no body stream");
    return this.#incoming;
  }

  /** The whole answer is on its way to the client: nothing of it waits here. */
  get hasLeft(): boolean {
    return this.#response.writableFinished;
  }

  /**
   * Whether this request may be served before the one before it on the connection has its answer. Only reads may
   * (RFC 9112, section 9.3.2): a client that sends a write and then another request expects them to take effect in
   * that order.
   */
  mayBeginBeside(before: Exchange): boolean {
    return before.hasLeft || (before.hasBegun && before.#isRead && this.#isRead);
  }

  get #isRead(): boolean {
    const { method } = this.request;
    return method === "GET" || method === "HEAD";
  }

  /**
   * The client has closed its side of the connection. It may still read (a half-close) or be gone, and TCP does not say
   * which. So it gets its response, but the node does not wait for changes on its behalf.
   */
  get hasClientClosed(): boolean {
    const { socket } = this.request;
    return socket.readableEnded || socket.destroyed;
  }

  onceLeft(then: () => void): void {
    this.#response.once("finish", then);
  }

  /**
   * Tells a client that sent `Expect: 100-continue` to send the body now. An HTTP/1.0 client would
   * take 100 for the answer.
   */
  requestBody(): void {
    const { headers, httpVersion } = this.request;
    if (headers.expect !== undefined && httpVersion !== "1.0") this.#ofNodeHttp.writeContinue();
  }

  /**
   * For a request without a body. The read returns nothing. But if nobody reads from a request,
   * node:http drains it after the answer, with all the events of a stream.
   */
  endWithHead(): void {
    this.#bodyTaken = true;
    this.#incoming?.read(0);
  }

  /** @returns undefined unless all `length` bytes of the body are in. */
  takeBody(length: number): Uint8Array | undefined {
    const { request } = this;
    if (request instanceof BufferedRequest) return request.takeBody();
    if (length === 0 || this.incoming.readableLength !== length) return undefined;
    this.#bodyTaken = true;
    const body: Uint8Array = this.incoming.read();
    return body;
  }

  /**
   * Resolves when a large body may be read.
   * @throws KvError `overloaded`: there was no room in time
   */
  async acquireBudget(body: Parameters<ClientBytes["enter"]>[1]): Promise<void> {
    const begun = performance.now();
    this.#releaseBudget = await this.#clientBytes.enter(this.incoming, body);
    this.#waitedMs = Math.round(performance.now() - begun);
  }

  /** What the wait for room has left of a timeout that the client has set. */
  leftOf(timeoutMs: number | undefined): number | undefined {
    return timeoutMs === undefined ? undefined : Math.max(1, timeoutMs - this.#waitedMs);
  }

  /**
   * Counts a piece of the body until {@link releaseBody}.
   * @returns why there is no room for it
   */
  holdBody(bytes: number, outcome: Outcome): KvError | undefined {
    const refusal = this.#clientBytes.refusal(outcome, this.#bodyBytes);
    if (refusal !== undefined) return refusal;
    this.#bodyBytes += bytes;
    this.#clientBytes.holdBody(bytes);
    return undefined;
  }

  /** The request is served: nobody needs its body any more. */
  releaseBody(): void {
    this.#clientBytes.releaseBody(this.#bodyBytes);
    this.#bodyBytes = 0;
    this.#releaseBudget?.();
  }

  /** @throws KvError `overloaded`: there is no room for a large answer, and nothing was done yet. */
  checkCapacity(): void {
    const refusal = this.#clientBytes.refusal("not-applied");
    if (refusal !== undefined) throw refusal;
  }

  /**
   * Answers even when clients fill the node's memory. Monitoring needs its answers then above all, and
   * so does a client that is refused.
   */
  respondOverBudget(): void {
    this.#needsBudget = false;
  }

  /** The answer waits for those to earlier requests on its connection. Many small answers may wait like this. */
  get #isQueued(): boolean {
    return this.#response.socket === null;
  }

  /** Counts the part of the answer that did not leave at once, until the client takes it. */
  #holdResponse(): void {
    const bytes = this.#response.writableLength;
    if (bytes <= UNCOUNTED_BYTES_MAX && !this.#isQueued) return;
    const { socket } = this.request;
    if (socket.destroyed) return;
    this.#clientBytes.holdResponse(socket, bytes);
    this.onceLeft(() => this.#clientBytes.releaseResponse(socket, bytes));
  }

  /** Ends the connection after this answer: what follows this request is not a valid request. */
  closeAfterwards(): void {
    this.#closes = true;
  }

  /** @param headers flat name-value pairs; length, ids, timing and connection are added. */
  answer(status: number, headers: string[], body?: Uint8Array | string): void {
    // The request was refused already, as malformed or late, and the handler does not know that.
    if (this.#refused) return;
    const counts = body !== undefined && (body.length > UNCOUNTED_BYTES_MAX || this.#isQueued);
    if (counts && this.#needsBudget && this.request.method === "GET") this.checkCapacity();
    if (!this.#isRequestComplete) this.#discardBody();
    this.#writeHead(status, headers, body);
    if (body === undefined || this.request.method === "HEAD") this.#response.end();
    else this.#end(body);
  }

  /** Begins an answer whose end is not known yet. @param headers as of {@link answer} */
  openStream(headers: string[]): ResponseStream {
    if (!this.#refused) {
      this.#writeHead(200, [...headers, ...FOR_BROWSERS]);
      this.#ofNodeHttp.flushHeaders();
    }
    this.#stream = new ResponseStream(this.#ofNodeHttp, {
      socket: this.request.socket,
      clientBytes: this.#clientBytes,
    });
    if (this.#isStreamEnded) this.#stream.end();
    return this.#stream;
  }

  get #ofNodeHttp(): ServerResponse {
    if (this.#response instanceof ServerResponse) return this.#response;
    throw new Error("a buffered request cannot have a streamed response");
  }

  /** The node stops: a stream would go on for as long as its client likes. */
  endStream(): void {
    this.#isStreamEnded = true;
    this.endOpenStream();
  }

  /** For a half-close. A stream that is not open yet still sends its first page, then sees {@link hasClientClosed}. */
  endOpenStream(): void {
    this.#stream?.end();
  }

  /** An earlier attempt at this write may have been applied, whatever becomes of this one. */
  get #isRepeated(): boolean {
    return !this.#isRead && Number(this.request.headers["kv-attempt"]) >= 2;
  }

  #writeHead(status: number, headers: string[], body?: Uint8Array | string): void {
    headers.push("KV-Request-Id", this.requestId, "Server-Timing", this.timing.text());
    // Not left to node:http, whose date may be a moment old: Last-Modified must not be later.
    headers.push("Date", this.#dates.now());
    if (this.traceparent !== undefined) headers.push("traceparent", this.traceparent);
    if (this.#closes || this.#lastOnConnection()) headers.push("Connection", "close");
    if (this.#forPage.length > 0) headers.push(...this.#forPage);
    if (body !== undefined) {
      headers.push(...this.forBrowsers);
      const length = typeof body === "string" ? Buffer.byteLength(body) : body.length;
      headers.push("Content-Length", String(length));
    }
    this.#response.writeHead(status, headers);
  }

  /**
   * Writes a short body as text, one character per byte, because node:http joins text to the head. Corked and
   * written before the end, both leave in one plain write: `end(text)` would add an empty piece and a writev.
   */
  #end(body: Uint8Array | string): void {
    if (typeof body === "string" || body.length > SINGLE_WRITE_BYTES_MAX) {
      this.#response.end(body);
      this.#holdResponse();
      return;
    }
    this.#response.cork();
    this.#response.write(latin1Text(body), "latin1");
    this.#response.uncork();
    this.#response.end();
    if (this.#isQueued) this.#holdResponse();
  }

  /** Answers in place of the handler, which still waits for the rest of the request. */
  refuse(error: KvError): void {
    this.#problem(error);
    this.#refused = true;
    // The handler may wait for ever: after the answer node:http does not tell a request how it ends.
    this.releaseBody();
  }

  /** An error that is not a KvError is a bug: the log gets all of it, the client only a short message. */
  fail(error: unknown, { log, metrics }: Telemetry): void {
    if (this.#refused) return;
    const known =
      error instanceof KvError
        ? error
        : new KvError("internal", "unexpected error; search the node's log for this request id");
    metrics.problems.with(known.code).add();
    if (known.code === "internal") {
      const { requestId, traceparent } = this;
      log.error({ err: error, requestId, traceparent }, "bug");
    }
    if (this.#response.headersSent) this.#response.destroy();
    else if (this.#isRequestComplete) this.#problem(known);
    else {
      // By then a body that came along with its head has been read, and the connection can stay open.
      setImmediate(() => {
        if (!this.#refused) this.#problem(known);
      });
    }
  }

  #problem(raised: KvError): void {
    this.respondOverBudget();
    const error = this.#isRepeated ? inDoubt(raised) : raised;
    const headers = [...problemHeaders(error), "Content-Type", PROBLEM_TYPE];
    const body = problemBody(error, this.requestId);
    // The rest of this request is not served, so nothing more can come on this connection.
    if (!this.#isRequestComplete) this.#closes = true;
    this.answer(error.status, headers, body);
  }

  /** For a response that is sent while the client may still be sending the body. */
  #discardBody(): void {
    const { incoming } = this;
    incoming.removeAllListeners("data");
    incoming.resume();
    // node:http calls this after the last response of a connection, and has no option for a lingering close.
    const { socket } = incoming;
    socket.destroySoon = (): void => closeLingering(socket);
  }
}
