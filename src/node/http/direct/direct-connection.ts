import type { Server } from "node:http";
import type { Socket } from "node:net";
import { Server as TlsServer } from "node:tls";
import { concatBytes } from "../../../core/encoding/bytes.ts";
import { ResponseHeads } from "./response-heads.ts";
import { BufferedResponse } from "./buffered-response.ts";
import { RequestReader, type BufferedRequest } from "./buffered-request.ts";

interface DirectOptions {
  readonly clientHeadersTimeoutMs: number;
  readonly clientIdleTimeoutMs: number;
  /** After this long without socket activity, the client is assumed not to be reading its response. */
  readonly stuckMs: number;
}

interface DirectModules {
  readonly server: Server;
  readonly serve: (request: BufferedRequest, response: BufferedResponse) => void;
}

interface ConnectionModules extends DirectModules {
  readonly heads: ResponseHeads;
  readonly socket: Socket;
  readonly toNodeHttp: (socket: Socket) => void;
}

/**
 * - `new`: no request has been served yet.
 * - `busy`: the latest request has no response yet, or the client has not read it.
 * - `busy-paused`: the same, and the socket is paused with pipelined input waiting in it.
 * - `idle`: between requests.
 */
type ConnectionState = "new" | "busy" | "busy-paused" | "idle";

/** Added to the advertised idle timeout, so that a request already in flight still arrives. node:http does the same. */
const IDLE_GRACE_MS = 1_000;

/**
 * How long to wait for a body that is sent separately from its headers, as many clients do. After that the request goes
 * to node:http, which can reject it based on the headers alone.
 */
const BODY_MS_MAX = 50;
/** Each TLS record arrives as a chunk of its own, and Go starts a connection with records of about 1 KiB. */
const REQUEST_CHUNKS_MAX = 8;

const CR = 0x0d;
const LF = 0x0a;

/**
 * Installs a fast path that parses complete, simple key requests without node:http, in less than half the time. The
 * first input of any other kind hands the connection over to node:http permanently.
 */
export function readDirectly(opts: DirectOptions, { server, serve }: DirectModules): void {
  const event = connectionEventOf(server);
  // The server's constructor has added the first listener.
  const [listener] = server.listeners(event) as ((socket: Socket) => void)[];
  if (listener === undefined) throw new Error("expected node:http to have a connection listener");
  server.off(event, listener);
  const toNodeHttp = (socket: Socket): void => listener.call(server, socket);
  const heads = new ResponseHeads();
  server.on(event, (socket: Socket) => {
    new DirectConnection(opts, { heads, server, serve, socket, toNodeHttp }).open();
  });
}

/** The event for a connection that is ready for HTTP. */
export function connectionEventOf(server: Server): string {
  return server instanceof TlsServer ? "secureConnection" : "connection";
}

/** One connection on the fast path. It serves one request at a time, and enforces the same timeouts as node:http. */
class DirectConnection {
  readonly #opts: DirectOptions;
  readonly #modules: ConnectionModules;
  readonly #reader: RequestReader;
  readonly #responseOptions: ConstructorParameters<typeof BufferedResponse>[0];
  readonly #listeners = {
    data: (bytes: Uint8Array): void => this.#onData(bytes),
    end: (): void => this.#onEnd(),
    // A TLS socket stays open after a corrupt record or too many renegotiations.
    error: (): void => void this.#modules.socket.destroy(),
    timeout: (): void => this.#onTimeout(),
  };
  #state: ConnectionState = "new";
  /** Only while `new` or `idle`: a request whose body is still incomplete. */
  #partial: Uint8Array | undefined;
  #partialChunks = 0;
  /** The socket's current inactivity timeout. */
  #timeoutMs = 0;
  /** The total inactivity up to the last timeout event. */
  #inactiveMs = 0;

  constructor(opts: DirectOptions, modules: ConnectionModules) {
    this.#opts = opts;
    this.#modules = modules;
    const { heads, socket } = modules;
    this.#reader = new RequestReader(socket);
    const seconds = Math.floor(opts.clientIdleTimeoutMs / 1_000);
    this.#responseOptions = {
      heads,
      socket,
      keepAlive: `\r\nConnection: keep-alive\r\nKeep-Alive: timeout=${seconds}\r\n\r\n`,
      onSent: (isLast) => this.#onSent(isLast),
    };
  }

  open(): void {
    const { socket } = this.#modules;
    this.#setTimeout(this.#opts.clientHeadersTimeoutMs);
    for (const [event, listener] of Object.entries(this.#listeners)) socket.on(event, listener);
    // An error without a listener would crash the process, so this one is never removed.
    socket.on("error", () => {});
  }

  get #isBusy(): boolean {
    return this.#state === "busy" || this.#state === "busy-paused";
  }

  #removeListeners(): void {
    const { socket } = this.#modules;
    for (const [event, listener] of Object.entries(this.#listeners)) socket.off(event, listener);
  }

  #onData(bytes: Uint8Array): void {
    const { socket, serve } = this.#modules;
    // Pipelined input: put it back, and read it again after the current response.
    if (this.#isBusy) {
      this.#state = "busy-paused";
      socket.pause();
      socket.unshift(bytes);
      return;
    }
    const partial = this.#partial;
    const all = partial === undefined ? this.#skipEmptyLines(bytes) : concatBytes([partial, bytes]);
    if (all.length === 0) return;
    const request = this.#reader.read(all);
    this.#partialChunks = partial === undefined ? 1 : this.#partialChunks + 1;
    if (request === "incomplete" && this.#partialChunks < REQUEST_CHUNKS_MAX) {
      this.#partial = all;
      this.#setTimeout(BODY_MS_MAX);
      return;
    }
    // undefined: the bytes are not exactly one simple request.
    if (request === undefined || request === "incomplete") return this.#handOver(all);
    this.#partial = undefined;
    this.#state = "busy";
    this.#resetInactivity();
    serve(request, new BufferedResponse(this.#responseOptions));
  }

  /**
   * Skips the empty lines that some clients send after a request (RFC 9112, section 2.2). Given only those, node:http
   * would see a new connection without a request, and respond with 408.
   */
  #skipEmptyLines(bytes: Uint8Array): Uint8Array {
    if (this.#state === "new") return bytes;
    let start = 0;
    while (bytes[start] === CR || bytes[start] === LF) start += 1;
    return start === 0 ? bytes : bytes.subarray(start);
  }

  /** Gives the connection to node:http for good, with the bytes that were read but not served. */
  #handOver(bytes: Uint8Array): void {
    const { socket, toNodeHttp } = this.#modules;
    this.#removeListeners();
    socket.unshift(bytes);
    toNodeHttp(socket);
  }

  /** The client sends nothing more, but may still wait for the response in progress. */
  #onEnd(): void {
    if (this.#partial !== undefined) this.#refuse("HPE_INVALID_EOF_STATE");
    else if (!this.#isBusy) this.#modules.socket.end();
  }

  /** Reports a truncated or missing request with node:http's own error code, so that the same listener responds. */
  #refuse(code: string): void {
    const { server, socket } = this.#modules;
    this.#removeListeners();
    server.emit("clientError", Object.assign(new Error("no request"), { code }), socket);
  }

  /** @param isLast the response had `Connection: close` */
  #onSent(isLast: boolean): void {
    const { socket } = this.#modules;
    if (isLast || socket.readableEnded) {
      socket.destroySoon();
      return;
    }
    const wasPaused = this.#state === "busy-paused";
    this.#state = "idle";
    this.#resetInactivity();
    if (wasPaused) socket.resume();
  }

  #setTimeout(ms: number): void {
    this.#timeoutMs = ms;
    this.#modules.socket.setTimeout(ms);
  }

  /**
   * Resets the inactivity count. The socket restarts its own timeout on I/O, which is cheaper than a timer per request.
   */
  #resetInactivity(): void {
    this.#inactiveMs = 0;
    const { clientIdleTimeoutMs, stuckMs } = this.#opts;
    // One timeout serves both the idle and the busy state. `#onTimeout` extends it if the longer limit applies.
    const shorterMs = Math.min(clientIdleTimeoutMs + IDLE_GRACE_MS, stuckMs);
    if (this.#timeoutMs !== shorterMs) this.#setTimeout(shorterMs);
  }

  /**
   * The timeout depends on the state. A late body goes to node:http, and a connection without any request is refused.
   * Otherwise the limit is `stuckMs` while busy, and the idle timeout between requests. When that is reached, the
   * server's `timeout` listener ends the connection.
   */
  #onTimeout(): void {
    const { server, socket } = this.#modules;
    if (this.#partial !== undefined) return this.#handOver(this.#partial);
    if (this.#state === "new") return this.#refuse("ERR_HTTP_REQUEST_TIMEOUT");
    this.#inactiveMs += this.#timeoutMs;
    const { clientIdleTimeoutMs, stuckMs } = this.#opts;
    const limitMs = this.#isBusy ? stuckMs : clientIdleTimeoutMs + IDLE_GRACE_MS;
    const remainingMs = limitMs - this.#inactiveMs;
    if (remainingMs > 0) this.#setTimeout(remainingMs);
    else server.emit("timeout", socket);
  }
}
