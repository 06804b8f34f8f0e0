import type { ClusterSecret, Secret } from "../../../core/access/cluster-secret.ts";
import { hex, utf8 } from "../../../core/encoding/bytes.ts";
import { equalMacs, Mac } from "../../../core/encoding/hash.ts";
import type { ClusterId, NodeId } from "../../../core/ids.ts";
import { areCompatible, type Epoch } from "../../../core/layout/layout.ts";
import { PROTOCOL_VERSION } from "../../../core/messages/request.ts";

/**
 * How two peers come to trust a connection, in two requests on one socket:
 *
 *     GET /peer                →  200 with a challenge, or 403 with the reason for a refusal
 *     GET /peer, Upgrade       →  101 with the listener's proof; frames follow
 *
 * The dialler opens the connection, and the listener accepts it. Both requests carry the dialler's `Hello` as headers,
 * and the second adds its proof.
 *
 * A proof is HMAC-SHA-256 under the shared secret over both sides' nonces and the hello, so a recorded handshake cannot
 * be replayed and neither side can be impersonated. It does not encrypt: a network that others can write to needs TLS
 * below it.
 */
export const PEER_PATH = "/peer";
export const UPGRADE_PROTOCOL = "quorate-peer";
export const CHALLENGE_HEADER = "kv-peer-challenge";
export const PROOF_HEADER = "kv-peer-proof";
/** During a secret rotation the dialler proves both secrets, and this header has the proof for the preferred one. */
export const PREFERRED_PROOF_HEADER = "kv-peer-preferred-proof";
/** A random name for one process. It reveals that two processes run under one node id. */
export const RUN_HEADER = "kv-peer-run";
export const REFUSAL_HEADER = "kv-peer-refusal";
/**
 * The dialler's advertised address. The proof does not cover it, which is safe because
 * any process at that address must authenticate too.
 */
export const ADDRESS_HEADER = "kv-peer-address";
export const NONCE_BYTES = 16;

/** What the dialling side says about itself and about the node that it expects. */
export interface Hello {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly clusterId: ClusterId;
  /** The version of the partition layout that the dialler uses: a number, and a hash of that layout. */
  readonly epoch: Epoch;
  readonly nonce: string;
  readonly run: string;
}

export interface PeerIdentity {
  readonly id: NodeId;
  readonly clusterId: ClusterId;
  readonly epoch: Epoch;
  readonly secret: ClusterSecret;
}

const epochText = ({ number, hash }: Epoch): string => `${number}-${hash.toString(16)}`;

export function parseEpoch(text: unknown): Epoch | undefined {
  const [, number, hash] = /^(\d{1,10})-([0-9a-f]{1,8})$/.exec(String(text)) ?? [];
  if (number === undefined || hash === undefined) return undefined;
  return { number: Number(number), hash: Number.parseInt(hash, 16) };
}

export function helloHeaders(hello: Hello): Record<string, string> {
  return {
    "kv-peer-version": String(PROTOCOL_VERSION),
    "kv-peer-from": hello.from,
    "kv-peer-to": hello.to,
    "kv-peer-cluster": hello.clusterId,
    "kv-peer-epoch": epochText(hello.epoch),
    "kv-peer-nonce": hello.nonce,
    [RUN_HEADER]: hello.run,
  };
}

type Headers = Readonly<Record<string, string | string[] | undefined>>;

/**
 * @returns why this hello is rejected, or undefined. Peers parse the text with `refusalKindOf`, so do not reword it.
 */
export function helloRefusalOf(headers: Headers, self: PeerIdentity): string | undefined {
  if (headers["kv-peer-version"] !== String(PROTOCOL_VERSION)) {
    return `protocol version ${String(headers["kv-peer-version"])} is not ${PROTOCOL_VERSION}`;
  }
  if (headers["kv-peer-cluster"] !== self.clusterId) {
    return `this is cluster '${self.clusterId}', not '${String(headers["kv-peer-cluster"])}'`;
  }
  if (headers["kv-peer-to"] !== self.id) {
    return `this is node '${self.id}', not '${String(headers["kv-peer-to"])}'`;
  }
  const epoch = parseEpoch(headers["kv-peer-epoch"]);
  // Different numbers pass. The same number with another hash means that the nodes began with different `--peers`.
  if (epoch === undefined || !areCompatible(epoch, self.epoch)) {
    return `epoch ${String(headers["kv-peer-epoch"])} is not ${epochText(self.epoch)}: the peer lists differ`;
  }
  return undefined;
}

interface ProofOptions {
  readonly challenge: string;
  readonly headers: Headers;
  /** The listener's `RUN_HEADER`, only in its own proof. The dialler's is among `headers`. */
  readonly run?: string;
}

/**
 * Proves that `side` knows the secret. The proof is bound to this handshake through the challenge, the dialler's
 * headers, and the `run` that a listener sends with its proof.
 */
export function proofOf(
  side: "dialler" | "listener",
  opts: ProofOptions & { readonly secret: Secret },
): string {
  // The headers of `helloHeaders`. This list and its order are part of the protocol: both sides must hash the same.
  const hello = [
    "kv-peer-version",
    "kv-peer-from",
    "kv-peer-to",
    "kv-peer-cluster",
    "kv-peer-epoch",
    "kv-peer-nonce",
    RUN_HEADER,
  ].map((name) => String(opts.headers[name]));
  // A cluster without a secret runs the same handshake with an empty key.
  return hex(
    new Mac(opts.secret ?? "").of([
      utf8([side, opts.run ?? "", opts.challenge, ...hello].join("\n")),
    ]),
  );
}

/** @returns which of the accepted secrets `side` has proved to know, as an index; undefined: none. */
export function provenSecretIndex(
  proof: unknown,
  side: "dialler" | "listener",
  { accepted, ...opts }: ProofOptions & Pick<ClusterSecret, "accepted">,
): number | undefined {
  if (typeof proof !== "string") return undefined;
  const index = accepted.findIndex((secret) =>
    equalMacs(utf8(proofOf(side, { ...opts, secret })), utf8(proof)),
  );
  return index < 0 ? undefined : index;
}
