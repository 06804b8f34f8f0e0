import { randomBytes, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import {
  Agent,
  createServer,
  IncomingMessage,
  request as httpRequest,
  type ClientRequest,
  type Server,
} from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { pipeline } from "node:stream";
import { buffer } from "node:stream/consumers";
import { DEBUG_SECONDS_MAX } from "../../ports/debug.ts";
import { certificateNameOf } from "../io/certificates.ts";
import { listen } from "../io/listen.ts";
import type { Exchange } from "./exchange.ts";
import { UNCOUNTED_BYTES_MAX } from "./request/client-bytes.ts";
import { RELAYED_CLIENTS, type RelayedClient } from "./request/relayed-client.ts";
import { type RequestHead, hasBody } from "./request/request-head.ts";
import { sharedArrival, type SendTimes } from "./request/send-times.ts";
import type { HttpResponder } from "./response/http-responder.ts";

// With --workers, a node's main process (the member) hands its client connections to worker processes. A worker relays
// the requests that only its member can answer, over HTTP on loopback. Bodies and streamed responses keep their
// backpressure that way. The client's request line and headers travel in the URL path, so that the member sees them
// exactly as they were sent:  METHOD /TOKEN/BASE64URL(JSON)

const HOST = "127.0.0.1";
const TOKEN_BYTES = 32;
/** Fits the largest head that the client port accepts twice (`headers` and `rawHeaders`), as JSON in base64url. */
const HEADER_BYTES_MAX = 256 * 1024;
const HEADERS_TIMEOUT_MS = 10_000;
/** The worker closes an idle connection after this. The member never does, or it could race with a new request. */
const IDLE_MS = 5_000;
const IDLE_SOCKETS_MAX = 64;
const HEADERS_TIMEOUT_CHECK_MS = 500;
const HOP_BY_HOP: ReadonlySet<string> = new Set(["connection", "keep-alive", "transfer-encoding"]);

export interface RelayAddress {
  readonly port: number;
  /** Proves that a request comes from a worker, because any process on the machine can reach the port. */
  readonly token: string;
}

interface Relayed {
  readonly head: Omit<RequestHead, "method" | "socket">;
  readonly client: RelayedClient;
}

/** The member's end. It leaves the timeouts and limits of client connections to the workers. */
export async function openRelayServer(
  options: { readonly clientConnectionsMax: number; readonly workers: number },
  serve: (request: IncomingMessage, response: HttpResponder) => void,
): Promise<{ readonly server: Server; readonly address: RelayAddress }> {
  const token = randomBytes(TOKEN_BYTES).toString("hex");
  const prefix = Buffer.from(`/${token}/`);
  const limits = {
    maxHeaderSize: HEADER_BYTES_MAX,
    headersTimeout: HEADERS_TIMEOUT_MS,
    connectionsCheckingInterval: HEADERS_TIMEOUT_CHECK_MS,
    requestTimeout: 0,
    keepAliveTimeout: 0,
  };
  const server = createServer(limits, (request, response) => {
    const { socket, url = "" } = request;
    const given = Buffer.from(url.slice(0, prefix.length), "latin1");
    if (given.length !== prefix.length || !timingSafeEqual(given, prefix)) {
      return void socket.destroy();
    }
    const json = Buffer.from(url.slice(prefix.length), "base64url").toString();
    const { head, client } = JSON.parse(json) as Relayed;
    // The handler must see the client's address, certificate and head, not those of the worker's request.
    RELAYED_CLIENTS.set(socket, client);
    serve(Object.assign(request, head), response as HttpResponder);
  });
  // The limit keeps file descriptors free for the storage. Each client connection needs at most one relay connection,
  // and each worker also keeps some idle ones.
  server.maxConnections = options.clientConnectionsMax + options.workers * IDLE_SOCKETS_MAX;
  // Without this undocumented option, node:http drops the response when `linkClosing` passes on a half-close.
  Object.assign(server, { httpAllowHalfOpen: true });
  await listen(server, { host: HOST, port: 0 });
  return { server, address: { port: (server.address() as AddressInfo).port, token } };
}

/** The worker's end. */
export class RelayClient {
  readonly #address: RelayAddress;
  readonly #sendTimes: SendTimes;
  readonly #agent = new Agent({
    keepAlive: true,
    timeout: IDLE_MS,
    maxFreeSockets: IDLE_SOCKETS_MAX,
  });
  /** For each client connection: resolves when its latest relayed request has ended. */
  readonly #lastRequestEnded = new WeakMap<Socket, Promise<void>>();
  readonly #certificateNames = new WeakMap<Socket, string>();

  constructor(address: RelayAddress, sendTimes: SendTimes) {
    this.#address = address;
    this.#sendTimes = sendTimes;
  }

  /**
   * Sends the request to the member, and its response to the client. Closes the client's connection if the member fails
   * to respond, because the outcome is then unknown.
   *
   * @param certificateRejection why the client's TLS certificate is not accepted, if so; the member is told
   */
  async relay(exchange: Exchange, certificateRejection: string | undefined): Promise<void> {
    const { socket, url = "" } = exchange.request;
    // These may have large responses. If this worker has no memory budget left for those, refuse before any work.
    if (url.startsWith("/v1/batch") || url.startsWith("/v1/transaction/read"))
      exchange.checkResponseBudget();
    // A debug request, such as a CPU profile, may send nothing for a long time, so extend the idle timeout. node:http
    // resets it after the response.
    if (url.startsWith("/v1/debug/"))
      socket.setTimeout((socket.timeout ?? 0) + DEBUG_SECONDS_MAX * 1_000);
    const outgoing = await this.#sendInOrder(exchange, certificateRejection);
    if (outgoing === undefined) return;
    const unlink = linkClosing(socket, outgoing);
    outgoing.once("close", unlink);
    let response: IncomingMessage;
    let body: Uint8Array | undefined;
    try {
      [response] = (await once(outgoing, "response")) as [IncomingMessage];
      // The fast path (`direct/`) cannot stream a response.
      if (!(exchange.request instanceof IncomingMessage)) body = await buffer(response);
    } catch {
      return void socket.destroy();
    }
    // After the response, the relay connection returns to the pool. This client's close must not end it any more.
    if (response.complete) unlink();
    else response.once("end", unlink);
    respond(exchange, response, body);
  }

  /**
   * Waits for this connection's previous request: each takes a socket of the member, and a client may pipeline 100.
   * @returns undefined if the client's connection was destroyed meanwhile
   */
  #sendInOrder(
    exchange: Exchange,
    certificateRejection: string | undefined,
  ): Promise<ClientRequest | undefined> {
    const { socket } = exchange.request;
    const previousEnded = this.#lastRequestEnded.get(socket) ?? Promise.resolve();
    const sent = previousEnded
      .then(() => exchange.awaitClose())
      .then(() => (socket.destroyed ? undefined : this.#send(exchange, certificateRejection)));
    const ended = sent.then(closeOf, () => {});
    this.#lastRequestEnded.set(socket, ended);
    return sent;
  }

  #send(exchange: Exchange, certificateRejection: string | undefined): ClientRequest {
    const { hasClientClosed, receivedAt, request, requestId, sentAfter, showsDelay } = exchange;
    const { stallEndedAt } = exchange.delay;
    const { headers, httpVersion, method, rawHeaders, socket, url } = request;
    const certificateName = this.#certificateNames.get(socket) ?? certificateNameOf(socket) ?? "";
    this.#certificateNames.set(socket, certificateName);
    // The member needs the request's age, since write ids are kept for a limited time. Convert it to a shared clock.
    const arrival = sharedArrival(
      { receivedAt, sentAfter, showsDelay, stallEndedAt },
      this.#sendTimes.now(),
    );
    const address = socket.remoteAddress;
    const client = {
      address,
      arrival,
      certificateName,
      certificateRejection,
      hasClosed: hasClientClosed,
      requestId,
    };
    const relayed: Relayed = { head: { headers, httpVersion, rawHeaders, url }, client };
    const { port, token } = this.#address;
    const path = `/${token}/${Buffer.from(JSON.stringify(relayed)).toString("base64url")}`;
    const outgoing = httpRequest({ agent: this.#agent, host: HOST, port, method, path });
    // After the response, an error only means that the member did not want the rest of the body.
    outgoing.on("error", () => {});
    if (!hasBody(request)) return outgoing.end();
    // A request from `direct/` already has its whole body, so `takeBody` ignores the length.
    if (!(request instanceof IncomingMessage)) return outgoing.end(exchange.takeBody(0));
    const length = headers["content-length"];
    if (length === undefined) outgoing.setHeader("Transfer-Encoding", "chunked");
    else outgoing.setHeader("Content-Length", length);
    // The member's handler sees the client's `Expect` header in the relayed head, and sends `100 Continue` when it
    // wants the body. Such a client sends nothing into the pipe until that is passed on.
    outgoing.once("continue", () => exchange.sendContinue()).flushHeaders();
    return request.pipe(outgoing);
  }
}

/** Passes the member's response on to the client. Without `body`, it is streamed. */
function respond(exchange: Exchange, response: IncomingMessage, body?: Uint8Array): void {
  if (response.headers.connection === "close") exchange.response.closeAfterwards();
  if (exchange.isRefused) {
    if (body === undefined) response.destroy();
    return;
  }
  if ((body?.length ?? 0) > UNCOUNTED_BYTES_MAX && exchange.isRead) exchange.checkResponseBudget();
  // Stop forwarding the request's body, which is no longer wanted.
  if (exchange.request instanceof IncomingMessage) exchange.request.unpipe().resume();
  exchange.response.writeVerbatimHead(
    response.statusCode ?? 500,
    withoutHopByHop(response.rawHeaders),
  );
  if (body !== undefined) return exchange.response.writeBody(body);
  if (!response.complete) exchange.response.serverResponse.flushHeaders();
  // After a failure on either side, both are destroyed.
  pipeline(response, exchange.response.serverResponse, () => {});
}

function closeOf(outgoing: ClientRequest | undefined): Promise<void> | undefined {
  return outgoing && new Promise((resolve) => outgoing.once("close", resolve));
}

/**
 * Passes on that the client has half-closed or closed its connection, so that the member stops, for example, a write
 * that waits for a lock. A half-close is passed on only after the whole request, which it would otherwise truncate.
 * @returns a function that removes the listeners; it may be called twice
 */
function linkClosing(client: Socket, outgoing: ClientRequest): () => void {
  const onEnd = (): void => {
    if (outgoing.writableFinished) outgoing.socket?.end();
    else outgoing.once("finish", onEnd);
  };
  const onClose = (): void => void outgoing.destroy();
  // A client may pipeline many requests.
  client.setMaxListeners(0).once("close", onClose);
  if (client.readableEnded) onEnd();
  else client.once("end", onEnd);
  return () => void client.off("end", onEnd).off("close", onClose);
}

/** @param rawHeaders names, each followed by its value */
function withoutHopByHop(rawHeaders: readonly string[]): string[] {
  const headers: string[] = [];
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at] ?? "";
    if (!HOP_BY_HOP.has(name.toLowerCase())) headers.push(name, rawHeaders[at + 1] ?? "");
  }
  return headers;
}
