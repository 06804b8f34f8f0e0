import { latin1Text, utf8 } from "../encoding/bytes.ts";
import { hash32, hash64 } from "../encoding/hash.ts";
import { NO_TIMESTAMP } from "../hlc.ts";
import type { HlcTimestamp } from "../hlc.ts";
import type { WriteId } from "../ids.ts";
import type { RecordKey } from "../record-key.ts";
import type { KvRecord } from "../version/record.ts";
import type { VersionIdentity } from "../version/version.ts";

/** Keys that a session remembers one by one: its token has to fit a header. */
export const SEEN_MAX = 32;

/** 64 bits of a key's hash, 16 hex digits. */
export type Fingerprint = string & { readonly __brand: "Fingerprint" };

export function fingerprintOf(key: RecordKey): Fingerprint {
  return hash64(latin1Text(key)) as Fingerprint;
}

/** What a session has seen of one key, by reading or writing it. */
export interface Seen {
  readonly key: Fingerprint;
  /** The most replicas of the key that may lack what was seen: any `lacking` + 1 of them show it. */
  readonly lacking: number;
  /** Stamp of the newest version; NO_TIMESTAMP if no single version stands for all that was seen. */
  readonly stamp: HlcTimestamp;
  /** 32-bit hash of that version's write id, because two versions may have the same stamp. */
  readonly writer: number;
}

export interface SessionState {
  /**
   * The session's clock. It is at least as late as all versions seen of keys that are no longer remembered, all
   * attempts in doubt, and all clock readings by which something was shown as expired.
   */
  readonly clock: HlcTimestamp;
  /** The greatest `lacking` of all keys that are no longer remembered. */
  readonly lacking: number;
  /** The key that was seen last comes last. */
  readonly seen: readonly Seen[];
}

/**
 * What a client has seen so far, whichever nodes it asked. No read in the session may show less, and no write
 * of a key may be older (the four session guarantees of Terry et al., PDIS 1994). Only the token that the
 * client carries keeps this state.
 */
export class Session {
  readonly state: SessionState;

  constructor(state: SessionState) {
    this.state = state;
  }

  /** How many replicas of the key show, together, all that was seen of it; 1 if nothing was. */
  reachOf(key: Fingerprint): number {
    return 1 + (this.#find(key)?.lacking ?? this.state.lacking);
  }

  /** The same for all keys at once. */
  get reach(): number {
    return 1 + Math.max(this.state.lacking, ...this.state.seen.map(({ lacking }) => lacking));
  }

  /** The session's next write of the key must have a greater stamp than this. */
  timestampOf(key: Fingerprint): HlcTimestamp {
    const stamp = this.#find(key)?.stamp ?? NO_TIMESTAMP;
    return stamp > this.state.clock ? stamp : this.state.clock;
  }

  /** Whether one replica may be enough, because its record can be the very version that was seen. */
  knowsVersionOf(key: Fingerprint): boolean {
    return (this.#find(key)?.stamp ?? NO_TIMESTAMP) !== NO_TIMESTAMP;
  }

  hasSeen(key: Fingerprint, record: KvRecord | undefined): boolean {
    const seen = this.#find(key);
    if (seen === undefined || record?.mode !== "lww" || record.stamp !== seen.stamp) return false;
    return writerOf(record.version.writeId) === seen.writer;
  }

  /**
   * Whether the session has seen something newer than this record. If enough replicas were asked, disks have
   * lost it.
   *
   * @param horizon an absent record may have been a delete up to this stamp, which replicas have dropped since
   */
  hasSeenNewer(
    key: Fingerprint,
    record: KvRecord | undefined,
    clusterWatermark = NO_TIMESTAMP,
  ): boolean {
    return (record?.stamp ?? clusterWatermark) < (this.#find(key)?.stamp ?? NO_TIMESTAMP);
  }

  /** @param lacking the most replicas that may lack what the record tells */
  afterRead(key: Fingerprint, record: KvRecord | undefined, lacking: number): Session {
    if (record === undefined) return this;
    if (record.mode === "siblings") return this.#saw({ ...SEVERAL, key, lacking });
    const { stamp, version } = record;
    if (version === undefined) return this;
    const writer = writerOf(version.writeId);
    const known = this.#find(key);
    if (known !== undefined && known.stamp > stamp) return this;
    const isSame = known?.stamp === stamp && known.writer === writer;
    return this.#saw({
      key,
      lacking: isSame ? Math.min(lacking, known.lacking) : lacking,
      stamp,
      writer,
    });
  }

  afterWrite(key: Fingerprint, { stamp, writeId }: VersionIdentity, lacking: number): Session {
    // An earlier attempt wrote this version: what the session has seen since may be newer.
    if (stamp <= this.timestampOf(key)) return this.afterWriteBeside(key, lacking);
    return this.#saw({ key, lacking, stamp, writer: writerOf(writeId) });
  }

  /**
   * After a write that may not supersede all that the session has seen of the key. A replica that holds the new
   * version may lack the rest, and later reads must show both.
   */
  afterWriteBeside(key: Fingerprint, lacking: number): Session {
    const both = Math.max(lacking, this.reachOf(key) - 1);
    return this.at(this.timestampOf(key)).#saw({ ...SEVERAL, key, lacking: both });
  }

  /** The same session with its clock at this reading, unless it is later already. */
  at(clock: HlcTimestamp): Session {
    return clock > this.state.clock ? new Session({ ...this.state, clock }) : this;
  }

  #saw(seen: Seen): Session {
    const others = this.state.seen.filter(({ key }) => key !== seen.key);
    if (others.length < SEEN_MAX) return new Session({ ...this.state, seen: [...others, seen] });
    // The oldest of those that most replicas hold: from now on the session asks as many for any key that it forgot.
    // What it asks for such keys already costs nothing more.
    const costOf = ({ lacking }: Seen): number => Math.max(lacking, this.state.lacking);
    const forgotten = others.reduce((least, it) => (costOf(it) < costOf(least) ? it : least));
    return new Session({
      clock: this.at(forgotten.stamp).state.clock,
      lacking: Math.max(this.state.lacking, forgotten.lacking),
      seen: [...others.filter((it) => it !== forgotten), seen],
    });
  }

  #find(key: Fingerprint): Seen | undefined {
    return this.state.seen.find((seen) => seen.key === key);
  }
}

/** The session of a client that has seen nothing yet. */
export const FRESH_SESSION = new Session({ clock: NO_TIMESTAMP, lacking: 0, seen: [] });

const SEVERAL = { stamp: NO_TIMESTAMP, writer: 0 } as const;

function writerOf(writeId: WriteId): number {
  return hash32(utf8(writeId));
}
