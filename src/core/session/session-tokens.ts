import { ByteReader, ByteWriter, DecodeError } from "../encoding/codec.ts";
import type { HlcTimestamp } from "../hlc.ts";
import { Seal, unverified, type SealOptions } from "../access/seal.ts";
import type { ClusterConfig } from "../layout/cluster-config.ts";
import { majority } from "../buckets/bucket.ts";
import { isWritable, type Mirror } from "../mirror/mirror.ts";
import { FRESH_SESSION, SEEN_MAX, Session, type Fingerprint, type Seen } from "./session.ts";

/** Sent in place of a token to begin a session. */
export const NEW_SESSION = "new";

const FINGERPRINT_BYTES = 8;
/** The clock and the stale replicas with which a token begins. */
const HEADER_BYTES = 8 + 2;
const SEEN_BYTES = FINGERPRINT_BYTES + 8 + 4 + 2;

/**
 * Converts sessions to and from client tokens: opaque, and signed because they raise the next write's timestamp.
 *
 *     clock, 8 | stale replicas, 2 | of each key seen: fingerprint, 8 | timestamp, 8 | writer, 4 | stale replicas, 2
 *
 * Numbers are sizes in bytes. A token has at most 1,024 characters.
 *
 * A session gives a client read-your-writes and monotonic reads. For each recent key (a fingerprint is its hash), it
 * has the newest version seen: its timestamp, a hash of its write id (`writer`), and how many replicas may lack it.
 * The first two fields summarise all older keys.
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
   * @param mirror that of the request's bucket
   * @throws KvError `session-invalid`
   */
  parse(token: string, mirror?: Mirror): Session {
    if (token === NEW_SESSION) return FRESH_SESSION;
    try {
      return this.#handedOver(token, mirror) ?? decode(this.#seal.open(token, (bytes) => [bytes]));
    } catch (error) {
      if (error instanceof DecodeError) throw this.#seal.refusal("it contains no session");
      throw error;
    }
  }

  /**
   * The session of a token from a mirror's peer (the other cluster that replicates a bucket), so that a session
   * survives a failover. This cluster cannot verify that signature, so `Session.handedOver` drops the token's
   * timestamps.
   *
   * @returns undefined if the token must be verified as one of this cluster
   * @throws DecodeError
   */
  #handedOver(token: string, mirror: Mirror | undefined): Session | undefined {
    const config = this.#clusterConfig?.();
    // The issuing cluster and the body, as the token states them. Only a cluster with mirrors needs to look.
    const claimed = config?.mirrors && unverified(token);
    // `finalisation.identity` is this cluster's own identity.
    if (!claimed || claimed.identity === config.finalisation?.identity) return undefined;
    const staleReplicas = staleReplicasAfterHandover(config, claimed.identity, mirror);
    return staleReplicas === undefined ? undefined : decode(claimed.body).handedOver(staleReplicas);
  }
}

/**
 * Whether a session that another cluster issued may continue in a bucket. That cluster must be a mirror's peer, and
 * must not be accepting writes to the bucket, which a read here could miss.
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
