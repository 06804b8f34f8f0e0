import { assert } from "../../../core/assert.ts";
import type { BucketName } from "../../../core/ids.ts";
import { bucketOfRecordKey } from "../../../core/record-key.ts";
import { msOfTimestamp, type HlcTimestamp } from "../../../core/hlc.ts";
import { PackedCache, type Packing } from "../../../core/limits/packed-cache.ts";
import { decodeVerified, versionWithTtl } from "../../../core/version/record.ts";
import {
  BALLOT_BYTES,
  NO_BALLOT,
  readBallot,
  timestampOfBallot,
  writeBallot,
  type Ballot,
} from "../../../core/version/strong/ballot.ts";
import { kindOfLease } from "../../../core/version/strong/lease.ts";
import { encodeStrong, type StrongRecord } from "../../../core/version/strong/strong-record.ts";
import type { Version } from "../../../core/version/version.ts";
import type { SequencerPlan } from "../sequencer-plan.ts";
import type { Prepared } from "./prepared.ts";
import type { Decided } from "./proposal.ts";
import type { BatchModules } from "./operation-batch.ts";

/** Memory limit. Above it the oldest are evicted, which costs the next operation on their keys one more round. */
const BYTES_MAX = 16 * 1024 * 1024;
/**
 * "b + 1" adds one tick to a ballot's timestamp, so a chain of pre-promised ballots stays about as old as the prepare
 * phase that began it.
 *
 * A register is garbage-collected once its version and its ballot are both old. A client's write has a new timestamp,
 * so its ballot's age does not matter. But the tombstone of an expired value, for example, has an old one. With an old
 * ballot too, it could be collected before the bucket's change feed has delivered it. So where a proposal may store an
 * old version, its ballot must be younger than this.
 */
const AGE_MS_MAX = 60_000;

/**
 * This node's last decided proposal for a key, whose acceptors also promised its next ballot, `record.promised`.
 * `leaseEndsAt` is when the value's TTL ends. `proposerSince` is the instant since which this node has made all
 * of the key's proposals, so that its own write history can recognise retries.
 */
export interface PrePromised extends Omit<Decided, "votes"> {
  /** The highest ballot for which a replica rejected it, or `NO_BALLOT`. The proposer must then prepare above it. */
  readonly preemptedBy: Ballot;
  /** The version of the cluster configuration in which the ballot was promised. */
  readonly configVersion: number;
}

export interface PrePromisedModules extends BatchModules {
  /** A version of the cluster configuration since which no change has concerned the bucket. */
  readonly unchangedSince: (bucket: BucketName) => number;
}

type KeyPlan = Pick<SequencerPlan, "configVersion" | "key" | "keyId" | "mirror">;

/**
 * The ballots with which a proposer can skip the Paxos prepare phase. An acceptor that accepts ballot b also promises b
 * + 1 to the same proposer. So after a decided proposal, this node has what a prepare phase would give it: a majority's
 * promise, and the value that they have accepted. If another node has prepared a higher ballot since, b + 1 is
 * preempted, and the proposer prepares as usual.
 *
 * Invariant: at most one proposal is ever sent with a ballot. Suppose that this node sends A with ballot 8, only n1
 * accepts it, and the write times out. If the next write, B, were also sent with 8 and reached only n2, a read from n1
 * and n2 would find one ballot on a majority and take it for decided. It would return A or B, depending on which of
 * them sent the record. So {@link take} removes the ballot, {@link putBack} is only for one that was not used, and
 * nothing here survives a restart.
 *
 * Invariant: a ballot is used only with the replicas and the registers for which it was promised. After a rebalance,
 * other replicas form a majority. After a bucket was recreated, or cleared for a mirror, the cached value would be
 * resurrected. So a ballot outlives only the configuration changes that do not concern its bucket.
 */
export class PrePromisedBallots {
  readonly #modules: PrePromisedModules;
  readonly #cache = new PackedCache(BYTES_MAX, PACKING);

  constructor(modules: PrePromisedModules) {
    this.#modules = modules;
  }

  /**
   * Removes and returns the key's ballot. The caller must hold the key's mutex.
   *
   * @returns undefined if there is none, or it is outdated, so that the proposal needs a prepare phase
   */
  take({ configVersion, key, keyId, mirror }: KeyPlan): PrePromised | undefined {
    const last = this.#cache.take(keyId);
    if (last === undefined) return undefined;
    // The plan may be the older of the two, if it has waited for the key's mutex.
    const oldest = Math.min(last.configVersion, configVersion);
    if (oldest < this.#modules.unchangedSince(bucketOfRecordKey(key))) return undefined;
    const expiring = versionWithTtl(last.record);
    if (expiring !== undefined && this.#isInferredLeaseOverdue(expiring)) return undefined;
    const { windowLimits } = this.#modules;
    const promisedAt = timestampOfBallot(last.record.promised);
    // Acceptors reject timestamps up to their write fence, which tombstone GC raises. Some member's fence has reached
    // `agedUpTo` (which is not only for counters' windows), so a ballot that old is not worth trying.
    if (promisedAt <= windowLimits().agedUpTo) return undefined;
    // Old versions (see `AGE_MS_MAX`) come from an expiry, from a mirrored cluster, or from an overdue transaction.
    const mayStoreOldVersion =
      expiring !== undefined ||
      mirror !== undefined ||
      last.record.intents.some(({ timestamp }) => this.#isOld(timestamp));
    return mayStoreOldVersion && this.#isOld(promisedAt) ? undefined : last;
  }

  /**
   * The cached `leaseEndsAt` may be late: if a replica reports "10 s left" and its response takes 2 s, the value lives
   * 2 s too long. That is safe for a lock, which only must not end early. But an ordinary conditional write with a TTL
   * (`inferred`) may be a one-time token, which must not be prolonged. So once the wall clock says that it has expired,
   * a prepare phase asks the replicas' timers again.
   */
  #isInferredLeaseOverdue({ expiresAt, lease }: Version): boolean {
    const isPastExpiry = expiresAt !== undefined && expiresAt <= this.#modules.clock.wallMs();
    return isPastExpiry && kindOfLease(lease) === "inferred";
  }

  #isOld(timestamp: HlcTimestamp): boolean {
    const now = this.#modules.timestamps.reading();
    return msOfTimestamp(now) - msOfTimestamp(timestamp) > AGE_MS_MAX;
  }

  /** Returns a ballot that was taken but not used. */
  putBack({ keyId }: KeyPlan, last: PrePromised): void {
    this.#cache.set(keyId, last);
  }

  /** Remembers the ballot of a new key's prepare phase. No proposal may have been sent with it. */
  keepUnused(plan: KeyPlan, prepared: Prepared): void {
    const {
      ballot: promised,
      intents,
      isNew,
      leaseEndsAt,
      proposerSince,
      registerValue,
    } = prepared;
    assert(isNew === true, "only the initial state is decided without a proposal");
    const { configVersion, key } = plan;
    const record = encodeStrong(key, { promised, accepted: NO_BALLOT, registerValue, intents });
    this.putBack(plan, {
      record,
      leaseEndsAt,
      proposerSince,
      configVersion,
      preemptedBy: NO_BALLOT,
    });
  }

  /** Remembers the next, still unused ballot, which was promised with a decided proposal. */
  keep(plan: KeyPlan, { record, votes, leaseEndsAt, proposerSince }: Decided): void {
    const { configVersion } = plan;
    this.putBack(plan, {
      record,
      leaseEndsAt,
      proposerSince,
      configVersion,
      preemptedBy: votes.preemptedBy,
    });
    // A replica's rejection may arrive after the majority has decided. It would reject every later pre-promised ballot.
    votes.watchPreemption((preemptedBy) => {
      const kept = this.#cache.get(plan.keyId);
      // The entry may have been taken since, or may belong to a later proposal.
      if (kept?.record.accepted === record.accepted)
        this.#cache.set(plan.keyId, { ...kept, preemptedBy });
    });
  }
}

/**
 * An entry's bytes in the cache:
 *
 *     leaseEndsAt, 8 (NaN: none) | proposerSince, 8 | configVersion, 4 | is preempted, 1 | [preemptedBy] | record
 */
const PACKING: Packing<PrePromised> = {
  sizeOf: ({ record }) => 2 * 8 + 4 + 1 + BALLOT_BYTES + record.bytes.length,
  write(writer, { record, leaseEndsAt = Number.NaN, proposerSince, configVersion, preemptedBy }) {
    writer.double(leaseEndsAt);
    writer.double(proposerSince);
    writer.u32(configVersion);
    writer.u8(Number(preemptedBy !== NO_BALLOT));
    if (preemptedBy !== NO_BALLOT) writeBallot(writer, preemptedBy);
    writer.bytes(record.bytes);
  },
  read(reader) {
    const endsAt = reader.double();
    const proposerSince = reader.double();
    const configVersion = reader.u32();
    const preemptedBy = reader.u8() === 0 ? NO_BALLOT : readBallot(reader);
    const record = decodeVerified(reader.rest()) as StrongRecord;
    const leaseEndsAt = Number.isNaN(endsAt) ? undefined : endsAt;
    return { record, leaseEndsAt, proposerSince, configVersion, preemptedBy };
  },
};
