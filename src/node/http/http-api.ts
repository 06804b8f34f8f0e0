import { createServer, IncomingMessage, type Server } from "node:http";
import { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { Address } from "../../core/address.ts";
import type { BacklogModules } from "../../ports/base-modules.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Certificates } from "../io/certificates.ts";
import { watchCpuDemand } from "../io/traffic/cpu-demand.ts";
import { ClientListener, type Workers } from "./client-listener.ts";
import type { BufferedRequest } from "./direct/buffered-request.ts";
import { connectionEventOf, readDirectly } from "./direct/direct-connection.ts";
import { Exchange } from "./exchange.ts";
import { Handshakes, watchHello } from "./handshakes.ts";
import { LoadShedder, type SheddingOptions } from "./overload/load-shedder.ts";
import { ParseErrors } from "./parse-errors.ts";
import { openRelayServer } from "./relay.ts";
import { RequestHandler, type HandlerOptions, type HandlerModules } from "./request-handler.ts";
import { ClientBytes } from "./request/client-bytes.ts";
import { requestIdOf } from "./request/headers.ts";
import { arrivalOf, RELAYED_CLIENTS } from "./request/relayed-client.ts";
import { SendTimes, type SharedArrival } from "./request/send-times.ts";
import { HttpDates } from "./response/http-dates.ts";
import type { HttpResponder } from "./response/http-responder.ts";
import type { RouteModules } from "./routes/route.ts";

const HEADER_BYTES_MAX = 16 * 1024;
/** How often node:http checks for request timeouts. */
const LATE_CHECK_MS = 500;
/** Maximum pipelined requests per connection that wait for earlier responses. */
const PIPELINED_MAX = 128;

export interface HttpApiOptions extends HandlerOptions, SheddingOptions {
  readonly address: Address;
  readonly clientConnectionsMax: number;
  readonly clientBytesMax: number;
  readonly clientHeadersTimeoutMs: number;
  readonly clientRequestTimeoutMs: number;
  readonly clientIdleTimeoutMs: number;
}

interface HttpApiModules
  extends BacklogModules, Omit<HandlerModules, "dates" | "requestTimeoutMaxMs" | "shedder"> {
  /** The clock of `operations`. */
  readonly clock: Clock;
  /** For the simulated test cluster: the caller listens on the address, and passes each connection to `adopt`. */
  readonly isAdopting?: boolean;
  /** For a simulation, in which the load of the real CPU must not matter. */
  readonly cpuDemand?: (() => number) | undefined;
}

/**
 * The client port: serves API v1 over HTTP or HTTPS, or over both with --tls-optional.
 *
 * Two parsers deliver requests: the fast path in `direct/` for simple requests, and node:http for all
 * others. Both call `#serve`, which passes each request to the `RequestHandler`. This class manages the connections:
 * their limits, malformed input, worker processes and the drain at shutdown.
 *
 * With --workers, each process of the node has an instance. The main process, here called the member, accepts the
 * connections and hands them to the workers. A worker coordinates requests for keys itself, and relays the others to
 * the member over loopback. So `modules.workers` is set only in the member, and `modules.member` only in a worker.
 */
export class HttpApi {
  readonly #options: HttpApiOptions;
  readonly #modules: RouteModules & HttpApiModules;
  readonly #shedder: LoadShedder;
  /** It does not listen, but is handed its connections. */
  readonly #server: Server;
  readonly #listener: ClientListener;
  #relayServer: Server | undefined;
  /** In the member: the connections on which workers relay requests. */
  readonly #workerConnections = new Set<Duplex>();
  /** In a worker: how many more connections to close, so that their clients reconnect to other workers. */
  #connectionsToShed = 0;
  /** Undefined without TLS. */
  readonly #handshakes: Handshakes | undefined;
  readonly clientBytes: ClientBytes;
  readonly #handler: RequestHandler;
  /** The earliest time at which a request may have been sent. A write that waited in a paused process may be stale. */
  readonly #sendTimes: SendTimes;
  readonly #parseErrors = new ParseErrors({ headerBytesMax: HEADER_BYTES_MAX });
  /** Each open connection with its latest request, whose response is sent last. */
  readonly #connections = new Map<Duplex, Exchange | undefined>();
  /** By connection, the number of pipelined responses that wait for an earlier one. */
  readonly #queuedResponses = new WeakMap<Duplex, number>();
  #draining = false;
  #requestCount = 0;

  private constructor(options: HttpApiOptions, modules: HttpApiModules) {
    this.#options = options;
    const { requestTimeoutMaxMs } = options;
    const { cpuDemand = watchCpuDemand() } = modules;
    this.#shedder = new LoadShedder(options, { ...modules, cpuDemand });
    this.#modules = {
      ...modules,
      shedder: this.#shedder,
      dates: new HttpDates(() => modules.clock.wallMs()),
      requestTimeoutMaxMs,
    };
    this.clientBytes = new ClientBytes(options, modules);
    this.#sendTimes = new SendTimes(modules.clock);
    this.#handler = new RequestHandler(options, this.#modules, this.#sendTimes);
    this.#server = this.#createServer(modules.certificates);
    this.#listener = new ClientListener(options.clientConnectionsMax, {
      telemetry: modules.telemetry,
      workers: modules.workers,
      arrival: () => this.#sendTimes.share(),
      admits: (socket) => this.#queuesHandshakes || this.#shedder.admitPlain(socket),
      serve: (socket, arrival) => this.#admitConnection(socket, arrival),
      onFull: () => this.#shedder.countClosedConnection(),
    });
    this.#handshakes = modules.certificates && new Handshakes(this.#server);
    this.#receiveRequests();
    this.#enforceLimits();
  }

  static async open(options: HttpApiOptions, modules: HttpApiModules): Promise<HttpApi> {
    const api = new HttpApi(options, modules);
    if (modules.member === undefined && modules.isAdopting !== true)
      await api.#listener.listen(options.address);
    // node:http starts to check request timeouts at this event.
    api.#server.emit("listening");
    api.#sendTimes.start();
    if (modules.workers !== undefined) await api.#startWorkers(modules.workers);
    return api;
  }

  /** Wraps a parsed request in an `Exchange`, and begins it as soon as the earlier requests on its connection allow. */
  #serve(request: IncomingMessage | BufferedRequest, response: HttpResponder): void {
    // The parser continues with buffered bytes even after the socket is destroyed.
    if (request.socket.destroyed || !this.#admitPipelined(request.socket, response)) return;
    if (!request.socket.writable) return discard(request);
    const { dates, workers } = this.#modules;
    // For a request that a worker has relayed: the id that the worker gave it, and when it arrived there.
    const relayed = workers && RELAYED_CLIENTS.get(request.socket);
    const exchange = new Exchange({
      dates,
      request,
      response,
      requestId: relayed?.requestId ?? requestIdOf(request) ?? this.#nextRequestId(),
      arrival: arrivalOf(request.socket, this.#sendTimes, relayed),
      // Closing a relayed request's connection also closes the client's, which is wanted only in a drain.
      nodeClosesConnection:
        relayed === undefined ? this.#decideToCloseConnection : this.#isNodeDraining,
      clientBytes: this.clientBytes,
      sendTimes: this.#sendTimes,
      corsHeaders: this.#handler.cors.headersFor(request),
    });
    const before = this.#connections.get(request.socket);
    this.#connections.set(request.socket, exchange);
    if (this.#draining) {
      // For a relayed request, the worker closes the client's connection. Only a streamed response must be ended here.
      if (relayed === undefined) this.#closeAfter(exchange);
      else exchange.response.endStream();
    }
    // Only pipelined reads may overlap. A write and the request after it must take effect in order.
    if (before === undefined || exchange.mayOverlap(before)) this.#handler.begin(exchange);
    else {
      const endWait = exchange.delay.beginClientWait();
      before.response.onceSent(() => {
        endWait();
        // The previous response may have closed the connection.
        if (request.socket.writable) this.#handler.begin(exchange);
      });
    }
  }

  /**
   * Limits pipelining, because queued responses use memory for as long as the client does not read them.
   * @returns false if the limit is exceeded; the connection has then been destroyed
   */
  #admitPipelined(socket: Duplex, response: HttpResponder): boolean {
    // No earlier response on this connection is pending.
    if (response.socket !== null) return true;
    const waiting = (this.#queuedResponses.get(socket) ?? 0) + 1;
    if (waiting > PIPELINED_MAX) {
      this.#modules.telemetry.metrics.refused.with("pipelinedMax").add();
      socket.destroy();
      return false;
    }
    this.#queuedResponses.set(socket, waiting);
    response.once("finish", () =>
      this.#queuedResponses.set(socket, (this.#queuedResponses.get(socket) ?? 1) - 1),
    );
    return true;
  }

  #nextRequestId(): string {
    this.#requestCount += 1;
    return `${this.#modules.view.id}-${this.#requestCount.toString(36)}`;
  }

  // Setting up the server.

  #createServer(certificates: Certificates | undefined): Server {
    const { clientHeadersTimeoutMs, clientRequestTimeoutMs, clientIdleTimeoutMs, tlsClients } =
      this.#options;
    const options = {
      maxHeaderSize: HEADER_BYTES_MAX,
      headersTimeout: clientHeadersTimeoutMs,
      requestTimeout: clientRequestTimeoutMs,
      connectionsCheckingInterval: LATE_CHECK_MS,
      keepAliveTimeout: clientIdleTimeoutMs,
      // `checkHost` checks it instead, so that a refusal is a problem document like any other.
      requireHostHeader: false,
    };
    const requestCert = tlsClients === "verified";
    const allowPlaintext = this.#allowPlaintext;
    return (
      certificates?.createServer({ ...options, allowPlaintext, requestCert }) ??
      createServer(options)
    );
  }

  get #allowPlaintext(): boolean {
    return this.#options.tlsOptional !== "none";
  }

  /** Passes the requests of both parsers to `#serve`, and invalid input to `#refuseInput`. */
  #receiveRequests(): void {
    const server = this.#server;
    const serve = (request: IncomingMessage | BufferedRequest, response: HttpResponder): void =>
      this.#serve(request, response);
    server.on("request", serve);
    server.on("checkContinue", serve);
    server.on("checkExpectation", serve);
    readDirectly({ ...this.#options, stuckMs: stuckMsOf(this.#options) }, { server, serve });
    server.on(connectionEventOf(server), (socket: Socket) => this.#trackConnection(socket));
    // Otherwise node:http drops the responses in progress when a client half-closes. It has no option for this.
    Object.assign(server, { httpAllowHalfOpen: true });
    server.on("connect", (_, socket) => {
      // From here on node:http no longer listens to the socket, and an error without a listener ends the process.
      socket.on("error", () => {});
      socket.on("timeout", () => socket.destroy());
      this.#refuseInput(new Error("CONNECT"), socket);
    });
    server.on("clientError", (error, socket) => this.#refuseInput(error, socket));
  }

  #enforceLimits(): void {
    // By default node:http silently drops headers beyond a certain number. Here only their total size is bounded.
    this.#server.maxHeadersCount = 0;
    const { refused } = this.#modules.telemetry.metrics;
    this.#server.setTimeout(stuckMsOf(this.#options), (socket) => {
      // An idle connection ends here too, but is not counted as refused.
      if (this.#connections.get(socket)?.response.isSent === false) {
        refused.with("clientRequestTimeoutMs").add();
      }
      socket.destroy();
    });
  }

  get address(): Address {
    return this.#listener.address ?? this.#options.address;
  }

  // Connections.

  #admitConnection(socket: Socket, arrival: SharedArrival): void {
    if (this.#draining) return void socket.destroy();
    // An error without a listener would end the process.
    socket.on("error", () => {});
    const reset = (): void => void socket.resetAndDestroy();
    const begin = (): void => {
      if (!socket.readable) return reset();
      this.#sendTimes.dequeued(socket, arrival);
      if (socket.isPaused()) socket.resume();
      this.#server.emit("connection", socket);
    };
    if (!this.#queuesHandshakes) return begin();
    let endWatch = (then: () => void): void => then();
    this.#shedder.queueHandshake({
      address: socket.remoteAddress,
      watch: (report) => {
        endWatch = watchHello(socket, this.#options.clientHeadersTimeoutMs, report);
      },
      begin: () => endWatch(begin),
      reset,
      close: () => void socket.destroy(),
    });
  }

  get #queuesHandshakes(): boolean {
    return this.#modules.certificates !== undefined && !this.#allowPlaintext;
  }

  #trackConnection(socket: Socket): void {
    this.#connections.set(socket, undefined);
    this.#sendTimes.connected(socket);
    this.#updateConnectionsMetric();
    // TLS sockets do not allow it by default.
    socket.allowHalfOpen = true;
    // A streamed response ends when the client half-closes. Other responses are still sent.
    socket.once("end", () => this.#connections.get(socket)?.response.endOpenStream());
    socket.once("close", () => {
      this.#connections.delete(socket);
      this.#workerConnections.delete(socket);
      this.clientBytes.connectionClosed(socket);
      this.#updateConnectionsMetric();
    });
    // The worker has already checked the certificate of a client whose requests it relays.
    if (!this.#workerConnections.has(socket)) this.#handler.verifyCertificate(socket);
  }

  #updateConnectionsMetric(): void {
    const clients = this.#connections.size - this.#workerConnections.size;
    this.#modules.telemetry.metrics.clientConnections.with().set(clients);
  }

  /** Responds to input that is not a valid request, or to a failed TLS handshake, and closes the connection. */
  #refuseInput(error: Error, socket: Duplex): void {
    // A socket that is not among the connections has failed its handshake. If its client sent plain HTTP, the response
    // goes to the TCP socket beneath it. No other such client could read a response.
    const target = this.#connections.has(socket)
      ? socket
      : this.#handshakes?.plainSocket(error, socket);
    if (!(target instanceof Socket)) {
      socket.destroy();
      return;
    }
    const { problems, refused } = this.#modules.telemetry.metrics;
    if ("code" in error && error.code === "ERR_HTTP_REQUEST_TIMEOUT") {
      refused.with("clientRequestTimeoutMs").add();
    }
    const newest = this.#connections.get(socket);
    const requestId = this.#nextRequestId();
    const problem = this.#parseErrors.refuse(error, { socket: target, newest, requestId });
    if (problem !== undefined) problems.with(problem.code).add();
  }

  /** Called when a response starts. A client whose connection is closed reconnects to another process or node. */
  readonly #decideToCloseConnection = (): boolean => {
    if (this.#connectionsToShed !== 0) {
      this.#connectionsToShed -= 1;
      return true;
    }
    // A member keeps a connection only while no worker is available, or reconnecting would add to a backlog.
    const { backlog, clock, workers } = this.#modules;
    const isForWorker = workers?.isAvailable === true && backlog?.lastsAt(clock.now()) !== true;
    return this.#isNodeDraining() || isForWorker;
  };

  readonly #isNodeDraining = (): boolean => this.#modules.view.state === "draining";

  // Worker processes.

  async #startWorkers(workers: Workers): Promise<void> {
    const options = { ...this.#options, workers: workers.count };
    const { server, address } = await openRelayServer(options, (request, response) => {
      const { socket } = request;
      if (!this.#workerConnections.has(socket)) {
        this.#workerConnections.add(socket);
        this.#trackConnection(socket);
      }
      this.#serve(request, response);
    });
    this.#relayServer = server;
    workers.start({ relay: address, clientBytes: this.clientBytes });
  }

  /** Serves a connection that the member has accepted. */
  adopt(socket: Socket, arrival: SharedArrival): void {
    this.#sendTimes.inherit(arrival);
    this.#admitConnection(socket, arrival);
  }

  /** Closes the next `count` connections that get a response. */
  shed(count: number): void {
    this.#connectionsToShed = count;
  }

  // Shutdown.

  /** Stops accepting connections, and resolves when every response in flight has been sent. */
  async drain(): Promise<void> {
    this.#draining = true;
    this.#sendTimes.stop();
    // The HTTP server is closed last. It treats a connection as idle once its response is complete in memory, and would
    // truncate what a slow client has not read yet.
    const closed = this.#listener.close();
    const workersDrained = this.#modules.workers?.drain();
    this.#shedder.closeQueuedConnections();
    this.#handshakes?.end();
    for (const [socket, newest] of this.#connections) {
      // A worker's connection stays open, because the worker may still have requests to relay.
      if (this.#workerConnections.has(socket)) newest?.response.endStream();
      else if (newest === undefined || newest.response.isSent) socket.destroy();
      else {
        this.#closeAfter(newest);
        newest.response.endStream();
      }
    }
    // A worker has no listener that would wait for its connections.
    const adopted = this.#modules.member === undefined ? [] : [...this.#connections.keys()];
    const ends = adopted.map((socket) => new Promise((resolve) => socket.once("close", resolve)));
    await Promise.all([closed, workersDrained, ...ends]);
    this.#relayServer?.close().closeAllConnections();
    this.#server.close(); // stops node:http's timer
    this.#handler.audit.flush();
  }

  /** Closes the connection after this response, which may lack `Connection: close` if it started before the drain. */
  #closeAfter(exchange: Exchange): void {
    const { socket } = exchange.request;
    exchange.response.onceSent(() => {
      if (this.#connections.get(socket) === exchange) socket.destroySoon();
    });
  }

  abort(): void {
    this.#modules.workers?.abort();
    this.#server.closeAllConnections();
    // node:http does not know the connections on the fast path.
    for (const socket of this.#connections.keys()) socket.destroy();
  }
}

/**
 * Drops a request that arrives after this side has ended the connection, and so can get no response. Its body is still
 * read, because the client could otherwise block while it sends.
 */
function discard(request: IncomingMessage | BufferedRequest): void {
  if (request instanceof IncomingMessage) request.resume();
}

/**
 * The longest time for a request to arrive and be executed. If a connection is inactive for this long, its client is
 * not reading its responses.
 */
function stuckMsOf({ requestTimeoutMaxMs, clientRequestTimeoutMs }: HttpApiOptions): number {
  return requestTimeoutMaxMs + clientRequestTimeoutMs;
}
