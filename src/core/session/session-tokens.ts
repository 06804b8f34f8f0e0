import { ByteReader, ByteWriter, DecodeError } from "../encoding/codec.ts";
import type { HlcTimestamp } from "../hlc.ts";
import { Seal, unverifiedClaims, type SealOptions } from "../access/seal.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import { majority } from "../buckets/bucket.ts";
import { isWritable, type Mirror } from "../mirror/mirror.ts";
import { FRESH_SESSION, SEEN_MAX, Session, type Fingerprint, type Seen } from "./session.ts";

/** Sent in place of a token to begin a session. */
export const NEW_SESSION = "new";

const FINGERPRINT_BYTES = 8;
/** The first two fields of a token; `SessionTokens` shows the layout. */
const HEADER_BYTES = 8 + 2;
const SEEN_BYTES = FINGERPRINT_BYTES + 8 + 4 + 2;

/**
 * Converts a `Session`, which gives a client read-your-writes and monotonic reads, to and from the opaque token that
 * the client sends with each request. Tokens are signed, because they raise the timestamp of the client's next write.
 *
 * A token has at most 1,024 characters. Its body is, with sizes in bytes:
 *
 *     clock            8  the session's next write gets a higher timestamp
 *     stale replicas   2  how many replicas may lack what the session has seen of any key that is not listed below
 *     for each of up to 32 recent keys:
 *       fingerprint    8  the key's hash
 *       timestamp      8  of the newest version that the session has seen
 *       writer         4  the hash of that version's write id
 *       stale replicas 2  how many replicas may lack that version
 */
export class SessionTokens {
  readonly #seal: Seal;
  readonly #clusterConfig: (() => ClusterConfig) | undefined;

  constructor(
    secrets: SealOptions["secrets"],
    signer?: SealOptions["signer"],
    identity?: SealOptions["identity"],
    clusterConfig?: () => ClusterConfig,
  ) {
    this.#clusterConfig = clusterConfig;
    this.#seal = new Seal({
      purpose: "quorate session 1",
      code: "session-invalid",
      madeFor: "by another cluster",
      advice:
        "start a new session (only the source of a one-way mirror continues those of its peer)",
      secrets,
      signer,
      identity,
    });
  }

  tokenOf({ state }: Session): string {
    const writer = new ByteWriter(HEADER_BYTES + state.seen.length * SEEN_BYTES);
    writer.u64(state.clock);
    writer.u16(state.staleReplicas);
    for (const seen of state.seen) {
      writer.hex(seen.key);
      writer.u64(seen.timestamp);
      writer.u32(seen.writer);
      writer.u16(seen.staleReplicas);
    }
    const body = writer.written();
    // The second argument is the data to sign: here, the whole body. `parse` verifies the same.
    return this.#seal.seal(body, [body]);
  }

  /**
   * @param mirror set if the request's bucket is mirrored
   * @throws KvError `session-invalid`
   */
  parse(token: string, mirror?: Mirror): Session {
    if (token === NEW_SESSION) return FRESH_SESSION;
    try {
      const fromPeer = this.#handedOver(token, mirror);
      if (fromPeer !== undefined) return fromPeer;
      return decode(this.#seal.open(token, (bytes) => [bytes]));
    } catch (error) {
      if (error instanceof DecodeError) throw this.#seal.refusal("it contains no session");
      throw error;
    }
  }

  /**
   * The session of a token from a mirror's peer, so that a session survives a failover. This cluster cannot verify that
   * signature, so `Session.handedOver` drops the token's timestamps. A forged token can then only make its own reads
   * query more replicas.
   *
   * @returns undefined if the token must be verified as one of this cluster
   * @throws DecodeError
   */
  #handedOver(token: string, mirror: Mirror | undefined): Session | undefined {
    const config = this.#clusterConfig?.();
    if (!config?.mirrors) return undefined;
    const claimed = unverifiedClaims(token);
    const ownIdentity = config.finalisation?.identity;
    if (claimed === undefined || claimed.identity === ownIdentity) return undefined;
    const staleReplicas = staleReplicasAfterHandover(config, claimed.identity, mirror);
    return staleReplicas === undefined ? undefined : decode(claimed.body).handedOver(staleReplicas);
  }
}

/**
 * Decides whether a session from the cluster `identity` may continue here, after a failover from that cluster. It must
 * be the peer of one of this cluster's mirrors. And the request's bucket must be neither two-way nor read-only here:
 * the peer could then still accept writes to it, which a read here might miss.
 *
 * @returns how many replicas may lack a mirrored write; undefined if the session must be rejected
 */
function staleReplicasAfterHandover(
  { mirrors, buckets }: Pick<ClusterConfig, "mirrors" | "buckets">,
  identity: string,
  mirror: Mirror | undefined,
): number | undefined {
  if (mirror?.role === "two-way" || !isWritable(mirror)) return undefined;
  const replicaCounts = [...(mirrors ?? [])]
    .filter(([, { peerIdentity }]) => peerIdentity === identity)
    .map(([name]) => buckets.get(name)?.n ?? 1);
  // A mirrored write is on a majority. A session spans buckets, so take the worst of those shared with that cluster.
  return replicaCounts.length === 0
    ? undefined
    : Math.max(...replicaCounts.map((n) => n - majority(n)));
}

/** @throws DecodeError */
function decode(body: Uint8Array): Session {
  const reader = new ByteReader(body);
  const clock = reader.u64() as HlcTimestamp;
  const staleReplicas = reader.u16();
  const seen: Seen[] = [];
  while (!reader.ended) {
    const key = reader.hex(FINGERPRINT_BYTES) as Fingerprint;
    const timestamp = reader.u64() as HlcTimestamp;
    const writer = reader.u32();
    seen.push({ key, timestamp, writer, staleReplicas: reader.u16() });
  }
  if (seen.length > SEEN_MAX) throw new DecodeError("more keys than a session remembers");
  return new Session({ clock, staleReplicas, seen });
}
