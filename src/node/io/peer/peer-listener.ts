import { randomBytes } from "node:crypto";
import { createServer } from "node:http";
import type { IncomingMessage, Server } from "node:http";
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import type { Address } from "../../../core/address.ts";
import type { Config } from "../../../core/config/config.ts";
import type { Introduction } from "../../../core/releases/features.ts";
import { isNodeId, parseNodeId } from "../../../core/ids.ts";
import { claimsAsMember, isToldToStranger } from "../../../core/membership/peer-rejection.ts";
import type { NodeId } from "../../../core/ids.ts";
import { NOT_IN_FLIGHT } from "../../../core/limits/in-flight.ts";
import type { Clock, Instant } from "../../../ports/clock.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import type { RequestHandler, TransportEvents } from "../../../ports/transport.ts";
import { certificateRejection } from "../certificates.ts";
import type { Certificates } from "../certificates.ts";
import { closeServer, listen } from "../listen.ts";
import { FrameConnection } from "./frame-connection.ts";
import {
  ADDRESS_HEADER,
  CHALLENGE_HEADER,
  NONCE_BYTES,
  parseEpoch,
  PEER_PATH,
  PREFERRED_PROOF_HEADER,
  PROOF_HEADER,
  proofOf,
  REFUSAL_HEADER,
  refusalOf,
  RUN_HEADER,
  secretBehind,
  UPGRADE_PROTOCOL,
} from "./handshake.ts";
import type { PeerIdentity } from "./handshake.ts";
import { introductionHeaders, introductionIn } from "./introduction-headers.ts";
import { addressHeaders, addressIn } from "./member-addresses.ts";
import type { ReachablePeer } from "./peer-link.ts";

const CONNECTIONS_MAX = 1_024;
const HEADER_BYTES_MAX = 8 * 1024;
const HEADERS_TIMEOUT_MS = 5_000;
/** How often late handshakes are looked for. */
const LATE_CHECK_MS = 500;
/**
 * Anybody can connect, under any name and as often as they like. So only one refused stranger is logged in this time,
 * and only one reason for whoever goes by a member's name.
 */
const REFUSED_LOG_MS = 1_000;
/** For how long a refusal is told after the last attempt; whoever is refused dials again well within it. */
const REFUSAL_REPORTED_MS = 10_000;
/** How often a peer hears that its long frame is arriving: well within its `peerSilenceMs`. */
const SIGN_OF_LIFE_MS = 100;
/**
 * A node that coordinates only is cut off when it has been silent for so long. What it had sent may still be on its way,
 * and must not arrive when everybody else has long forgotten what it is about.
 */
const COORDINATOR_SILENCE_MS = 10_000;
/** How much of a refused peer's name, and of the reason, is logged. */
const LOGGED_LENGTH_MAX = 200;

export interface PeerListenerOptions {
  readonly identity: PeerIdentity;
  /** Names this process. */
  readonly run: string;
  readonly address: Address;
  readonly tlsOptional: Config["tlsOptional"];
  readonly payloadBytesMax: number;
  readonly peerQueueBytesMax: number;
}

interface PeerListenerModules {
  readonly clock: Pick<Clock, "now">;
  readonly telemetry: Telemetry;
  /** Undefined: peers talk without TLS. */
  readonly certificates?: Certificates | undefined;
  readonly handler: RequestHandler;
  readonly introduction?: TransportEvents["introduction"];
  readonly refusalOfPeer?: TransportEvents["refusalOfPeer"];
  readonly onLaterEpoch?: (() => void) | undefined;
  /** Called when a peer has proved itself, which shows that it is up; with the address at which it says that it is. */
  readonly onPeer: (peer: NodeId, address: Address | undefined) => void;
  /** Where the members say that they are. */
  readonly addresses: () => ReadonlyMap<NodeId, Address>;
  /** The name of the process that this node is connected to at the peer's own address. */
  readonly runAt: (peer: NodeId) => string | undefined;
}

interface Inbound {
  readonly connection: FrameConnection;
  readonly run: string;
  readonly said: Introduction | undefined;
}

/** The peer port: takes handshakes and serves the requests of each peer on one connection. */
export class PeerListener {
  readonly #options: PeerListenerOptions;
  readonly #modules: PeerListenerModules;
  readonly #server: Server;
  /** The challenge that a socket was given, good for one upgrade on that socket. */
  readonly #challenges = new WeakMap<Socket, string>();
  readonly #connections = new Map<NodeId, Inbound>();
  readonly #sockets = new Set<Socket>();
  /** Why whoever dialled last under a member's name was refused for what it said of itself. */
  readonly #refusals = new Map<NodeId, { readonly refusal: string; readonly at: Instant }>();
  /** The peers that may connect; none once this node has left the cluster. */
  #members: readonly ReachablePeer[] = [];
  /** The latest epoch that was named by a node that is not a member here but proved that it knows the secret. */
  #strangersEpoch = 0;
  /** Why each member was refused last. It tries again and again, and each reason is logged once. */
  readonly #refused = new Map<NodeId, { readonly refusal: string; readonly loggedAt: Instant }>();
  #strangerLoggedAt: Instant = -REFUSED_LOG_MS;

  private constructor(options: PeerListenerOptions, modules: PeerListenerModules) {
    this.#options = options;
    this.#modules = modules;
    const limits = {
      maxHeaderSize: HEADER_BYTES_MAX,
      headersTimeout: HEADERS_TIMEOUT_MS,
      requestTimeout: HEADERS_TIMEOUT_MS,
      connectionsCheckingInterval: LATE_CHECK_MS,
    };
    this.#server =
      modules.certificates?.createServer({
        ...limits,
        plainToo: options.tlsOptional === "all",
        requestCert: true,
      }) ?? createServer(limits);
    this.#server.maxConnections = CONNECTIONS_MAX;
    this.#server.on("connection", (socket) => {
      this.#sockets.add(socket);
      socket.on("close", () => this.#sockets.delete(socket));
      // An error without a listener would end the process. The code that serves the socket waits for "close" alone.
      socket.on("error", () => {});
    });
    // With TLS the requests come on another socket, which needs a listener of its own.
    this.#server.on("secureConnection", (socket: Socket) => socket.on("error", () => {}));
    this.#server.on("request", (request, response) => {
      const refusal = this.#hasNews(request) ? undefined : this.#refusal(request);
      if (refusal !== undefined) {
        response.writeHead(403, { [REFUSAL_HEADER]: encodeURIComponent(refusal) }).end();
        return;
      }
      const challenge = randomBytes(NONCE_BYTES).toString("hex");
      this.#challenges.set(request.socket, challenge);
      response.writeHead(200, { [CHALLENGE_HEADER]: challenge }).end();
    });
    this.#server.on("upgrade", (request, _, head) => this.#upgrade(request, head));
  }

  static async open(
    options: PeerListenerOptions,
    modules: PeerListenerModules,
  ): Promise<PeerListener> {
    const listener = new PeerListener(options, modules);
    await listen(listener.#server, options.address);
    return listener;
  }

  get address(): Address {
    const bound = this.#server.address();
    if (bound === null || typeof bound === "string") return this.#options.address;
    return { host: bound.address, port: bound.port };
  }

  /** Lets these members connect from now on, and ends the connections of all others, and of those refused by now. */
  accept(members: readonly ReachablePeer[]): void {
    this.#members = members;
    for (const [peer, { connection, said }] of this.#connections) {
      const isExpected = members.some(({ id }) => id === peer) || isCoordinator(said);
      const refusal = isExpected ? this.#modules.refusalOfPeer?.(peer, said) : strangerOf(peer);
      if (refusal !== undefined) connection.destroy(refusal);
    }
  }

  /** Why a process that goes by the peer's name is refused at the moment, for what it says of itself. */
  refusalOf(peer: NodeId): string | undefined {
    const last = this.#refusals.get(peer);
    const isPresent =
      last !== undefined && this.#modules.clock.now() < last.at + REFUSAL_REPORTED_MS;
    return isPresent ? last.refusal : undefined;
  }

  async close(): Promise<void> {
    const closed = closeServer(this.#server);
    for (const { connection } of this.#connections.values())
      connection.destroy("this node is stopping");
    // Also those that never proved themselves: they may stay silent for ever and keep their end open.
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  #refusal(request: IncomingMessage): string | undefined {
    if (request.url !== PEER_PATH) return "this is a peer port";
    const misdirected = refusalOf(request.headers, this.#options.identity);
    if (misdirected !== undefined) return misdirected;
    const from = request.headers["kv-peer-from"];
    const member = this.#members.find(({ id }) => id === from);
    if (member === undefined) return this.#refusalOfUnknownPeer(request);
    const { id, addresses } = member;
    const isPlain = !(request.socket instanceof TLSSocket);
    // Without TLS only who may do without it has come this far.
    if (!isPlain) {
      // A member that has moved has a certificate for its new address, which only the member itself knows yet.
      const said = addressIn(request.headers[ADDRESS_HEADER]);
      const places = said === undefined ? addresses : [...addresses, said];
      const objections = places.map((address) => certificateRejection(request.socket, address));
      if (!objections.includes(undefined)) return objections[0];
    }
    const run = this.#modules.runAt(id);
    const isSecond = run !== undefined && run !== request.headers[RUN_HEADER];
    const said = introductionIn(request.headers);
    const objection = this.#modules.refusalOfPeer?.(id, said);
    if (objection !== undefined) {
      this.#refusals.set(id, { refusal: objection, at: this.#modules.clock.now() });
    }
    const refusal = objection ?? (isSecond ? secondOf(id) : undefined);
    // Of the process at the peer's own address, this node's connection to it tells the same.
    if (refusal !== undefined && isSecond) this.#logRefused(id, refusal);
    return refusal;
  }

  /**
   * Why a node that is no member is refused: it may not have heard yet that it was removed. One that coordinates only is
   * let in, wherever it is: no member dials it.
   */
  #refusalOfUnknownPeer({ headers, socket }: IncomingMessage): string | undefined {
    if (this.#members.length === 0) return LEFT;
    const from = String(headers["kv-peer-from"]);
    const said = introductionIn(headers);
    if (isNodeId(from) && isCoordinator(said)) {
      const objection = socket instanceof TLSSocket ? certificateRejection(socket) : undefined;
      return objection ?? this.#modules.refusalOfPeer?.(from, said);
    }
    if (!isNodeId(from)) return strangerOf(from);
    const refusal = this.#modules.refusalOfPeer?.(from, said);
    return refusal !== undefined && isToldToStranger(from, refusal) ? refusal : strangerOf(from);
  }

  /**
   * Whether the request comes from a node that is not a member here but names a later epoch than any seen so far.
   * This node may have missed a change of members, so the stranger may go on to prove that it knows the secret.
   */
  #hasNews({ headers, url }: IncomingMessage): boolean {
    const number = parseEpoch(headers["kv-peer-epoch"])?.number ?? 0;
    const { identity } = this.#options;
    if (url !== PEER_PATH || refusalOf(headers, identity) !== undefined) return false;
    if (this.#members.some(({ id }) => id === headers["kv-peer-from"])) return false;
    if (!claimsAsMember(introductionIn(headers))) return false;
    return number > identity.epoch.number && number > this.#strangersEpoch;
  }

  /**
   * This node has reached the peer at its own address. If another process is connected under the
   * peer's name, its connection ends.
   */
  reached(peer: NodeId): void {
    const inbound = this.#connections.get(peer);
    if (inbound === undefined || inbound.run === this.#modules.runAt(peer)) return;
    this.#logRefused(peer, secondOf(peer));
    inbound.connection.destroy(secondOf(peer));
  }

  #upgrade(request: IncomingMessage, head: Buffer): void {
    const { identity, run } = this.#options;
    const { socket, headers } = request;
    const challenge = this.#challenges.get(socket) ?? "";
    this.#challenges.delete(socket);
    const { accepted } = identity.secret;
    const isUpgrade = challenge !== "" && head.length === 0 && headers.upgrade === UPGRADE_PROTOCOL;
    const proven = [headers[PREFERRED_PROOF_HEADER], headers[PROOF_HEADER]]
      .map((proof) => secretBehind(proof, "dialler", { accepted, challenge, headers }))
      .find((secret) => secret !== undefined);
    const isProven = isUpgrade && proven !== undefined;
    if (isProven && this.#hasNews(request)) {
      this.#strangersEpoch = parseEpoch(headers["kv-peer-epoch"])?.number ?? 0;
      this.#modules.onLaterEpoch?.();
    }
    const refusal =
      this.#refusal(request) ?? (isProven ? undefined : "the proof is wrong: the secrets differ");
    if (refusal !== undefined) {
      this.#logRefused(headers["kv-peer-from"], refusal);
      socket.write(
        `HTTP/1.1 403 Forbidden\r\n${REFUSAL_HEADER}: ${encodeURIComponent(refusal)}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`,
      );
      socket.destroySoon();
      return;
    }
    const from = parseNodeId(String(headers["kv-peer-from"]));
    const secret = accepted[proven ?? 0];
    const answer = {
      Connection: "Upgrade",
      Upgrade: UPGRADE_PROTOCOL,
      [RUN_HEADER]: run,
      [PROOF_HEADER]: proofOf("listener", { secret, challenge, headers, run }),
      ...introductionHeaders(this.#modules.introduction?.(from)),
      ...addressHeaders(this.#modules.addresses()),
    };
    const lines = Object.entries(answer).map(([name, value]) => `${name}: ${value}\r\n`);
    socket.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join("")}\r\n`);
    this.#serve(from, { run: String(headers[RUN_HEADER]), said: introductionIn(headers) }, socket);
    this.#modules.onPeer(from, addressIn(headers[ADDRESS_HEADER]));
  }

  #logRefused(from: unknown, refusal: string): void {
    const { clock, telemetry } = this.#modules;
    const member = this.#members.find(({ id }) => id === from);
    const before = member && this.#refused.get(member.id);
    if (before?.refusal === refusal) return;
    const now = clock.now();
    const loggedAt = member === undefined ? this.#strangerLoggedAt : before?.loggedAt;
    if (loggedAt !== undefined && now < loggedAt + REFUSED_LOG_MS) return;
    if (member === undefined) this.#strangerLoggedAt = now;
    else this.#refused.set(member.id, { refusal, loggedAt: now });
    const [name, reason] = [String(from), refusal].map((said) => said.slice(0, LOGGED_LENGTH_MAX));
    telemetry.log.warn({ from: name, refusal: reason }, "peer refused");
  }

  /** A peer has one connection here: a new one replaces what may be left of a broken one. */
  #serve(
    peer: NodeId,
    { run, said }: { run: string; said: Introduction | undefined },
    socket: Socket,
  ): void {
    const { clock, handler, telemetry } = this.#modules;
    this.#refused.delete(peer);
    this.#connections.get(peer)?.connection.destroy("the peer connected again");
    const { payloadBytesMax, peerQueueBytesMax } = this.#options;
    const limits = { payloadBytesMax, pauseAboveBytes: peerQueueBytesMax };
    let toldAt = clock.now();
    const connection = new FrameConnection(socket, limits, {
      onBytes: () => {
        // Whatever the peer has asked since waits behind this long frame, so it would hear nothing for as long.
        if (!connection.isAmidFrame || clock.now() < toldAt + SIGN_OF_LIFE_MS) return;
        toldAt = clock.now();
        connection.append(NOT_IN_FLIGHT, () => undefined);
      },
      onFrame: (correlation, payload) =>
        handler(payload, (encode) => connection.append(correlation, encode), said),
      onClose: (reason) => {
        if (this.#connections.get(peer)?.connection === connection) this.#connections.delete(peer);
        telemetry.log.debug({ peer, reason }, "inbound peer connection ended");
      },
    });
    this.#connections.set(peer, { connection, run, said });
    if (!isCoordinator(said)) return;
    socket.setTimeout(COORDINATOR_SILENCE_MS, () =>
      connection.destroy(`no traffic for ${COORDINATOR_SILENCE_MS} ms`),
    );
  }
}

/** The other members log this when the node is added again but still runs: it learns of that only with a new start. */
const LEFT =
  "this node has left the cluster; to add it again, restart it with an empty data directory";

function isCoordinator(said: Introduction | undefined): boolean {
  return said?.role === "coordinator";
}

function strangerOf(peer: string): string {
  return `'${peer}' is not a member`;
}

function secondOf(peer: NodeId): string {
  return `another process runs as '${peer}' at its address: each node id belongs to one process`;
}
