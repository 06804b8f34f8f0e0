import type { IncomingMessage } from "node:http";
import { KvError } from "../../core/errors.ts";
import { inDoubt } from "../../core/in-doubt.ts";
import { parseTraceparent, traceFields } from "../../core/trace-context.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { Span, Tracer } from "../../ports/tracing.ts";
import { challengeHeaders } from "./access/credentials.ts";
import { OPEN_ACCESS, type RequestAccess } from "./access/request-access.ts";
import { BufferedRequest } from "./direct/buffered-request.ts";
import type { BodyBudget } from "./request/body-budget.ts";
import type { ClientBytes } from "./request/client-bytes.ts";
import type { RequestArrival } from "./request/relayed-client.ts";
import { RequestDelay } from "./request/request-delay.ts";
import { expectsContinue, type RequestHead } from "./request/request-head.ts";
import { Timing, traceparentOf } from "./request/trace.ts";
import { PROBLEM_TYPE, problemBody, problemHeaders } from "./response/problem.ts";
import type { ResponseStream } from "./response/response-stream.ts";
import {
  ResponseWriter,
  type RespondedRequest,
  type ResponseOptions,
} from "./response/response-writer.ts";

/**
 * How far a request and its response have got. A response counts from when its headers are written, even if they are
 * still queued; `ResponseWriter.isSent` says whether all of it has left.
 *
 *                         no response yet   response written
 *     request incomplete  awaits-body       responded-early
 *     request complete    in-progress       responded
 */
type Progress = "awaits-body" | "in-progress" | "responded-early" | "responded";

/**
 * One HTTP request and its response, as the routes see them. It hides which of the two parsers read the request: the
 * fast path, whose `BufferedRequest` has its whole body, or node:http, whose body is a stream.
 *
 * It also checks again that the user may see the result of a read, and turns errors into problem documents (RFC 9457).
 * Its `ResponseWriter` does the writing.
 *
 * An exchange ends with `respond` or `openStream` (the handler's result), `fail` (the handler threw), or `refuse` (the
 * server gives up on a malformed or slow request while the handler still waits for it).
 */
export class Exchange implements RespondedRequest {
  readonly request: RequestHead;
  readonly response: ResponseWriter;
  readonly requestId: string;
  /** A lower bound on when the client sent the request ({@link SendTimes}). */
  readonly sentAfter: Instant;
  readonly receivedAt: Instant;
  readonly delay: RequestDelay;
  /** The request's trace context, if it is valid. */
  readonly traceparent: string | undefined;
  /** Set if the request is sampled. It ends when the response starts. */
  span: Span | undefined;
  readonly timing = new Timing();
  /** Replaced when the request is authenticated. */
  access: RequestAccess = OPEN_ACCESS;
  /** The name of the user who was authenticated when the request began. */
  user: string | undefined;
  /**
   * With the header `Quorate-Mirror`, a client demands the site that accepts the mirror's writes. This is set for such
   * a request, and returns an error if this site does not accept them now.
   */
  siteRefusal: (() => KvError | undefined) | undefined;
  /** The request is no longer waiting for earlier requests on its connection. */
  hasBegun = false;
  readonly clientBytes: ClientBytes;
  /** Set by `readBody`, and only for a large body. */
  bodyBudget: BodyBudget | undefined;
  /** Undefined for a `BufferedRequest`. */
  readonly #incoming: IncomingMessage | undefined;
  readonly #arrival: RequestArrival;
  /** The request has no body, or the body has been read completely. */
  #hasWholeBody: boolean;
  #isExemptFromBudget = false;
  #isRefused = false;

  constructor(
    opts: ResponseOptions & {
      request: IncomingMessage | BufferedRequest;
      requestId: string;
      clientBytes: ClientBytes;
      arrival: RequestArrival;
    },
  ) {
    const { arrival, request } = opts;
    this.request = request;
    this.#incoming = request instanceof BufferedRequest ? undefined : request;
    this.#hasWholeBody = this.#incoming === undefined;
    this.response = new ResponseWriter(this, opts);
    // After a request that offers an upgrade, node:http drops the bytes that arrived with it and reports no parse error
    // in the next request. The client would wait for a response that never comes.
    if (this.#incoming?.headers.upgrade !== undefined) this.response.closeAfterwards();
    this.requestId = opts.requestId;
    this.traceparent = traceparentOf(request);
    this.clientBytes = opts.clientBytes;
    this.#arrival = arrival;
    this.receivedAt = arrival.receivedAt;
    this.sentAfter = arrival.sentAfter;
    this.delay = new RequestDelay(arrival, opts.sendTimes);
  }

  /** Starts the request's span. It names the route, because the path contains the key. */
  trace(tracer: Tracer, route: string): void {
    const { request, requestId, traceparent } = this;
    const { method = "" } = request;
    const state = request.headers["tracestate"]?.toString();
    const parent =
      traceparent === undefined ? undefined : { ...parseTraceparent(traceparent), state };
    this.span = tracer.serve(`${method} ${route}`, parent, {
      "http.request.method": method,
      "http.route": route,
      "quorate.request_id": requestId,
    });
  }

  // The state of the request and its connection.

  get progress(): Progress {
    if (this.response.hasStarted) return this.isRequestComplete ? "responded" : "responded-early";
    return this.isRequestComplete ? "in-progress" : "awaits-body";
  }

  /** `request.complete` becomes true only a moment after node:http has handed over the last byte. */
  get isRequestComplete(): boolean {
    return this.#hasWholeBody || this.incoming.complete;
  }

  /** {@link refuse} has responded, so the handler's own response must be dropped. */
  get isRefused(): boolean {
    return this.#isRefused;
  }

  /**
   * Whether this pipelined request may start before the previous one has its response. Only reads may overlap (RFC
   * 9112, section 9.3.2), because a client expects a write and the request after it to take effect in order.
   */
  mayOverlap(before: Exchange): boolean {
    return before.response.isSent || (before.hasBegun && before.isRead && this.isRead);
  }

  get isRead(): boolean {
    const { method, url = "" } = this.request;
    if (method === "POST") return url.startsWith("/v1/transaction/read");
    return method === "GET" || method === "HEAD";
  }

  /**
   * The client has closed its side of the connection. It may still read (a half-close) or be gone, and TCP does not say
   * which. So it gets its response, but the node does not wait for changes on its behalf.
   */
  get hasClientClosed(): boolean {
    const { socket } = this.request;
    return socket.readableEnded || socket.destroyed || this.#arrival.hasClosed;
  }

  get queuedMs(): number {
    return this.bodyBudget?.waitedMs ?? 0;
  }

  get isAbandoned(): boolean {
    return this.hasClientClosed && this.delay.isHeldUp;
  }

  denial(): KvError | undefined {
    try {
      this.access.recheck();
      return undefined;
    } catch (error) {
      if (error instanceof KvError) return error;
      throw error;
    }
  }

  awaitClose(): Promise<void> | undefined {
    return this.delay.awaitClose();
  }

  /**
   * The request may be stale: it may have waited while this process was paused, or its client has given up. Such a
   * write may be meant for a removed bucket of the same name (`reused-names.ts`).
   */
  get showsDelay(): boolean {
    return this.#arrival.isAfterPause || this.hasClientClosed;
  }

  /** @throws KvError from {@link siteRefusal} */
  checkSite(): void {
    const refusal = this.siteRefusal?.();
    if (refusal !== undefined) throw refusal;
  }

  // The request body.

  sendContinue(): void {
    if (expectsContinue(this.request)) this.response.serverResponse.writeContinue();
  }

  /** @param length 0 if unknown. @returns undefined unless exactly the whole body is buffered; read the stream then */
  takeBody(length: number): Uint8Array | undefined {
    const { request } = this;
    if (request instanceof BufferedRequest) return request.takeBody();
    if (length === 0 || this.incoming.readableLength !== length) return undefined;
    this.#hasWholeBody = true;
    // Without a size, Node.js returns only the first of the buffered chunks.
    const body: Uint8Array = this.incoming.read(length);
    return body;
  }

  /** The node:http request, for reading its body as a stream. */
  get incoming(): IncomingMessage {
    if (this.#incoming === undefined) throw new Error("a buffered request has no body stream");
    return this.#incoming;
  }

  /**
   * Marks a request that ends with its headers as complete. The empty read stops node:http from draining the request
   * after the response, which would cost a full set of stream events.
   */
  markBodyless(): void {
    this.#hasWholeBody = true;
    this.#incoming?.read(0);
  }

  // The response.

  /**
   * {@link respond} calls this for a GET. A route whose response may be large calls it before it does the work.
   * @throws KvError `overloaded` if there is no byte budget for a large response
   */
  checkResponseBudget(): void {
    const refusal = this.clientBytes.refusal("not-applied", this.user);
    if (refusal !== undefined) throw refusal;
  }

  /** Exempts the response from the byte budget. Monitoring and error responses are needed most when it is exhausted. */
  exemptFromBudget(): void {
    this.#isExemptFromBudget = true;
  }

  /**
   * Sends the response.
   * @param headers flat name-value pairs; length, ids, timing and connection are added
   */
  respond(status: number, headers: string[], body?: Uint8Array | string): void {
    // The request was already rejected as malformed or too slow, without the handler's knowledge.
    if (this.#isRefused) return;
    // The user or the site may have lost its rights while a read waited. A write is not checked again: it has taken
    // effect by now, so its client must get the result.
    if (status < 400 && this.isRead) {
      this.access.recheck();
      this.checkSite();
    }
    if (body !== undefined && this.#needsResponseBudget(body)) this.checkResponseBudget();
    this.response.send(status, headers, body);
  }

  /**
   * Only a GET can be refused here. A write has taken effect, so its response must be sent, and reads by POST check the
   * budget in their routes.
   */
  #needsResponseBudget(body: Uint8Array | string): boolean {
    if (this.#isExemptFromBudget || this.request.method !== "GET") return false;
    return this.response.isCounted(body.length);
  }

  /** Starts a streamed response. @param headers as for {@link respond} */
  openStream(headers: string[]): ResponseStream {
    if (!this.#isRefused) this.response.writeStreamHead(headers);
    return this.response.openStream();
  }

  // Error responses.

  /** Sends an error response. Anything but a KvError is a bug: it is logged in full, and the client gets `internal`. */
  fail(error: unknown, { log, metrics }: Telemetry): void {
    if (this.#isRefused) return;
    const known =
      error instanceof KvError
        ? error
        : new KvError("internal", "unexpected error; search the node's log for this request id");
    metrics.problems.with(known.code).add();
    if (known.code === "internal") {
      const { requestId, traceparent, span } = this;
      log.error({ err: error, requestId, traceparent, ...traceFields(span, traceparent) }, "bug");
    }
    if (this.response.hasStarted) this.response.destroy();
    else if (this.isRequestComplete) this.#respondWithProblem(known);
    else {
      // Wait one event loop turn, so that a body that arrived with the headers is parsed and the connection can stay
      // open.
      setImmediate(() => {
        if (!this.#isRefused) this.#respondWithProblem(known);
      });
    }
  }

  /** Sends an error on behalf of the handler, which is still waiting for the rest of the request. */
  refuse(error: KvError): void {
    this.#respondWithProblem(error);
    this.#isRefused = true;
    // The handler may never finish, because node:http emits no more request events after the response.
    this.bodyBudget?.release();
  }

  #respondWithProblem(raised: KvError): void {
    this.exemptFromBudget();
    // A 404 is the result of a read too, so it needs the same check of the site as a value.
    const isReadResult = raised.code === "key-not-found" && this.isRead;
    const siteError = isReadResult ? this.siteRefusal?.() : undefined;
    const cause = siteError ?? raised;
    // `inDoubt` changes the error's outcome to `unknown`.
    const error = this.#isRetriedWrite ? inDoubt(cause) : cause;
    this.response.errorCode = error.code;
    const headers = [...problemHeaders(error), "Content-Type", PROBLEM_TYPE];
    if (error.code === "unauthenticated") headers.push(...challengeHeaders(this.request.headers));
    const body = problemBody(error, this.requestId);
    // The rest of this request is discarded, so the connection cannot be reused.
    if (!this.isRequestComplete) this.response.closeAfterwards();
    // After a mirror's failover, DNS or a load balancer may send a new connection to the site that accepts writes.
    if (error.code === "bucket-read-only") this.response.closeAfterwards();
    this.respond(error.status, headers, body);
  }

  /** The request is a retried write, so an earlier attempt may have been applied even if this one fails. */
  get #isRetriedWrite(): boolean {
    return !this.isRead && Number(this.request.headers["kv-attempt"]) >= 2;
  }
}
