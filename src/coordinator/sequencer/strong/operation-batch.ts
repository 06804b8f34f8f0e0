import { KvError, type Outcome } from "../../../core/errors.ts";
import type { HlcTimestamp } from "../../../core/hlc.ts";
import type { WritePurpose } from "../../../core/limits/free-space.ts";
import type { SequencerResponse } from "../../../core/messages/sequencer.ts";
import type { LwwRecord } from "../../../core/version/lww/lww-record.ts";
import type { StrongRecord } from "../../../core/version/strong/strong-record.ts";
import type { Version } from "../../../core/version/version.ts";
import type { AssignedTimestamp, WriteModules } from "../../quorum/assign-timestamp.ts";
import type { SequencerPlan } from "../sequencer-plan.ts";
import { writeFailure } from "../../quorum/replicate.ts";
import type { Prepared } from "./prepared.ts";
import type { Intents } from "../../../core/version/strong/intent-list.ts";
import type { WindowLimits } from "../../../core/version/strong/increment-window.ts";

export interface BatchModules extends Pick<WriteModules, "clock" | "telemetry" | "timestamps"> {
  /**
   * The limits of a counter's window, the list of its latest increments' write ids. They include `agedUpTo`: no retry
   * of a write up to that timestamp is expected any more. Batches without counters use it too, as the age limit of
   * recent writes and ballots.
   */
  readonly windowLimits: () => WindowLimits;
}

/** The next state of the register. */
export interface Applied {
  readonly registerValue: LwwRecord | undefined;
  /** Absent: they stay as they are. */
  readonly intents?: Intents;
  /** The counter's encoded window. Set if increments were applied. */
  readonly window?: Uint8Array;
}

/**
 * The operations on one `strong` key that share a Paxos proposal: its members. A batch is the change function of
 * CASPaxos: `Proposal` runs the rounds, and the batch computes the register's next value and the responses.
 *
 * Members are applied in order of arrival, and each has its own timestamp, result and failure. Every round evaluates
 * all of them again, on the register that it found. `live` is that register's version, unless it is a tombstone or has
 * expired.
 *
 * A retry must not be applied twice. So the register lists the ids of its latest writes ("recent writes"), and each
 * replica keeps the ids that have left that list in its "write history", which the prepare phase queries.
 */
export interface OperationBatch {
  /** Decides whether a replica with a nearly full disk accepts the proposal: it refuses `client`, but not `repair`. */
  readonly purpose: WritePurpose;
  /**
   * The purpose of the prepare phase, if it differs. A nearly full disk still accepts deletes, but a replica cannot see
   * in a prepare request that one will follow. So deletes prepare as `repair`.
   */
  readonly preparePurpose?: WritePurpose;
  /** The members that are added to the key's recent writes if they are applied. */
  readonly writes?: readonly SequencerPlan[];
  /** How many recent writes it may add, if not one for each of `writes`: a lock looks an id up, and a commit adds it. */
  readonly addedIdsMax?: number;
  /** Like `writes`, for a counter's window. Undefined until the cluster keeps increments in the write history. */
  readonly increments?: readonly SequencerPlan[] | undefined;
  /** Set if the members only want a promised ballot for the key's next batch: their responses once there is one. */
  readonly responsesIfPrepared?: readonly SequencerResponse[] | undefined;
  /**
   * Whether no member needs a proposal, as with reads and failed conditions. The caller then only checks that a
   * majority still has `prepared`. If true, this has also set the results that `responses` reports.
   */
  changesNothing(prepared: Prepared, live: Version | undefined): boolean;
  /**
   * @param prepared an expired value in it is already replaced by its tombstone
   * @param assigned its timestamp is above the stored version's, and goes to the first member that is applied
   * @returns undefined if no member is applied
   */
  apply(
    prepared: Prepared,
    live: Version | undefined,
    assigned: AssignedTimestamp,
  ): Applied | undefined;
  /** Called if a replica may have accepted the latest round's proposal. Another proposer may then commit it. */
  markUnknown(): void;
  /** The members' responses once the latest round is decided. */
  responses(decided: StrongRecord, acked: number): readonly SequencerResponse[];
  /** The members' responses if the proposal failed. A member that is reported as not applied is sent elsewhere. */
  failures(error: KvError): readonly SequencerResponse[];
}

export interface BatchMember {
  readonly plan: SequencerPlan;
  /** The lowest timestamp under which the member may have been applied; undefined if it certainly was not. */
  unknownSince: HlcTimestamp | undefined;
  /** The timestamps under which its own failed rounds have proposed it. */
  proposedAt?: readonly HlcTimestamp[];
}

/** Records that a replica may have accepted a round that applies the member under this timestamp. */
export function markProposed(member: BatchMember, timestamp: HlcTimestamp): void {
  member.proposedAt = [...(member.proposedAt ?? []), timestamp];
  markUnknown(member, timestamp);
}

/** Whether the write that the register has at this timestamp is another attempt's, and not an earlier round's. */
export function isReplayOf({ proposedAt }: BatchMember, timestamp: HlcTimestamp): true | undefined {
  return proposedAt?.includes(timestamp) === true ? undefined : true;
}

/**
 * Records that the member may have been applied under this timestamp. It keeps the lowest: a later round may start from
 * an older version, and so assign a lower timestamp.
 */
export function markUnknown(member: BatchMember, timestamp: HlcTimestamp): void {
  if (member.unknownSince === undefined || timestamp < member.unknownSince)
    member.unknownSince = timestamp;
}

/** What a failed proposal means for one member. */
export function failureOf(
  { plan, unknownSince: timestamp }: BatchMember,
  { code, message, data }: KvError,
  outcome: Outcome = timestamp === undefined ? "not-applied" : "unknown",
): SequencerResponse {
  if (outcome === "not-applied") {
    const { writeId } = plan.write.identity;
    return { kind: "failed", error: new KvError(code, message, { ...data, writeId }) };
  }
  const { needed = plan.w, acked = 0 } = data;
  const facts = { outcome, needed, acked, detail: message, ...(timestamp && { timestamp }) };
  return { kind: "failed", error: writeFailure(plan, facts) };
}
