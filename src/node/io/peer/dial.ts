import { randomBytes } from "node:crypto";
import { isIP, type LookupFunction, type Socket } from "node:net";
import { Client } from "undici";
import type { ClusterSecret } from "../../../core/access/cluster-secret.ts";
import { addressText, type Address } from "../../../core/address.ts";
import type { Config } from "../../../core/config/config.ts";
import type { NodeInfo } from "../../../core/releases/node-info.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { TransportEvents } from "../../../ports/transport.ts";
import type { Certificates } from "../certificates.ts";
import { hasErrno } from "../files/has-errno.ts";
import {
  ADDRESS_HEADER,
  CHALLENGE_HEADER,
  helloHeaders,
  NONCE_BYTES,
  PEER_PATH,
  PREFERRED_PROOF_HEADER,
  PROOF_HEADER,
  proofOf,
  REFUSAL_HEADER,
  RUN_HEADER,
  provenSecretIndex,
  UPGRADE_PROTOCOL,
  type PeerIdentity,
} from "./handshake.ts";
import { nodeInfoHeaders, nodeInfoIn } from "./node-info-headers.ts";
import { addressesIn } from "./member-addresses.ts";

/** The errors that different OpenSSL versions give for a plain HTTP response. */
const NOT_TLS = ["ERR_SSL_WRONG_VERSION_NUMBER", "ERR_SSL_PACKET_LENGTH_TOO_LONG"];

/**
 * How long a silent address of a peer delays its next one. Node.js 26 waits 500 ms by default, so that two such
 * addresses would use up the default connect timeout.
 */
const ADDRESS_ATTEMPT_MS = 250;

export interface DialOptions {
  /** This node's id, its cluster's id and secrets, and the version of its partition layout (`epoch`). */
  readonly identity: PeerIdentity;
  /** A random id of this process. */
  readonly run: string;
  readonly ownAddress: Address | undefined;
  /** `all` permits a plaintext connection to a peer without TLS, while the cluster enables or disables TLS. */
  readonly tlsOptional: Config["tlsOptional"];
}

interface ResolvedAddress extends Address {
  /** Tried in turn. The peer's certificate must still be valid for `host`. */
  readonly ips: readonly string[];
}

interface Abortable {
  readonly signal: AbortSignal;
}

export interface DialModules {
  /** Undefined: peers talk without TLS. */
  readonly certificates?: Certificates | undefined;
  /** The node info: what this node says about itself in a handshake, such as its role and release. */
  readonly nodeInfo?: TransportEvents["nodeInfo"];
  /** Why this node rejects a peer with this node info; it returns undefined to accept the peer. */
  readonly refusalOfPeer?: TransportEvents["refusalOfPeer"];
}

/** An authenticated peer and the open connection to it. */
export interface DialledPeer {
  readonly socket: Socket;
  /** The random id of the peer's process. */
  readonly run: string;
  /** The first of this node's accepted secrets that the peer knows, as an index. 0 is the preferred secret. */
  readonly secret: number;
  /** The peer's node info: its release and identity. */
  readonly nodeInfo: NodeInfo | undefined;
  /** The addresses of other members that the peer gossiped. */
  readonly others: ReadonlyMap<NodeId, Address>;
}

/**
 * Connects to a peer and goes through the handshake, as handshake.ts describes it. `PeerLink` calls this for each
 * attempt to connect, and `PeerListener` is the other side.
 * @throws Error with a reason for this node's log
 */
export async function dial(
  peer: NodeId,
  at: ResolvedAddress,
  options: DialOptions & DialModules & Abortable,
): Promise<DialledPeer> {
  const { certificates, signal, tlsOptional } = options;
  // undici aborts a request only once it is connected, so the socket needs the signal too, in place of undici's timeout.
  const tcp = {
    signal,
    timeout: 0,
    lookup: fixedLookup(at.ips),
    autoSelectFamily: true,
    autoSelectFamilyAttemptTimeout: ADDRESS_ATTEMPT_MS,
  };
  // One connection, because the listener's challenge is valid only on the socket that received it.
  const plain = (): Client =>
    new Client(`http://${addressText(at)}`, { pipelining: 1, connect: tcp });
  if (certificates === undefined) return handshakeOrClose(plain(), peer, options);
  // The handshake ends in an upgrade, which only HTTP/1.1 has.
  const connect = { ...certificates.credentials, ...tcp, allowH2: false };
  const secure = new Client(`https://${addressText(at)}`, { pipelining: 1, connect });
  return handshakeOrClose(secure, peer, options).catch((error: unknown) => {
    // Never fall back to plaintext for a bad certificate, or it would go unnoticed until TLS becomes mandatory.
    const speaksNoTls = NOT_TLS.some((code) => hasErrno(error, code));
    if (tlsOptional !== "all" || !speaksNoTls) throw error;
    return handshakeOrClose(plain(), peer, options);
  });
}

function fixedLookup(ips: readonly string[]): LookupFunction {
  const all = ips.map((address) => ({ address, family: isIP(address) }));
  // Not at once: a connect that fails immediately would destroy a TLS socket that is still being set up.
  return (_host, _options, callback) => queueMicrotask(() => callback(null, all));
}

async function handshakeOrClose(
  client: Client,
  peer: NodeId,
  options: DialOptions & DialModules & Abortable,
): Promise<DialledPeer> {
  try {
    return await handshake(client, peer, options);
  } catch (error) {
    await client.destroy();
    throw error;
  }
}

/**
 * Two HTTP requests, by which both sides prove that they know the cluster secret without sending it. The first says who
 * this node is, and gets a challenge. The second carries this node's proof, and upgrades the connection to the peer
 * protocol. Its response carries the peer's proof.
 */
async function handshake(
  client: Client,
  peer: NodeId,
  options: DialOptions & DialModules & Abortable,
): Promise<DialledPeer> {
  const { identity, nodeInfo, ownAddress, refusalOfPeer, run, signal } = options;
  const nonce = randomBytes(NONCE_BYTES).toString("hex");
  const { id: from, clusterId, epoch } = identity;
  const { accepted } = identity.secret;
  const headers = {
    ...helloHeaders({ from, to: peer, clusterId, epoch, nonce, run }),
    ...nodeInfoHeaders(nodeInfo?.(peer)),
  };
  if (ownAddress !== undefined) headers[ADDRESS_HEADER] = addressText(ownAddress);
  const offer = await client.request({ method: "GET", path: PEER_PATH, headers, signal });
  await offer.body.dump();
  const refusal = offer.headers[REFUSAL_HEADER];
  if (typeof refusal === "string") throw new Error(`refused: ${decodeURIComponent(refusal)}`);
  const challenge = offer.headers[CHALLENGE_HEADER];
  if (typeof challenge !== "string") throw new Error("the address is not a Quorate peer port");
  const upgrade = await client
    .upgrade({
      method: "GET",
      path: PEER_PATH,
      protocol: UPGRADE_PROTOCOL,
      headers: { ...headers, ...proofHeaders(accepted, { challenge, headers }) },
      signal,
    })
    .catch((error: unknown) => {
      if (signal.aborted) throw error;
      throw new Error("refused: the peer does not accept this node's secret", { cause: error });
    });
  const peerRun = String(upgrade.headers[RUN_HEADER]);
  // The peer's proof covers the nonce in this node's headers, so it cannot be replayed.
  const transcript = { accepted, challenge, headers, run: peerRun };
  const secret = provenSecretIndex(upgrade.headers[PROOF_HEADER], "listener", transcript);
  const peerInfo = nodeInfoIn(upgrade.headers);
  const reject = (reason: string): Error => {
    upgrade.socket.destroy();
    return new Error(reason);
  };
  if (secret === undefined) throw reject("the peer does not know the secret");
  const rejection = refusalOfPeer?.(peer, peerInfo);
  if (rejection !== undefined) throw reject(rejection);
  const others = addressesIn(upgrade.headers);
  return {
    socket: upgrade.socket as Socket,
    run: peerRun,
    secret,
    nodeInfo: peerInfo,
    others,
  };
}

/** Sends a proof for each accepted secret, because during a rotation the peer may have either. */
function proofHeaders(
  accepted: ClusterSecret["accepted"],
  about: { challenge: string; headers: Readonly<Record<string, string>> },
): Readonly<Record<string, string>> {
  const [preferred = "", previous] = accepted.map((secret) =>
    proofOf("dialler", { ...about, secret }),
  );
  // A release without secret rotation reads only `PROOF_HEADER`. So during a rotation, that header carries the proof
  // for the previous secret.
  if (previous === undefined) return { [PROOF_HEADER]: preferred };
  return { [PROOF_HEADER]: previous, [PREFERRED_PROOF_HEADER]: preferred };
}
