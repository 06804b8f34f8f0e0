import type { BucketName } from "../../core/ids.ts";
import { BATCH_ITEMS_MAX, GROUP_BYTES_MAX } from "../../core/limits/batch-limits.ts";
import { bucketOfRecordKey, isInBucket } from "../../core/record-key.ts";
import type { Instant } from "../../ports/clock.ts";
import type { OperationContext } from "./operation-context.ts";
import type { Phase } from "./phase.ts";
import type { Round } from "./round.ts";

/** A round gives up at most this share of its timeout to share messages, whose deadline is the earliest of all. */
const SLACK_SHARE = 1 / 16;
/** The limit on that time for a single request. It is about one busy turn of the event loop. */
const SINGLE_SLACK_MS_MAX = 10;

/**
 * The rounds of one phase that wait to be sent together. It takes only those that cannot harm each other:
 *
 * - They are of one bucket, because a replica refuses a whole message if one of its buckets has been removed.
 * - Their deadlines are close, because a message has one.
 * - They are all of one batch, or all of single requests. A replica responds when it has served every key of a message,
 *   so one slow disk read delays them all. Overdue reads of single requests are therefore repeated (`splitting.ts`).
 * - At most one request is traced, because a message has one trace context.
 */
export class Outbox<I, T> {
  readonly phase: Phase<I, T>;
  readonly rounds: Round<I, T>[];
  readonly batch: OperationContext["batch"];
  /** The earliest of the rounds' deadlines, which applies to all. */
  deadline: Instant;
  bytes: number;
  /** The traced request, if there is one. */
  traced: OperationContext | undefined;
  readonly #bucket: BucketName | undefined;
  /** No round accepts an earlier deadline than this. */
  #deadlineMin: Instant;

  constructor(round: Round<I, T>) {
    const { bytes, opContext, phase, sharedKey } = round;
    this.phase = phase;
    this.rounds = [round];
    this.batch = opContext.batch;
    this.deadline = round.dueAt;
    this.bytes = bytes;
    this.traced = opContext.span === undefined ? undefined : opContext;
    this.#bucket = sharedKey && bucketOfRecordKey(sharedKey);
    this.#deadlineMin = earliestFor(round);
  }

  /** @returns false if the round does not fit */
  add(round: Round<I, T>): boolean {
    const { bytes, opContext, phase, sharedKey } = round;
    if (phase !== this.phase || sharedKey === undefined || this.#bucket === undefined) return false;
    if (this.rounds.length === BATCH_ITEMS_MAX || this.bytes + bytes > GROUP_BYTES_MAX)
      return false;
    if (opContext.batch !== this.batch) return false;
    if (opContext.span !== undefined && (this.traced ?? opContext) !== opContext) return false;
    const earliest = Math.min(this.deadline, round.dueAt);
    const deadlineMin = Math.max(this.#deadlineMin, earliestFor(round));
    if (earliest < deadlineMin || !isInBucket(sharedKey, this.#bucket)) return false;
    this.rounds.push(round);
    this.deadline = earliest;
    this.#deadlineMin = deadlineMin;
    this.bytes += bytes;
    if (opContext.span !== undefined) this.traced = opContext;
    return true;
  }
}

function earliestFor<I, T>({ opContext, dueAt, until }: Round<I, T>): Instant {
  const { batch, deadline } = opContext;
  const slackMs = Math.max(0, until - deadline.begunAt) * SLACK_SHARE;
  return dueAt - (batch === undefined ? Math.min(slackMs, SINGLE_SLACK_MS_MAX) : slackMs);
}
