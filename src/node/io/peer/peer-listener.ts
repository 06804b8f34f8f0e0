import { randomBytes } from "node:crypto";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import type { Address } from "../../../core/address.ts";
import type { Config } from "../../../core/config/config.ts";
import { isWorkerId } from "../../../core/config/workers.ts";
import type { NodeInfo } from "../../../core/releases/node-info.ts";
import { isNodeId, parseNodeId, type NodeId } from "../../../core/ids.ts";
import { refusalKindOf } from "../../../core/membership/refusal-kind.ts";
import {
  claimsAsMember,
  isSentToUnknownPeer,
  remembersAsMember,
} from "../../../core/membership/peer-rejection.ts";
import { NOT_IN_FLIGHT } from "../../../core/limits/in-flight.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { RequestHandler, TransportEvents } from "../../../ports/transport.ts";
import type { BaseModules } from "../../../ports/base-modules.ts";
import { certificateRejection, type Certificates } from "../certificates.ts";
import { closeServer, listen } from "../listen.ts";
import { awaitSocketReads, CLOSE_WAIT_MS, PauseDetector } from "../pause-detector.ts";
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
  helloRefusalOf,
  RUN_HEADER,
  provenSecretIndex,
  UPGRADE_PROTOCOL,
  type PeerIdentity,
} from "./handshake.ts";
import { untilNoneMissing, type LinkCuts } from "./link-cuts.ts";
import { nodeInfoHeaders, nodeInfoIn } from "./node-info-headers.ts";
import { addressHeaders, addressIn } from "./member-addresses.ts";
import type { ReachablePeer } from "./peer-link.ts";

const CONNECTIONS_MAX = 1_024;
const HEADER_BYTES_MAX = 8 * 1024;
const HEADERS_TIMEOUT_MS = 5_000;
/** How often node:http checks for handshake timeouts. */
const TIMEOUT_CHECK_MS = 500;
/**
 * Rate limit for logging refusals, because anyone can connect under any id. It allows one line per interval for all
 * non-members together, and one per member id.
 */
const REFUSED_LOG_MS = 1_000;
/** How long a refusal is reported after the last attempt. A refused peer redials well within this time. */
const REFUSAL_REPORTED_MS = 10_000;
/** How often to send a keepalive while a large frame is arriving; well within the peer's `peerSilenceMs`. */
const KEEPALIVE_MS = 100;
/**
 * A coordinator-only node is disconnected after this long without traffic. Its requests may still be in the network,
 * and must not arrive after the cluster has discarded the state that they relate to, such as a key's tombstone.
 */
const COORDINATOR_SILENCE_MS = 10_000;
/** How much of a refused peer's name, and of the reason, is logged. */
const LOGGED_LENGTH_MAX = 200;

export interface PeerListenerOptions {
  readonly identity: PeerIdentity;
  /** A random id of this process. */
  readonly run: string;
  readonly address: Address;
  readonly tlsOptional: Config["tlsOptional"];
  readonly payloadBytesMax: number;
  /** Reading from a peer pauses while this many bytes of responses are queued for it. */
  readonly peerQueueBytesMax: number;
}

interface PeerListenerModules extends BaseModules {
  /** Undefined: peers talk without TLS. */
  readonly certificates?: Certificates | undefined;
  readonly handler: RequestHandler;
  /** The node info: what this node says about itself in a handshake, such as its role and release. */
  readonly nodeInfo?: TransportEvents["nodeInfo"];
  /** Why a peer with this node info must not connect; undefined if it may. */
  readonly refusalOfPeer?: TransportEvents["refusalOfPeer"];
  readonly cuts?: LinkCuts | undefined;
  /** Called when a non-member shows that this node's member list may be outdated; see `#hasLaterEpoch`. */
  readonly onLaterEpoch?: (() => void) | undefined;
  /** Called when a peer has authenticated, which shows that it is up, with its advertised and source address. */
  readonly onPeer: (peer: NodeId, address: Address | undefined, ip: string | undefined) => void;
  /** The members' advertised addresses. */
  readonly addresses: () => ReadonlyMap<NodeId, Address>;
  /** The id of the process that this node's outbound connection to the peer has reached. */
  readonly runAt: (peer: NodeId) => string | undefined;
}

interface PastRefusal {
  readonly refusal: string;
  readonly at: Instant;
}

interface Inbound {
  readonly connection: FrameConnection;
  readonly run: string;
  readonly nodeInfo: NodeInfo | undefined;
}

/**
 * The peer port. It is an HTTP server only for the two requests of the handshake (handshake.ts): the first gets a
 * challenge, and the second proves the secret and upgrades the socket. From then on the socket carries that peer's
 * requests as frames, which go to `handler`. A "run" is a random id of one process, which reveals two processes with
 * the same node id.
 *
 * A "refusal" is the reason, as text, why a peer may not connect. Both requests are checked for one, by
 * `#checkHandshake`. A non-member is refused unless it is a coordinator-only node.
 */
export class PeerListener {
  readonly #options: PeerListenerOptions;
  readonly #modules: PeerListenerModules;
  readonly #server: Server;
  readonly #pauses: PauseDetector;
  /** The challenge that a socket was given, good for one upgrade on that socket. */
  readonly #challenges = new WeakMap<Socket, string>();
  readonly #connections = new Map<NodeId, Inbound>();
  readonly #sockets = new Set<Socket>();
  /** The handshakes that wait for a cut link, each with the function that tries it again. */
  readonly #heldHandshakes = new Map<Socket, () => void>();
  /** The workers that were connected when their link was cut. */
  readonly #cutWorkers = new Set<NodeId>();
  /** Each member's last refusal that its node info caused, for the method `recentRefusalOf`. */
  readonly #nodeInfoRefusals = new Map<NodeId, PastRefusal>();
  /** The peers that may connect; none once this node has left the cluster. */
  #members: readonly ReachablePeer[] = [];
  /** The highest epoch (version of the partition layout) that an authenticated non-member has reported. */
  #nonMemberEpoch = 0;
  /** Each member's last logged refusal. A refused member keeps retrying, and each reason is logged once. */
  readonly #loggedRefusals = new Map<NodeId, PastRefusal>();
  #nonMemberLoggedAt: Instant = -REFUSED_LOG_MS;

  private constructor(options: PeerListenerOptions, modules: PeerListenerModules) {
    this.#options = options;
    this.#modules = modules;
    this.#pauses = new PauseDetector(modules.clock);
    const limits = {
      maxHeaderSize: HEADER_BYTES_MAX,
      headersTimeout: HEADERS_TIMEOUT_MS,
      requestTimeout: HEADERS_TIMEOUT_MS,
      connectionsCheckingInterval: TIMEOUT_CHECK_MS,
    };
    this.#server =
      modules.certificates?.createServer({
        ...limits,
        allowPlaintext: options.tlsOptional === "all",
        // A bad client certificate still passes the TLS handshake. It is refused later, so the peer learns why.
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
    this.#server.on("request", (request, response) => this.#challenge(request, response));
    modules.cuts?.watch(() => this.#applyCuts());
    this.#server.on("upgrade", (request, stream, head) => {
      // A dialler sends no body. While one is incomplete, Node.js 26 passes a wrapper of the socket, which repeats the
      // socket's errors and would end the process.
      if (stream === request.socket) this.#upgrade(request, head);
      else stream.destroy();
    });
  }

  static async open(
    options: PeerListenerOptions,
    modules: PeerListenerModules,
  ): Promise<PeerListener> {
    const listener = new PeerListener(options, modules);
    await listen(listener.#server, options.address);
    listener.#pauses.start();
    return listener;
  }

  get address(): Address {
    const bound = this.#server.address();
    if (bound === null || typeof bound === "string") return this.#options.address;
    return { host: bound.address, port: bound.port };
  }

  /** Sets the members that may connect, and closes existing connections that would now be refused. */
  setMembers(members: readonly ReachablePeer[]): void {
    this.#members = members;
    for (const [peer, { connection, nodeInfo }] of this.#connections) {
      const isExpected = members.some(({ id }) => id === peer) || isCoordinator(nodeInfo);
      const refusal = isExpected
        ? this.#modules.refusalOfPeer?.(peer, nodeInfo)
        : notMemberReason(peer);
      if (refusal !== undefined) connection.destroy(refusal);
    }
  }

  /**
   * Why a process with this peer's id was recently refused because of its node info. The transport adds it to the
   * reason why the peer is unreachable. It is only a diagnostic: the process may not have authenticated.
   */
  recentRefusalOf(peer: NodeId): string | undefined {
    const last = this.#nodeInfoRefusals.get(peer);
    const isRecent =
      last !== undefined && this.#modules.clock.now() < last.at + REFUSAL_REPORTED_MS;
    return isRecent ? last.refusal : undefined;
  }

  /**
   * Called when the outbound link has reached the peer. Closes an inbound connection from a different process with the
   * same id.
   */
  closeDuplicateOf(peer: NodeId): void {
    const inbound = this.#connections.get(peer);
    if (inbound === undefined || inbound.run === this.#modules.runAt(peer)) return;
    this.#logRefused(peer, duplicateIdReason(peer));
    inbound.connection.destroy(duplicateIdReason(peer));
  }

  async close(): Promise<void> {
    this.#pauses.stop();
    const closed = closeServer(this.#server);
    for (const { connection } of this.#connections.values())
      connection.destroy("this node is stopping");
    // Also close unauthenticated sockets, which could otherwise stay open indefinitely.
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  /** Resolves when the workers of restored links are back. They do not hear of a heal, so they dial only after their backoff. */
  async #applyCuts(): Promise<void> {
    const { cuts } = this.#modules;
    if (cuts === undefined) return;
    for (const [peer, { connection }] of this.#connections) connection.setCuts(cuts.of(peer));
    for (const retry of this.#heldHandshakes.values()) retry();
    const restored = [...this.#cutWorkers].filter((worker) => !this.#isCut(worker));
    for (const worker of restored) this.#cutWorkers.delete(worker);
    for (const peer of this.#connections.keys())
      if (isWorkerId(peer) && this.#isCut(peer)) this.#cutWorkers.add(peer);
    await untilNoneMissing(() => restored.some((worker) => !this.#connections.has(worker)));
  }

  #isCut(peer: string): boolean {
    const cuts = this.#modules.cuts?.of(peer);
    return cuts !== undefined && (cuts.inbound || cuts.outbound);
  }

  /** The first request of the handshake. A sender with a later epoch gets a challenge although it is not a member. */
  #challenge(request: IncomingMessage, response: ServerResponse): void {
    const { headers, socket } = request;
    if (this.#isCut(String(headers["kv-peer-from"]))) {
      if (!this.#heldHandshakes.has(socket))
        socket.once("close", () => this.#heldHandshakes.delete(socket));
      this.#heldHandshakes.set(socket, () => this.#challenge(request, response));
      return;
    }
    this.#heldHandshakes.delete(socket);
    const refusal = this.#hasLaterEpoch(request) ? undefined : this.#checkHandshake(request);
    if (refusal !== undefined) {
      response.writeHead(403, { [REFUSAL_HEADER]: encodeURIComponent(refusal) }).end();
      return;
    }
    const challenge = randomBytes(NONCE_BYTES).toString("hex");
    this.#challenges.set(request.socket, challenge);
    response.writeHead(200, { [CHALLENGE_HEADER]: challenge }).end();
  }

  /** The second request of the handshake: checks the dialler's proof, and responds with this node's. */
  #upgrade(request: IncomingMessage, head: Buffer): void {
    const { identity, run } = this.#options;
    const { socket, headers } = request;
    const challenge = this.#challenges.get(socket) ?? "";
    this.#challenges.delete(socket);
    const { accepted } = identity.secret;
    // `head` has the bytes that followed the request. A dialler sends none before it has the response.
    const isUpgrade = challenge !== "" && head.length === 0 && headers.upgrade === UPGRADE_PROTOCOL;
    // During a secret rotation the dialler proves two secrets. The one that it prefers wins if this node accepts both.
    const secretIndex = [headers[PREFERRED_PROOF_HEADER], headers[PROOF_HEADER]]
      .map((proof) => provenSecretIndex(proof, "dialler", { accepted, challenge, headers }))
      .find((secret) => secret !== undefined);
    const isProven = isUpgrade && secretIndex !== undefined;
    if (isProven && this.#hasLaterEpoch(request)) {
      this.#nonMemberEpoch = epochNumberIn(headers);
      this.#modules.onLaterEpoch?.();
    }
    const refusal =
      this.#checkHandshake(request) ??
      (isProven ? undefined : "the proof is wrong: the secrets differ");
    if (refusal !== undefined) {
      this.#logRefused(headers["kv-peer-from"], refusal);
      socket.write(
        `HTTP/1.1 403 Forbidden\r\n${REFUSAL_HEADER}: ${encodeURIComponent(refusal)}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`,
      );
      socket.destroySoon();
      return;
    }
    const from = parseNodeId(String(headers["kv-peer-from"]));
    // The proof has been checked, so `secretIndex` is defined.
    const secret = accepted[secretIndex ?? 0];
    const response = {
      Connection: "Upgrade",
      Upgrade: UPGRADE_PROTOCOL,
      [RUN_HEADER]: run,
      [PROOF_HEADER]: proofOf("listener", { secret, challenge, headers, run }),
      ...nodeInfoHeaders(this.#modules.nodeInfo?.(from)),
      ...addressHeaders(this.#modules.addresses()),
    };
    const lines = Object.entries(response).map(([name, value]) => `${name}: ${value}\r\n`);
    socket.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join("")}\r\n`);
    this.#serve(from, { run: String(headers[RUN_HEADER]), nodeInfo: nodeInfoIn(headers) }, socket);
    this.#modules.onPeer(from, addressIn(headers[ADDRESS_HEADER]), socket.remoteAddress);
  }

  /** Returns the refusal of a handshake request, and records or logs some. It does not check the proof. */
  #checkHandshake(request: IncomingMessage): string | undefined {
    if (request.url !== PEER_PATH) return "this is a peer port";
    const helloRefusal = helloRefusalOf(request.headers, this.#options.identity);
    if (helloRefusal !== undefined) return helloRefusal;
    const from = request.headers["kv-peer-from"];
    const member = this.#members.find(({ id }) => id === from);
    return member === undefined
      ? this.#checkNonMember(request)
      : this.#checkMember(member, request);
  }

  #checkMember(member: ReachablePeer, request: IncomingMessage): string | undefined {
    const rejection = memberCertificateRejection(member, request);
    if (rejection !== undefined) return rejection;
    const { id } = member;
    const run = this.#modules.runAt(id);
    // This node's own link has reached another process under that id. The one at the member's address wins.
    const isDuplicate = run !== undefined && run !== request.headers[RUN_HEADER];
    const nodeInfo = nodeInfoIn(request.headers);
    const infoRefusal = this.#modules.refusalOfPeer?.(id, nodeInfo);
    if (infoRefusal !== undefined) {
      this.#nodeInfoRefusals.set(id, { refusal: infoRefusal, at: this.#modules.clock.now() });
    }
    const refusal = infoRefusal ?? (isDuplicate ? duplicateIdReason(id) : undefined);
    // A refused first request is normally not logged: this node's outbound link to that process logs the same reason.
    // But no link goes to a duplicate.
    if (refusal !== undefined && isDuplicate) this.#logRefused(id, refusal);
    return refusal;
  }

  /**
   * Why a non-member is refused; it may not know yet that it was removed. A coordinator-only node is accepted from any
   * address, because members never dial it.
   */
  #checkNonMember({ headers, socket }: IncomingMessage): string | undefined {
    if (this.#members.length === 0) return LEFT_CLUSTER_REASON;
    const from = String(headers["kv-peer-from"]);
    const nodeInfo = nodeInfoIn(headers);
    if (!isNodeId(from)) return notMemberReason(from);
    if (isCoordinator(nodeInfo)) {
      const rejection = socket instanceof TLSSocket ? certificateRejection(socket) : undefined;
      return rejection ?? this.#modules.refusalOfPeer?.(from, nodeInfo);
    }
    const refusal = this.#modules.refusalOfPeer?.(from, nodeInfo);
    // A non-member is told only "was removed" or "belongs to another cluster". Any other reason becomes "not a member".
    return refusal !== undefined && isSentToUnknownPeer(from, refusal)
      ? refusal
      : notMemberReason(from);
  }

  /**
   * Whether the request shows that this node may have missed a membership change. Say it lost its disk, and restarted
   * with a `--peers` list from before n4 joined. n4 then dials it as a non-member with a higher epoch. n4 may go on to
   * prove the secret, and only then is checked like any non-member. So `onLaterEpoch` can trust the epoch, and stop
   * this node from serving with an outdated member list. `#nonMemberEpoch` makes that happen once per epoch.
   *
   * The same epoch counts if this node's list names only itself, and the sender remembers it as a member.
   */
  #hasLaterEpoch({ headers, url }: IncomingMessage): boolean {
    const number = epochNumberIn(headers);
    const { identity } = this.#options;
    const refusal = helloRefusalOf(headers, identity);
    if (url !== PEER_PATH || number <= this.#nonMemberEpoch) return false;
    if (refusal !== undefined) {
      const isAlone = this.#members.every(({ id }) => id === identity.id);
      return (
        isAlone && refusalKindOf(refusal) === "peer-list" && remembersAsMember(nodeInfoIn(headers))
      );
    }
    if (this.#members.some(({ id }) => id === headers["kv-peer-from"])) return false;
    // The sender must count this node as an established member. One that is only adding it proves nothing: an operator
    // may have run `kv member add` with this node's address in another cluster.
    if (!claimsAsMember(nodeInfoIn(headers))) return false;
    return number > identity.epoch.number;
  }

  #logRefused(from: unknown, refusal: string): void {
    const { clock, telemetry } = this.#modules;
    const member = this.#members.find(({ id }) => id === from);
    if (member === undefined) {
      const now = clock.now();
      if (now < this.#nonMemberLoggedAt + REFUSED_LOG_MS) return;
      this.#nonMemberLoggedAt = now;
    } else {
      const last = this.#loggedRefusals.get(member.id);
      if (last?.refusal === refusal) return;
      const now = clock.now();
      if (last !== undefined && now < last.at + REFUSED_LOG_MS) return;
      this.#loggedRefusals.set(member.id, { refusal, at: now });
    }
    const [name, reason] = [String(from), refusal].map((text) => text.slice(0, LOGGED_LENGTH_MAX));
    telemetry.log.warn({ from: name, refusal: reason }, "peer refused");
  }

  /** Each peer has one inbound connection. A new one replaces the old, which may be half-open. */
  #serve(
    peer: NodeId,
    { run, nodeInfo }: { run: string; nodeInfo: NodeInfo | undefined },
    socket: Socket,
  ): void {
    const { clock, cuts, handler, telemetry } = this.#modules;
    this.#loggedRefusals.delete(peer);
    this.#connections.get(peer)?.connection.destroy("the peer connected again");
    const { payloadBytesMax, peerQueueBytesMax } = this.#options;
    const limits = { payloadBytesMax, pauseAboveBytes: peerQueueBytesMax };
    let keepaliveAt = clock.now();
    let readAt = keepaliveAt;
    const connection = new FrameConnection(socket, limits, {
      onBytes: () => {
        const now = clock.now();
        // These requests may have waited through a pause. If the peer has closed the connection behind them, it has
        // reported their outcome as unknown, and a forwarded write could now undo what its client has done since.
        if (this.#pauses.pauseEndedAt(now) > readAt)
          void connection.holdDelivery(awaitSocketReads(clock, CLOSE_WAIT_MS));
        readAt = now;
        // The peer's later requests are stuck behind this large frame, so without a keepalive it would time out.
        if (!connection.isAmidFrame || now < keepaliveAt + KEEPALIVE_MS) return;
        keepaliveAt = now;
        // An empty frame with a correlation id that no request has. The peer counts its bytes as a sign of life.
        connection.append(NOT_IN_FLIGHT, () => undefined);
      },
      onFrame: (correlation, payload) =>
        handler(payload, (encode) => connection.append(correlation, encode), nodeInfo),
      onClose: (reason) => {
        if (this.#connections.get(peer)?.connection === connection) this.#connections.delete(peer);
        this.#exemptWorkersFromLimit();
        telemetry.log.debug({ peer, reason }, "inbound peer connection ended");
      },
    });
    this.#connections.set(peer, { connection, run, nodeInfo });
    // The link may have been cut during the handshake.
    if (cuts !== undefined) connection.setCuts(cuts.of(peer));
    if (!isCoordinator(nodeInfo)) return;
    this.#exemptWorkersFromLimit();
    socket.setTimeout(COORDINATOR_SILENCE_MS, () =>
      connection.destroy(`no traffic for ${COORDINATOR_SILENCE_MS} ms`),
    );
  }

  /**
   * Raises the connection limit by one for each worker process (`--workers`). They connect like coordinator-only nodes.
   */
  #exemptWorkersFromLimit(): void {
    const workers = [...this.#connections.keys()].filter(isWorkerId);
    this.#server.maxConnections = CONNECTIONS_MAX + workers.length;
  }
}

/** Sent to the members, which log it, if this node is added again without having been restarted. */
const LEFT_CLUSTER_REASON =
  "this node has left the cluster; to add it again, restart it with an empty data directory";

/** A member's certificate must be valid for at least one of its addresses. */
function memberCertificateRejection(
  { addresses }: ReachablePeer,
  { headers, socket }: IncomingMessage,
): string | undefined {
  // A plaintext socket only gets here if plaintext is allowed.
  if (!(socket instanceof TLSSocket)) return undefined;
  // A member that has moved has a certificate for its new address, which only that member knows so far.
  const advertised = addressIn(headers[ADDRESS_HEADER]);
  const candidates = advertised === undefined ? addresses : [...addresses, advertised];
  const rejections = candidates.map((address) => certificateRejection(socket, address));
  return rejections.includes(undefined) ? undefined : rejections[0];
}

/** The epoch number that a handshake request reports; 0 if it has no valid one. */
function epochNumberIn(headers: IncomingMessage["headers"]): number {
  return parseEpoch(headers["kv-peer-epoch"])?.number ?? 0;
}

function isCoordinator(nodeInfo: NodeInfo | undefined): boolean {
  return nodeInfo?.role === "coordinator";
}

function notMemberReason(peer: string): string {
  return `'${peer}' is not a member`;
}

function duplicateIdReason(peer: NodeId): string {
  return `another process runs as '${peer}' at its address: each node id belongs to one process`;
}
