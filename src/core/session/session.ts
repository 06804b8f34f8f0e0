import { latin1Text, utf8 } from "../encoding/bytes.ts";
import { hash32, hash64 } from "../encoding/hash.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../hlc.ts";
import type { WriteId } from "../ids.ts";
import type { RecordKey } from "../record-key.ts";
import type { KvRecord } from "../version/record.ts";
import type { VersionIdentity } from "../version/version.ts";

/** Limit on the keys that a session tracks individually, because its token must fit into a header. */
export const SEEN_MAX = 32;

/** 64 bits of a key's hash, 16 hex digits. */
export type Fingerprint = string & { readonly __brand: "Fingerprint" };

export function fingerprintOf(key: RecordKey): Fingerprint {
  return hash64(latin1Text(key)) as Fingerprint;
}

/** What a session has seen of one key, by reading or writing it. */
export interface Seen {
  readonly key: Fingerprint;
  /** At most this many replicas may be missing what was seen, so any `staleReplicas` + 1 of them include it. */
  readonly staleReplicas: number;
  /** The timestamp of the newest version; NO_TIMESTAMP if no single version represents all that was seen. */
  readonly timestamp: HlcTimestamp;
  /** 32-bit hash of that version's write id, because two versions may have the same timestamp. */
  readonly writer: number;
}

interface SessionState {
  /**
   * The session's clock; its next write gets a higher timestamp. So it covers what `seen` does not record: the versions
   * of all evicted keys, all attempts with an unknown outcome, and all clock readings at which a value was returned as
   * expired.
   */
  readonly clock: HlcTimestamp;
  /** The highest `staleReplicas` of all evicted keys. */
  readonly staleReplicas: number;
  /** Most recently seen last. */
  readonly seen: readonly Seen[];
}

/**
 * What a client has seen so far, through any node. No read in the session may return less, and no write may be ordered
 * before it (the four session guarantees of Terry et al., PDIS 1994). This state exists only in the client's token.
 *
 * For each of its last 32 keys, a session records the newest version that it has seen, and how many replicas may not
 * have it. After a write that 1 of 3 replicas acknowledged, 2 may be stale, so a read of that key asks up to 3. Older
 * keys are evicted into one timestamp and one count that cover them all.
 */
export class Session {
  readonly state: SessionState;

  constructor(state: SessionState) {
    this.state = state;
  }

  /**
   * How many replicas must be read to get everything that the session has seen of the key; 1 if it has seen nothing.
   */
  replicasToRead(key: Fingerprint): number {
    return 1 + (this.#find(key)?.staleReplicas ?? this.state.staleReplicas);
  }

  /** The maximum of {@link replicasToRead} over all keys. */
  get replicasToReadMax(): number {
    const { staleReplicas, seen } = this.state;
    return 1 + Math.max(staleReplicas, ...seen.map((it) => it.staleReplicas));
  }

  /** The session's next write of the key must have a higher timestamp than this. */
  timestampOf(key: Fingerprint): HlcTimestamp {
    const timestamp = this.#seenTimestamp(key);
    return timestamp > this.state.clock ? timestamp : this.state.clock;
  }

  /**
   * Whether the session remembers exactly which version of the key it saw. A read can then start with fewer replicas
   * than `replicasToRead`, and stop if they return that version (`hasSeen`).
   */
  knowsVersionOf(key: Fingerprint): boolean {
    return this.#seenTimestamp(key) !== NO_TIMESTAMP;
  }

  /** Whether this is the very `lww` version that the session saw last of the key. */
  hasSeen(key: Fingerprint, record: KvRecord | undefined): boolean {
    const seen = this.#find(key);
    if (seen === undefined || record?.mode !== "lww") return false;
    return (
      record.timestamp === seen.timestamp && writeIdHashOf(record.version.writeId) === seen.writer
    );
  }

  /**
   * Whether the session has seen a newer version than this record. If so, and `replicasToRead` replicas were read, they
   * have lost that version.
   *
   * @param clusterWatermark the cluster's GC watermark. A missing record may be a collected tombstone up to this
   * timestamp, so it counts as that new.
   */
  hasSeenNewer(
    key: Fingerprint,
    record: KvRecord | undefined,
    clusterWatermark = NO_TIMESTAMP,
  ): boolean {
    return (record?.timestamp ?? clusterWatermark) < this.#seenTimestamp(key);
  }

  /** @param staleReplicas the maximum number of replicas that may be missing the record */
  afterRead(key: Fingerprint, record: KvRecord | undefined, staleReplicas: number): Session {
    if (record === undefined) return this;
    // Siblings are concurrent, so a replica with the newest one may still lack the others.
    if (record.mode === "siblings")
      return this.#withSeen({ ...NO_SINGLE_VERSION, key, staleReplicas });
    const { timestamp, version } = record;
    // A `strong` record can exist, for a Paxos promise, before the key has any version.
    if (version === undefined) return this;
    const writer = writeIdHashOf(version.writeId);
    const known = this.#find(key);
    if (known !== undefined && known.timestamp > timestamp) return this;
    const isSame = known?.timestamp === timestamp && known.writer === writer;
    // Replicas do not lose a version, so for the same one the lower of the two bounds holds.
    return this.#withSeen({
      key,
      staleReplicas: isSame ? Math.min(staleReplicas, known.staleReplicas) : staleReplicas,
      timestamp,
      writer,
    });
  }

  afterWrite(
    key: Fingerprint,
    { timestamp, writeId }: VersionIdentity,
    staleReplicas: number,
  ): Session {
    // A new write is above `timestampOf`, so this is a retry's earlier version. The session may have seen newer ones.
    if (timestamp <= this.timestampOf(key))
      return this.afterNonSupersedingWrite(key, staleReplicas);
    return this.#withSeen({ key, staleReplicas, timestamp, writer: writeIdHashOf(writeId) });
  }

  /**
   * The session after a write that may not supersede everything it has seen of the key. A replica with the new version
   * may be missing the rest, and later reads must return both.
   */
  afterNonSupersedingWrite(key: Fingerprint, staleReplicas: number): Session {
    // Either the new version or what was seen before may have more stale replicas.
    const worst = Math.max(staleReplicas, this.replicasToRead(key) - 1);
    // The key's entry loses its timestamp, so the clock must cover it.
    const advanced = this.advancedTo(this.timestampOf(key));
    return advanced.#withSeen({ ...NO_SINGLE_VERSION, key, staleReplicas: worst });
  }

  advancedTo(clock: HlcTimestamp): Session {
    return clock > this.state.clock ? new Session({ ...this.state, clock }) : this;
  }

  /**
   * The session after a failover to another cluster, to which a mirror has replicated the bucket. That cluster cannot
   * verify the token, so the session keeps only how many replicas to read. It needs no timestamps: after a failover,
   * new writes get higher ones than those of the old cluster.
   *
   * @param staleReplicas the maximum number of replicas that may be missing a mirrored write
   */
  handedOver(staleReplicas: number): Session {
    return new Session({
      clock: NO_TIMESTAMP,
      staleReplicas: Math.max(staleReplicas, this.state.staleReplicas),
      seen: this.state.seen.map((seen) => ({
        ...seen,
        ...NO_SINGLE_VERSION,
        staleReplicas: Math.max(staleReplicas, seen.staleReplicas),
      })),
    });
  }

  #withSeen(seen: Seen): Session {
    const others = this.state.seen.filter(({ key }) => key !== seen.key);
    if (others.length < SEEN_MAX) return new Session({ ...this.state, seen: [...others, seen] });
    // An evicted key's `staleReplicas` applies to every untracked key, and makes their reads ask more replicas. So
    // evict the key that raises the session's count least, and the oldest of those.
    const costOf = ({ staleReplicas }: Seen): number =>
      Math.max(staleReplicas, this.state.staleReplicas);
    const evicted = others.reduce((least, it) => (costOf(it) < costOf(least) ? it : least));
    return new Session({
      clock: this.advancedTo(evicted.timestamp).state.clock,
      staleReplicas: Math.max(this.state.staleReplicas, evicted.staleReplicas),
      seen: [...others.filter((it) => it !== evicted), seen],
    });
  }

  #seenTimestamp(key: Fingerprint): HlcTimestamp {
    return this.#find(key)?.timestamp ?? NO_TIMESTAMP;
  }

  #find(key: Fingerprint): Seen | undefined {
    return this.state.seen.find((seen) => seen.key === key);
  }
}

/** The session of a client that has seen nothing yet. */
export const FRESH_SESSION = new Session({ clock: NO_TIMESTAMP, staleReplicas: 0, seen: [] });

const NO_SINGLE_VERSION = { timestamp: NO_TIMESTAMP, writer: 0 } as const;

function writeIdHashOf(writeId: WriteId): number {
  return hash32(utf8(writeId));
}
