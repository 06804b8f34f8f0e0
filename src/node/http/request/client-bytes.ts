import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { KvError, type Outcome } from "../../../core/errors.ts";
import { ByteBudget } from "../../../core/limits/byte-budget.ts";
import { waitInQueue, type Clock } from "../../../ports/clock.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { TenantShares, type Tenant } from "../../../core/limits/tenant-shares.ts";

/**
 * Bodies and responses up to this size are not counted, because the connection limit caps their total. A response that
 * is queued behind others is counted whatever its size.
 */
export const UNCOUNTED_BYTES_MAX = 16 * 1024;
const RETRY_AFTER_MS = 1_000;
/**
 * The share of `clientBytesMax` for bodies that are starting to arrive, queued for writing, or being written. Other
 * bodies are not read yet, which applies backpressure to their clients.
 */
const RESERVATIONS_SHARE = 1 / 8;
/** A body that takes longer to arrive releases its reservation, so that a slow client cannot block others. */
const ARRIVAL_MS_MAX = 1_000;

/** The processes of a node can together exceed the budget by what they take in this time. */
const REPORT_MS = 20;

/** Bytes by user. A user may appear several times. */
export type HeldBytes = readonly (readonly [Tenant, number])[];

export interface LargeBody {
  readonly bytes: number;
  /** The client's timeout. */
  readonly timeoutMs: number | undefined;
  /** The outcome to report if the byte budget is exhausted. */
  readonly refused: Outcome;
}

interface Unsent {
  readonly writableLength: number;
  readonly socket: Duplex | null;
  once(event: "finish", then: () => void): unknown;
}

/**
 * Limits the memory whose lifetime clients control: the bodies of requests in progress, and responses that clients have
 * not read yet. It has two limits, both shared fairly between users:
 *
 * - `#held` counts the bytes that are in memory. At `clientBytesMax`, further large bodies and responses are rejected.
 * - `#reservations` is a smaller budget in which a large body reserves its announced size before it is read. Bodies
 *   wait for it, so that a burst of uploads is slowed down instead of rejected.
 */
export class ClientBytes {
  readonly #heldBytesMax: number;
  readonly #timeoutMsMax: number;
  readonly #reservations: ByteBudget;
  readonly #clock: Clock;
  readonly #telemetry: Telemetry;
  readonly #held = new TenantShares();
  /** With workers, `#held` is the sum of these two. */
  readonly #heldHere = new TenantShares();
  #heldElsewhere: HeldBytes = [];
  #report: ((held: HeldBytes) => void) | undefined;
  #reportTimer: NodeJS.Timeout | undefined;
  /** Unsent response bytes per connection and user. A proxy sends the requests of many users on one connection. */
  readonly #responses = new Map<Duplex, Map<Tenant, number>>();

  constructor(
    {
      clientBytesMax,
      requestTimeoutMaxMs,
    }: { readonly clientBytesMax: number; readonly requestTimeoutMaxMs: number },
    { clock, telemetry }: { readonly clock: Clock; readonly telemetry: Telemetry },
  ) {
    this.#heldBytesMax = clientBytesMax;
    this.#timeoutMsMax = requestTimeoutMaxMs;
    this.#reservations = new ByteBudget(clientBytesMax * RESERVATIONS_SHARE);
    this.#clock = clock;
    this.#telemetry = telemetry;
  }

  /**
   * Makes this one budget with those of the node's other processes. Fixed shares would reject an uneven load that fits.
   * @param readers how many processes divide the reservations
   */
  share(report: (held: HeldBytes) => void, readers = 1): void {
    this.#report = report;
    this.#reservations.resize((this.#heldBytesMax * RESERVATIONS_SHARE) / readers);
  }

  setHeldElsewhere(held: HeldBytes): void {
    for (const [user, bytes] of this.#heldElsewhere) this.#held.add(user, -bytes);
    for (const [user, bytes] of held) this.#held.add(user, bytes);
    this.#heldElsewhere = held;
  }

  #hold(user: Tenant, bytes: number): void {
    this.#held.add(user, bytes);
    if (this.#report === undefined || bytes === 0) return;
    this.#heldHere.add(user, bytes);
    if (this.#reportTimer !== undefined) return;
    this.#reportTimer = setTimeout(() => {
      this.#reportTimer = undefined;
      this.#report?.(this.#heldHere.entries());
    }, REPORT_MS);
  }

  /**
   * Returns an error if the budget is exhausted, not counting the `ownBytes` that this request already holds.
   * @param outcome the outcome to report in the error
   */
  refusal(outcome: Outcome, user: Tenant, ownBytes = 0): KvError | undefined {
    // The size of the next body or response is not checked: it is admitted if one more byte fits. `#held` includes
    // `ownBytes`, so they are subtracted, and a request never blocks itself.
    if (this.#held.admits(user, 1 - ownBytes, this.#heldBytesMax)) return undefined;
    return this.#overloaded(outcome);
  }

  #overloaded(outcome: Outcome): KvError {
    this.#telemetry.metrics.refused.with("clientBytesMax").add();
    return new KvError(
      "overloaded",
      "this node's memory budget for request and response bodies is full; retry later or use another node",
      {
        outcome,
        retryAfterMs: RETRY_AFTER_MS,
      },
    );
  }

  /**
   * Waits until this request's body may be read. A waiting body uses no memory here.
   * @returns an idempotent function that releases the reservation
   * @throws KvError `overloaded` if no budget becomes available in time
   */
  async reserve(request: IncomingMessage, body: LargeBody, user: Tenant): Promise<() => void> {
    const refusal = this.refusal(body.refused, user);
    if (refusal !== undefined) throw refusal;
    if (!this.#reservations.enter(body.bytes, user)) await this.#waitForBudget(request, body, user);
    let isReserved = true;
    const release = (): void => {
      clearTimeout(slowTimer);
      if (isReserved) this.#reservations.leave(body.bytes, user);
      isReserved = false;
    };
    // The bytes that a slow body does send still count in `#held`. A complete body keeps its reservation until its
    // request has been handled.
    const slowTimer = setTimeout(() => {
      if (!request.complete) release();
    }, ARRIVAL_MS_MAX);
    return release;
  }

  async #waitForBudget(
    request: IncomingMessage,
    { bytes, timeoutMs, refused }: LargeBody,
    user: Tenant,
  ): Promise<void> {
    const until = this.#clock.now() + Math.min(timeoutMs ?? Infinity, this.#timeoutMsMax);
    let hasClosed = false;
    const queued = this.#telemetry.metrics.queuedRequests.with();
    queued.add(1);
    const isAdmitted = await waitInQueue(this.#clock, until, (onEnd) => {
      const leave = this.#reservations.wait(bytes, () => onEnd(true), user);
      request.once("close", () => {
        hasClosed = true;
        onEnd(false);
        leave();
      });
      return leave;
    });
    queued.add(-1);
    if (isAdmitted) return;
    throw hasClosed
      ? new KvError("request-invalid", "the client disconnected before its body was read")
      : this.#overloaded(refused);
  }

  holdBody(bytes: number, user: Tenant): void {
    this.#hold(user, bytes);
  }

  releaseBody(bytes: number, user: Tenant): void {
    this.#hold(user, -bytes);
  }

  /** Counts the unsent part of a complete response until the client has read it. */
  holdUnsent(response: Unsent, connection: Duplex, user: Tenant): void {
    const bytes = response.writableLength;
    if (!isCounted(bytes, response) || connection.destroyed) return;
    this.holdResponse(connection, bytes, user);
    response.once("finish", () => this.releaseResponse(connection, bytes, user));
  }

  holdResponse(connection: Duplex, bytes: number, user: Tenant): void {
    this.#hold(user, bytes);
    const unsent = this.#responses.get(connection) ?? new Map<Tenant, number>();
    this.#responses.set(connection, unsent.set(user, (unsent.get(user) ?? 0) + bytes));
  }

  releaseResponse(connection: Duplex, bytes: number, user: Tenant): void {
    const unsent = this.#responses.get(connection);
    // `connectionClosed` has released these bytes already.
    if (unsent === undefined) return;
    this.#hold(user, -bytes);
    unsent.set(user, (unsent.get(user) ?? 0) - bytes);
  }

  /**
   * Releases the unsent responses of a closed connection. node:http emits no event for a response that was still
   * queued.
   */
  connectionClosed(connection: Duplex): void {
    for (const [user, bytes] of this.#responses.get(connection) ?? []) this.#hold(user, -bytes);
    this.#responses.delete(connection);
  }
}

export function isCounted(bytes: number, response: Unsent): boolean {
  return bytes > UNCOUNTED_BYTES_MAX || isQueued(response);
}

/** The response is queued behind earlier ones on its connection. Many small responses can accumulate this way. */
export function isQueued(response: Unsent): boolean {
  return response.socket === null;
}
