import { msOfTimestamp, type HlcTimestamp } from "../../core/hlc.ts";
import { PackedCache, type Packing } from "../../core/limits/packed-cache.ts";
import { decodeSound, versionWithTtl } from "../../core/version/record.ts";
import {
  BALLOT_BYTES,
  NO_BALLOT,
  readBallot,
  timestampOfBallot,
  writeBallot,
  type Ballot,
} from "../../core/version/strong/ballot.ts";
import { kindOfLease } from "../../core/version/strong/lease.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import type { SequencerPlan } from "../key-sequencer.ts";
import type { Decided, ProposalModules } from "./proposal.ts";

/** Memory limit. Above it the oldest are evicted, which costs the next operation on their keys one more round. */
const BYTES_MAX = 16 * 1024 * 1024;
/**
 * The age limit of a ballot whose proposal may store an old timestamp: an expiry's tombstone, a mirrored version, or the
 * write of an overdue transaction. Only the ballot then keeps the register from being garbage-collected before subscribers have seen the change.
 */
const AGE_MS_MAX = 60_000;

/** This node's last decided proposal for a key, whose acceptors also promised its next ballot. */
export interface PrePromised extends Omit<Decided, "votes"> {
  /** The highest ballot for which a replica rejected the proposal; `NO_BALLOT` if none did. */
  readonly preemptedBy: Ballot;
}

type KeyPlan = Pick<SequencerPlan, "configVersion" | "keyId" | "mirror">;
type Modules = Pick<ProposalModules, "clock" | "timestamps" | "windowLimits">;

/**
 * The ballots with which a proposer can skip the prepare phase.
 *
 * Invariant: a ballot is handed out again only if no proposal was sent with it. Two different proposals under one
 * ballot could each be accepted by a part of the replicas, and a read would take them for one decided value.
 */
export class PrePromisedBallots {
  readonly #modules: Modules;
  readonly #cache = new PackedCache(BYTES_MAX, PACKING);
  /**
   * The version of the cluster configuration in which the ballots were promised. In another version, different
   * replicas may form a majority, or the bucket may have been recreated under the same name.
   */
  #configVersion = 0;

  constructor(modules: Modules) {
    this.#modules = modules;
  }

  /** Removes and returns the key's ballot. The caller must hold the key's lock. */
  take({ configVersion, keyId, mirror }: KeyPlan): PrePromised | undefined {
    if (configVersion !== this.#configVersion) this.#cache.clear();
    this.#configVersion = configVersion;
    const last = this.#cache.take(keyId);
    if (last === undefined) return undefined;
    const { clock, timestamps, windowLimits } = this.#modules;
    // `leaseEndsAt` is late by the delay of the promises that it came from, which must not prolong a one-time token.
    const leased = versionWithTtl(last.record);
    const isDue = leased?.expiresAt !== undefined && leased.expiresAt <= clock.wallMs();
    if (isDue && kindOfLease(leased.lease) === "inferred") return undefined;
    const promisedAt = timestampOfBallot(last.record.promised);
    // Acceptors reject a ballot at or below their write fence.
    if (promisedAt <= windowLimits().agedUpTo) return undefined;
    const isOld = (timestamp: HlcTimestamp): boolean =>
      msOfTimestamp(timestamps.reading()) - msOfTimestamp(timestamp) > AGE_MS_MAX;
    const { intent } = last.record;
    const mayStoreOld = (leased ?? mirror) !== undefined || (intent && isOld(intent.timestamp));
    return mayStoreOld === true && isOld(promisedAt) ? undefined : last;
  }

  /** Returns a ballot that was taken but not used. */
  putBack({ configVersion, keyId }: KeyPlan, last: PrePromised): void {
    if (configVersion === this.#configVersion) this.#cache.set(keyId, last);
  }

  keep(plan: KeyPlan, { record, votes, leaseEndsAt, proposerSince }: Decided): void {
    this.putBack(plan, { record, leaseEndsAt, proposerSince, preemptedBy: votes.preemptedBy });
    // The last replica votes after the decision. If it has promised a higher ballot, it would never catch up.
    votes.onPreempted = (preemptedBy) => {
      const kept = this.#cache.get(plan.keyId);
      if (kept?.record.accepted === record.accepted)
        this.#cache.set(plan.keyId, { ...kept, preemptedBy });
    };
  }
}

const PACKING: Packing<PrePromised> = {
  sizeOf: ({ record }) => 2 * 8 + 1 + BALLOT_BYTES + record.bytes.length,
  write(writer, { record, leaseEndsAt = Number.NaN, proposerSince, preemptedBy }) {
    writer.double(leaseEndsAt);
    writer.double(proposerSince);
    writer.u8(Number(preemptedBy !== NO_BALLOT));
    if (preemptedBy !== NO_BALLOT) writeBallot(writer, preemptedBy);
    writer.bytes(record.bytes);
  },
  read(reader) {
    const endsAt = reader.double();
    const proposerSince = reader.double();
    const preemptedBy = reader.u8() === 0 ? NO_BALLOT : readBallot(reader);
    const record = decodeSound(reader.rest()) as StrongRecord;
    const leaseEndsAt = Number.isNaN(endsAt) ? undefined : endsAt;
    return { record, leaseEndsAt, proposerSince, preemptedBy };
  },
};
