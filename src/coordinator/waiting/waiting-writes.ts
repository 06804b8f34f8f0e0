import { WAITING_VALUE_BYTES_MAX } from "../../core/buckets/bucket.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId, WriteId } from "../../core/ids.ts";
import { forAttempt } from "../../core/in-doubt.ts";
import { TURN_MS, WAITERS_MAX, type TurnRequest } from "../../core/messages/turn.ts";
import type { UnknownReason, Refusal } from "../../core/response.ts";
import { isStillHeld } from "../../core/version/strong/condition.ts";
import type { ClusterModules } from "../../ports/base-modules.ts";
import { awakeNow, sleep, type Instant } from "../../ports/clock.ts";
import type { WriteRequest, WriteResult } from "../../ports/operations.ts";
import type { Replicas } from "../../ports/replicas.ts";
import type { Sequencers } from "../../ports/sequencer.ts";
import type { Admission } from "../admission/admission.ts";
import { ConcurrencyLimit, OVERLOAD_RETRY_AFTER_MS } from "../admission/concurrency-limit.ts";
import { proposingOrder } from "../engine/replica-order.ts";
import { targetOf } from "../target.ts";
import { checkWritable } from "../../core/mirror/mirror.ts";

/**
 * The lowest assumed rate of a client's clock relative to this node's. The reported wait is scaled by it, so that it is
 * not too long by either clock.
 */
const CLOCK_RATE_MIN = 0.9;
/** The part of the timeout that is reserved for the last attempt to write. */
const LAST_WRITE_MS = 500;
/** A new waiter leaves a silent replica at once. An older one keeps its place until the connection is lost. */
const NEW_WAITER_MS = 700;

interface WaitingWritesModules extends ClusterModules {
  readonly admission: Pick<Admission, "timeoutMs">;
  readonly generateWriteId: () => WriteId;
  readonly replicas: Replicas;
  readonly sequencers: Sequencers;
  /** An ordinary write, with the configuration and the admission control of that moment. */
  readonly write: (request: WriteRequest) => Promise<WriteResult>;
}

type Identified = WriteRequest & { readonly writeId: WriteId };

/**
 * A turn that a replica has given. `pass` hands it to the next waiter, if the write fails while the key may be free.
 */
type Turn = { readonly pass: () => void };

/**
 * The coordinator's side of writes with `wait`, which wait for a `strong` key to have no value, as for a lock. It
 * queues at the key's proposer for a turn: a signal that the key looks free and this waiter is first. It then makes an
 * ordinary conditional write, and queues again if that fails. So turns affect only the order, never who holds the key.
 * The wait changes nothing and holds no admission slot, and the write is as short as any other.
 */
export class WaitingWrites {
  readonly #modules: WaitingWritesModules;
  readonly #limit: ConcurrencyLimit;
  /** Each ends one wait for a turn. */
  readonly #waits = new Set<() => void>();
  #isEnded = false;

  constructor(modules: WaitingWritesModules) {
    this.#modules = modules;
    const bounds = { bound: "waitersMax", max: WAITERS_MAX, what: "waiting writes" };
    this.#limit = new ConcurrencyLimit(bounds, modules);
  }

  /** @throws KvError `condition-unmet` if the key still has a value at the timeout; otherwise as a write does */
  async write(request: WriteRequest): Promise<WriteResult> {
    const writeId = request.writeId ?? this.#modules.generateWriteId();
    try {
      checkWaiting(request);
      return await this.#limit.run(request.user, () => this.#writeInTurn({ ...request, writeId }));
    } catch (error) {
      throw forAttempt(error, request.attempt);
    }
  }

  /**
   * Ends all waits with an error that sends the clients to other nodes. They keep their places in the queues, which
   * know them by write id.
   */
  end(): void {
    this.#isEnded = true;
    for (const end of this.#waits) end();
  }

  async #writeInTurn(request: Identified): Promise<WriteResult> {
    const { admission, clock, write } = this.#modules;
    const begun = clock.now();
    const awakeBegun = awakeNow(clock);
    const totalMs = admission.timeoutMs(request.timeoutMs);
    const until = begun + totalMs - Math.min(LAST_WRITE_MS, totalMs / 2);
    for (;;) {
      const turn = await this.#awaitTurn(request, until);
      // The client gets `waitedMs`, and counts its value's TTL from that long after its request. If it were too long,
      // the client would rely on a lock that has expired. So this uses `awakeNow`, which omits suspends and forward
      // steps of the wall clock.
      const waitedMs = Math.floor((awakeNow(clock) - awakeBegun) * CLOCK_RATE_MIN);
      try {
        this.#checkClientStillWaits(request);
        const leftMs = Math.max(1, begun + totalMs - clock.now());
        // However long the wait may be, the write itself gets at most the default timeout.
        const timeoutMs = Math.min(leftMs, admission.timeoutMs(undefined));
        // Write even if no turn was given, because only a majority can say that the condition failed.
        const written = await write({ ...request, timeoutMs });
        // The write returns `waitedMs: 0`, to be replaced here. It returns none if an earlier attempt was applied,
        // because this wait then says nothing about when the TTL began.
        return written.waitedMs === undefined ? written : { ...written, waitedMs };
      } catch (error) {
        if (!isStillHeld(error)) {
          if (typeof turn === "object") turn.pass();
          throw error;
        }
        // The key still has a value. Queue again if there is time; if no replica would queue the write, poll.
        if (turn === "expired" || clock.now() >= until) throw error;
      }
      if (turn === "refused") await sleep(clock, Math.min(TURN_MS, until - clock.now()));
    }
  }

  #checkClientStillWaits({ wait, writeId }: Identified): void {
    if (this.#isEnded) {
      const detail = "this node ended the wait; send the same write id to another node";
      throw new KvError("starting-or-draining", detail, { reason: "draining", writeId });
    }
    wait?.checkAccess?.();
    if (wait?.hasLeft() !== true) return;
    const detail = "the client closed its connection during the wait; nothing was written";
    throw new KvError("write-unavailable", detail, { writeId });
  }

  /**
   * Waits at the key's proposer, or at the next replica if that one fails. The result is `expired` at `until` or after
   * `end()`, and `refused` if all replicas have failed.
   */
  async #awaitTurn(request: Identified, until: Instant): Promise<Turn | "expired" | "refused"> {
    const { clock, clusterConfig, replicas } = this.#modules;
    const { key, preferenceList } = targetOf(clusterConfig(), request);
    // Do not queue for a bucket that is a read-only mirror of another cluster.
    checkWritable(clusterConfig(), request.bucket, "not-applied");
    for (const node of proposingOrder(replicas, preferenceList)) {
      if (this.#isEnded || clock.now() >= until) return "expired";
      const end = await this.#waitAt(node, { key, writeId: request.writeId }, until);
      if (typeof end === "object" || end === "expired") return end;
      // A full queue is reported to the client. After any other failure, try the next replica.
      if (end !== "overloaded") continue;
      const detail = `node '${node}', which queues the waiters of this key, has no capacity for more; retry later`;
      throw new KvError("overloaded", detail, { retryAfterMs: OVERLOAD_RETRY_AFTER_MS });
    }
    return "refused";
  }

  #waitAt(
    node: NodeId,
    waiter: Omit<TurnRequest, "action">,
    until: Instant,
  ): Promise<Turn | Refusal | UnknownReason> {
    const { clock, replicas, sequencers } = this.#modules;
    const sequencer = sequencers.of(node);
    const pass = (): void =>
      sequencer.turn({ ...waiter, action: "pass" }, clock.now() + TURN_MS, () => {});
    return new Promise((resolve) => {
      const finish = (end: Turn | Refusal | UnknownReason): void => {
        this.#waits.delete(giveUp);
        timer.cancel();
        unsubscribe();
        resolve(end);
      };
      const giveUp = (): void => finish("expired");
      const timer = clock.after(until - clock.now(), giveUp);
      const newUntil = clock.now() + NEW_WAITER_MS;
      const unsubscribe = replicas.whileSuspect(node, () => {
        if (clock.now() < newUntil && replicas.witnessesSilence(replicas.self, node))
          finish("deadline");
      });
      this.#waits.add(giveUp);
      sequencer.turn({ ...waiter, action: "wait" }, until, (response) => {
        // A turn that arrives after this node has given up is passed on to the next waiter.
        if (response.kind !== "ok") finish(response.reason);
        else if (this.#waits.has(giveUp)) finish({ pass });
        else pass();
      });
    });
  }
}

/** @throws KvError `parameter-invalid`, `value-too-large` */
function checkWaiting({ condition, content }: WriteRequest): void {
  const isIfAbsent = condition?.ifMatch === undefined && condition?.ifNoneMatch?.[0] === "*";
  if (content === undefined || !isIfAbsent) {
    const detail =
      "a write can only wait for the key to have no value: use wait with If-None-Match: * (ifAbsent) and no If-Match";
    throw new KvError("parameter-invalid", detail);
  }
  if (content.value.length <= WAITING_VALUE_BYTES_MAX) return;
  const detail = `the value has ${content.value.length} bytes, but a write with wait allows ${WAITING_VALUE_BYTES_MAX}`;
  throw new KvError("value-too-large", detail);
}
