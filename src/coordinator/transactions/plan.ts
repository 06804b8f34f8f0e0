import type { HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import type { Rejection, StepResult } from "../../core/messages/transaction-step.ts";
import type { Condition } from "../../core/version/strong/condition.ts";
import type { Instant } from "../../ports/clock.ts";
import type { ClientWrite } from "../../core/version/client-write.ts";
import type { AdmittedKey } from "../admission/operation.ts";
import type { StepScope } from "../intents/steps.ts";

// What each attempt of a transaction is given, and how it can end.

export interface Participant {
  /** Its position in the request. */
  readonly index: number;
  readonly key: AdmittedKey;
  /** Its bucket's N. */
  readonly n: number;
  readonly preferenceList: readonly NodeId[];
  readonly condition: Condition | undefined;
  /** undefined if the key is only checked. */
  readonly write: ClientWrite | undefined;
}

export interface TransactionPlan extends StepScope {
  /** In lock order: highest N first, then by key. */
  readonly participants: readonly Participant[];
  /**
   * The lowest written key; undefined if nothing is written. It remembers the transaction's write id
   * (`write.identity`), and locking it looks that id up, so a retry cannot commit a second time. The primary cannot do
   * this: it may be only checked, and each attempt may choose another.
   */
  readonly anchor: Participant | undefined;
  /** The hash of all operations, which tells a retry from another use of the write id. */
  readonly contentHash: number;
  /** The operations in the order in which they were hashed, which is the same in every attempt. */
  readonly hashed: readonly Participant[];
  /** By the wall clock. Of the transactions that wait for a key, the one that began first gets it. */
  readonly beganAtMs: number;
  /** No try to lock a key begins after this. The rest of the time, up to `until`, is for the commit or the release. */
  readonly locksUntil: Instant;
}

export type AttemptEnd =
  | { readonly kind: "committed"; readonly timestamp: HlcTimestamp }
  | Rejected
  /** A written key knows the write id, or cannot rule it out. */
  | { readonly kind: "repeated"; readonly earlier: Exclude<Earlier, "absent"> }
  /** A key was busy, and waiting for it any longer could have deadlocked. The attempt can never commit. */
  | { readonly kind: "conflict"; readonly obstacle: Obstacle }
  /**
   * The commit step found neither its intent nor its commit record. Another node has aborted the attempt, or has
   * already completed its commit. Either way no lock is needed any more. The next attempt asks the anchor which it was.
   */
  | { readonly kind: "lost" };

/** The check or the counter's limit of the operation at `index` has failed. */
export interface Rejected {
  readonly kind: "rejected";
  readonly index: number;
  readonly rejection: Rejection;
}

/** The anchor's record of the write id: the earlier write or `absent`; `in-doubt` or `forgotten` if it cannot tell. */
export type Earlier = NonNullable<StepResult["earlier"]>;

/**
 * What was busy: the primary, a key before or after it in lock order, or the counter at a ticket's commit. `checker`: a
 * key before the primary, which others lock exclusively although they only check it.
 */
export type Obstacle = "primary" | "earlier-key" | "checker" | "later-key" | "commit";
