import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Server, type Socket } from "node:net";
import { devNameOf } from "../../core/membership/dev-network.ts";
import { Flow, sever, type Way } from "./flow.ts";
import type { Cut, Link, Links } from "./links.ts";

/** The dialler identifies itself in its first packet. */
const DIALLER = /^kv-peer-from: *(\S+)/im;

/** One direction between two nodes. */
class ProxiedLink implements Way {
  readonly cuts = new Set<Cut>();
  delayMs = 0;

  get isCut(): boolean {
    return this.cuts.has("everything");
  }
}

/** The connections that the first of two nodes has opened to the second. */
interface Proxy {
  readonly server: Server;
  /** The first node. */
  readonly from: string;
  /** The second node's peer port; known once the cluster is planned. */
  target: { readonly host: string; readonly port: number } | undefined;
  readonly forth: ProxiedLink;
  readonly back: ProxiedLink;
  readonly flows: Set<Flow>;
  readonly sockets: Set<Socket>;
  /** Connections accepted here whose handshake cannot yet reach the second node. */
  readonly held: Set<Socket>;
}

/**
 * A TCP proxy on loopback for each ordered pair of nodes. It injects link faults without root,
 * including delays, which the kernel may not support.
 *
 * A connection from A to B carries bytes in both directions, so cutting A → B blocks the outbound
 * direction of connections that A opened and the return direction of those that B opened. Nodes
 * gossip addresses, so a proxy closes connections from any node but its own dialler
 * and that node's workers.
 */
export class Proxies implements Links, AsyncDisposable {
  readonly #links = new Map<string, ProxiedLink>();
  readonly #proxies = new Map<string, Proxy>();

  private constructor() {}

  static async start(ids: readonly string[]): Promise<Proxies> {
    const proxies = new Proxies();
    const pairs = ids.flatMap((from) =>
      ids.filter((to) => to !== from).map((to): Link => ({ from, to })),
    );
    for (const pair of pairs) proxies.#links.set(nameOf(pair), new ProxiedLink());
    for (const pair of pairs) await proxies.#listen(pair);
    return proxies;
  }

  get placement(): Required<Pick<Links["placement"], "dial">> {
    return { dial: (from, to, address) => this.#dial({ from, to }, address) };
  }

  cut(link: Link, what: Cut = "everything"): void {
    this.#link(link).cuts.add(what);
  }

  restore(link: Link, what: Cut = "everything"): void {
    this.#link(link).cuts.delete(what);
    this.#resume();
  }

  /** What is sent from now on arrives this much later. */
  delay(link: Link, ms: number): void {
    this.#link(link).delayMs = ms;
  }

  /** Whether the first node has a connection to the second open, or is opening one. */
  isInUse(link: Link): boolean {
    return this.#proxy(link).sockets.size > 0;
  }

  heal(): void {
    for (const link of this.#links.values()) {
      link.cuts.clear();
      link.delayMs = 0;
    }
    this.#resume();
  }

  reset({ from, to }: Link): void {
    for (const link of [
      { from, to },
      { from: to, to: from },
    ]) {
      for (const socket of this.#proxy(link).sockets) sever(socket);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { server, sockets } of this.#proxies.values()) {
      for (const socket of sockets) socket.destroy();
      server.close();
      await once(server, "close");
    }
  }

  async #listen(pair: Link): Promise<void> {
    const server = createServer({ allowHalfOpen: true, noDelay: true });
    const proxy: Proxy = {
      server,
      from: pair.from,
      target: undefined,
      forth: this.#link(pair),
      back: this.#link({ from: pair.to, to: pair.from }),
      flows: new Set(),
      sockets: new Set(),
      held: new Set(),
    };
    server.on("connection", (socket) => {
      keep(proxy, socket);
      socket.on("error", () => undefined);
      proxy.held.add(socket);
      socket.once("close", () => proxy.held.delete(socket));
      letThrough(proxy);
    });
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    this.#proxies.set(nameOf(pair), proxy);
  }

  #dial(pair: Link, address: string): string {
    const { hostname, port } = new URL(`tcp://${address}`);
    const proxy = this.#proxy(pair);
    proxy.target = { host: hostname, port: Number(port) };
    return `127.0.0.1:${(proxy.server.address() as AddressInfo).port}`;
  }

  #resume(): void {
    for (const proxy of this.#proxies.values()) {
      letThrough(proxy);
      for (const flow of proxy.flows) flow.pump();
    }
  }

  #link(link: Link): ProxiedLink {
    const found = this.#links.get(nameOf(link));
    if (found === undefined) throw new Error(`there is no link ${nameOf(link)}`);
    return found;
  }

  #proxy(link: Link): Proxy {
    const found = this.#proxies.get(nameOf(link));
    if (found === undefined) throw new Error(`there is no link ${nameOf(link)}`);
    return found;
  }
}

/**
 * Opens the upstream side of waiting connections, if the first two packets of a handshake can get
 * through.
 */
function letThrough(proxy: Proxy): void {
  const { forth, from, back, held, target } = proxy;
  if (forth.isCut || back.isCut || forth.cuts.has("connects") || target === undefined) return;
  for (const near of held) {
    const far = connect({ ...target, allowHalfOpen: true, noDelay: true });
    keep(proxy, far);
    near.once("data", (bytes: Buffer) => {
      const dialler = DIALLER.exec(bytes.toString("latin1"))?.[1];
      if (dialler !== undefined && devNameOf(dialler) !== from)
        for (const end of [near, far]) sever(end);
    });
    const flows = [new Flow(near, far, forth), new Flow(far, near, back)];
    for (const flow of flows) proxy.flows.add(flow);
    const forget = (): void => {
      if (!near.destroyed || !far.destroyed) return;
      for (const flow of flows) proxy.flows.delete(flow);
    };
    near.once("close", forget);
    far.once("close", forget);
  }
  held.clear();
}

function keep({ sockets }: Proxy, socket: Socket): void {
  sockets.add(socket);
  socket.once("close", () => sockets.delete(socket));
}

function nameOf({ from, to }: Link): string {
  return `${from} → ${to}`;
}
