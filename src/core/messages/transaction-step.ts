import type { HlcTimestamp } from "../hlc.ts";
import type { WriteId } from "../ids.ts";
import type { KnownWrite } from "../version/recent-writes.ts";
import { namesVersion, type Condition } from "../version/strong/condition.ts";
import { attemptOf, type Intent, type KeyText } from "../version/strong/intent.ts";
import type { Claim } from "../version/strong/intent-list.ts";
import { clientWriteOf, PLAIN_ATTEMPT } from "../version/client-write.ts";

// The steps that a transaction's coordinator sends to the proposers of its keys.
//
// A transaction locks each key by placing an intent, which holds the staged write, in the key's register. One key is
// the primary: the transaction commits at the moment when the intent on that key becomes a commit record. Then the
// intents on the other keys, the secondaries, are released. See docs/design/019-transactions.md.

/**
 * One atomic change of a register on behalf of a transaction. It travels in a `SequencerRequest`, which also
 * has the write id and the value. Every step may be repeated, and may arrive at any later time.
 */
export type Step = LockStep | CommitStep | ReleaseStep | ForgetStep | QueryStep | RejectStep;

/** Evaluates the key's check (`condition`), and places an intent unless another is in the way. */
export interface LockStep {
  readonly kind: "lock";
  /**
   * The intent's id. On the primary key, the proposer appends a hash of its ballot. So a delayed copy of this step
   * places a different id, and cannot revive an aborted transaction.
   */
  readonly id: string;
  /** The transaction's primary key; undefined in the step on that key itself. */
  readonly primary?: KeyText | undefined;
  readonly condition?: Condition | undefined;
  /** Whether to stage the request's put, delete or increment. */
  readonly writes: boolean;
  /**
   * With `mustNotGrow`: the key may grow, because the coordinator limits the sum of `growthBytes` over the bucket.
   */
  readonly reportsGrowth?: boolean | undefined;
  /**
   * Every written key searches its history of write ids for earlier attempts of the transaction. One of them, the
   * anchor, must also be able to rule them out. Every attempt needs the anchor, so at most one commits.
   */
  readonly isAnchor: boolean;
  /** The hash of the whole transaction, which tells a retry from another use of the same write id. */
  readonly contentHash: number;
  /** A version of the cluster configuration in which all of the transaction's buckets exist. */
  readonly configVersion: number;
  /** How long others wait for the intent before they end the transaction. */
  readonly patienceMs: number;
  /** If set, the step waits for another intent. The transaction that began first, by this wall time, goes first. */
  readonly waitsSinceMs?: number | undefined;
  /** On the primary key, for an increment without a condition: places a `Ticket` instead of a lock. */
  readonly isTicket?: boolean | undefined;
  /** The waiting step of a wide attempt goes first, and ends the transactions in its way at once (`mayWound`). */
  readonly wounds?: boolean | undefined;
}

/** On the primary key: commits the transaction, if its intent is still there. */
export interface CommitStep {
  readonly kind: "commit";
  readonly id: string;
  readonly timestamp: HlcTimestamp;
  readonly secondaries: readonly KeyText[];
  /**
   * Set if the intent is a ticket. The step then waits for the key's locks, and evaluates the request's write id and
   * increment as a lock would. Only a commit record in the result means a commit, at that record's timestamp. If the
   * step is applied without one, it has removed the ticket, and `rejection` or `earlier` says why.
   */
  readonly redeems?: Pick<LockStep, "contentHash" | "isAnchor"> | undefined;
}

/**
 * Removes a pending intent. On the primary key, this aborts the transaction. `id` need only be a prefix of the intent's
 * id, so it also works without the suffix that the primary's proposer appends.
 */
export interface ReleaseStep {
  readonly kind: "release";
  readonly id: string;
  /** Set if the transaction has committed, so that the staged version takes effect. */
  readonly committedAt?: HlcTimestamp | undefined;
}

/** On the primary key: removes the commit record, once all secondaries are released and so no longer need it. */
export interface ForgetStep {
  readonly kind: "forget";
  readonly id: string;
}

/** Changes nothing, and only reads the key's intent. */
export interface QueryStep {
  readonly kind: "query";
  /** The intent to report. Default: the key's exclusive lock, or else its first intent. */
  readonly id?: string | undefined;
  /** The result is not needed, only a promised ballot for the key's next step. */
  readonly onlyPrepares?: boolean | undefined;
}

/**
 * On the anchor, after a check has failed: looks for an earlier attempt of the transaction, whose own writes may be the
 * reason for the failure.
 */
export interface RejectStep {
  readonly kind: "reject";
  /**
   * If this is set and no earlier attempt is found, the write id is added to the key's write history with this hash, so
   * that no delayed attempt can commit.
   */
  readonly contentHash?: number | undefined;
}

export const REJECTION_REASONS = [
  "condition",
  "below-min",
  "above-max",
  "overflow",
  "not-a-counter",
] as const;

/** Why a key cannot take part in the transaction. */
export interface Rejection {
  readonly reason: (typeof REJECTION_REASONS)[number];
  /** The key's ETag, if its check failed and it has a value. */
  readonly etag?: string | undefined;
  /** The counter's value, if an increment failed. */
  readonly value?: number | undefined;
}

export interface StepResult {
  /** The step's own intent after the step, or else the first one in its way; without its staged version. */
  readonly intent?: Intent | undefined;
  /** true proves that this step changed the register. After false, an earlier copy of it may have. */
  readonly isApplied: boolean;
  readonly rejection?: Rejection | undefined;
  /** For a shared lock that does not wait: nobody who holds the key or waits for it writes it. Only a hint. */
  readonly isOnlyChecked?: boolean | undefined;
  /** With `reportsGrowth`, also if the lock was there already: what the write adds to its bucket. May be negative. */
  readonly growthBytes?: number | undefined;
  /**
   * What the write history says about the transaction's write id, if the step looked it up: the earlier attempt that
   * was applied, or `absent`. `in-doubt`: one was stored, but perhaps in an abandoned proposal. `forgotten`: the
   * history does not reach back far enough.
   */
  readonly earlier?: KnownWrite | "absent" | "in-doubt" | "forgotten" | undefined;
}

/** Of the steps that carry no write. */
export const NO_WRITE = clientWriteOf("step" as WriteId, {}, PLAIN_ATTEMPT);

/**
 * After a try without a response, a `read` may go to the next replica. A `write` has an unknown outcome then, because
 * the client's write may have been staged.
 */
export function actionOfStep(step: Step): "read" | "write" {
  return step.kind === "lock" && step.writes ? "write" : "read";
}

/**
 * Whether a request waits if another transaction's intent is on its key, instead of returning at once.
 *
 * @param step undefined for a request outside a transaction
 */
export function waitsForIntents(step: Step | undefined): boolean {
  if (step?.kind === "lock") return step.waitsSinceMs !== undefined;
  if (step?.kind === "commit") return step.redeems !== undefined;
  return step === undefined || step.kind === "reject";
}

/** What a request needs of its key, if an intent can be in its way. */
export function claimOf(step: Step | undefined): Claim {
  if (step?.kind !== "lock") return "write";
  if (step.isTicket === true) return "ticket";
  return step.writes || step.primary === undefined ? "exclusive" : "shared";
}

/** Whether the step locks a key to replace a version that its client has read. Of a crowd of these, one can commit. */
export function isOptimistic(step: Step | undefined): boolean {
  return step?.kind === "lock" && step.writes && namesVersion(step.condition);
}

/** The size of the keys or ETags that a step lists. Its other fields are short. */
export function listedBytesOf(step: Step | undefined): number {
  if (step?.kind === "commit") return step.secondaries.reduce((sum, key) => sum + key.length, 0);
  if (step?.kind !== "lock") return 0;
  return (step.primary?.length ?? 0) + (step.condition ? JSON.stringify(step.condition).length : 0);
}

/** The attempt that a step belongs to, if it names one. */
export function attemptOfStep(step: Step | undefined): string | undefined {
  const id = step?.kind === "reject" ? undefined : step?.id;
  return id === undefined ? undefined : attemptOf(id);
}

/** Whether the step may add an entry to the key's recent writes. */
export function addsWriteId(step: Step): boolean {
  if (step.kind === "release") return step.committedAt !== undefined;
  return step.kind === "commit" || step.kind === "reject";
}
