import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import { connect } from "node:net";
import type { Duplex } from "node:stream";
import { freePorts } from "../processes/free-ports.ts";

/** What the proxy does with a CONNECT request. A number is the status with which it refuses. */
export type ProxyBehaviour = "tunnel" | "close" | "hang" | number;

/** A forward proxy on loopback that requires the user `site`, and tunnels only to loopback. */
export class ConnectProxy implements AsyncDisposable {
  /** Has characters that a URL must escape. */
  static readonly PASSWORD: string = "s3cret@/#";
  /** The HOST:PORT of each request so far. */
  readonly targets: string[] = [];
  credentials: string = `site:${ConnectProxy.PASSWORD}`;
  readonly #server = createServer();
  readonly #sockets = new Set<Duplex>();
  #behaviour: ProxyBehaviour = "tunnel";
  #port = 0;

  static async start(): Promise<ConnectProxy> {
    const proxy = new ConnectProxy();
    proxy.#server.on("connect", (request, socket) => proxy.#handle(request, socket));
    // Reserved, so that no other test takes the port while the proxy is stopped.
    [proxy.#port = 0] = await freePorts(1);
    await proxy.listen();
    return proxy;
  }

  get origin(): string {
    return `http://127.0.0.1:${this.#port}`;
  }

  /** With the credentials. */
  get url(): string {
    return this.origin.replace("//", `//site:${encodeURIComponent(ConnectProxy.PASSWORD)}@`);
  }

  /** Also closes the open tunnels. */
  behave(behaviour: ProxyBehaviour): void {
    this.#behaviour = behaviour;
    for (const socket of this.#sockets) socket.destroy();
  }

  /** After `stop`, listens on the same port again. */
  async listen(): Promise<void> {
    await once(this.#server.listen(this.#port, "127.0.0.1"), "listening");
  }

  stop(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    this.#server.closeAllConnections();
    this.behave(this.#behaviour);
    return closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  #handle({ headers, url = "" }: IncomingMessage, socket: Duplex): void {
    this.targets.push(url);
    this.#sockets.add(socket);
    socket.on("error", () => {}).on("close", () => this.#sockets.delete(socket));
    const isKnown = headers["proxy-authorization"] === `Basic ${btoa(this.credentials)}`;
    const behaviour = isKnown ? this.#behaviour : 407;
    if (behaviour === "close") socket.destroy();
    if (typeof behaviour === "number") socket.end(`HTTP/1.1 ${behaviour} Refused\r\n\r\n`);
    if (behaviour !== "tunnel") return;
    const peer = connect(Number(url.split(":").at(-1)), "127.0.0.1", () => {
      socket.write("HTTP/1.1 200 OK\r\n\r\n");
      socket.pipe(peer).pipe(socket);
    });
    peer.on("error", () => socket.destroy());
    socket.on("close", () => peer.destroy());
  }
}
