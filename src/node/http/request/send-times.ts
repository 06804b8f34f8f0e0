import process from "node:process";
import type { Duplex } from "node:stream";
import { RETRY_HORIZON_MS } from "../../../core/attempts/attempt.ts";
import type { Clock, Instant } from "../../../ports/clock.ts";
import { Worker } from "../../background/worker.ts";
import { PauseDetector, STALL_MS_MIN } from "../../io/pause-detector.ts";

// Estimates how long ago a client may have sent a request, so that one which waited in a socket while this process was
// paused is not taken for new. `SendTimes` explains how. The functions after it carry an estimate from one process of
// a node to another: from the main process to a worker with a connection, and back with a relayed request.

const TICK_MS = 1_000;
/** A longer interval between two ticks was a pause, during which connections may have piled up. */
const PAUSE_MS_MIN = 2 * TICK_MS;
/** The time to accept and read those connections. A turn of the event loop accepts only a few. */
const TICKS_AFTER_PAUSE = 5;
const BACKLOG_MS = TICKS_AFTER_PAUSE * TICK_MS;

/**
 * Gives each request a lower bound on when its client sent it, `sentAfter` (docs/design/017-write-ids.md).
 *
 * Replicas remember write ids for a limited time, so they must know how old an attempt may be. For example, a PUT
 * arrives while this process is frozen. Its client times out, retries it on another node, and later overwrites the key.
 * An hour later the process resumes and reads the PUT. If that counted as new, no replica would recognise its id, and
 * it would overwrite the later value.
 *
 * The time at which a request is read says nothing about this. But a request was sent after the previous response on
 * its connection, and a new connection was opened after this process last read all of its sockets. A tick every second
 * tracks the latter, and detects pauses.
 *
 * The bound covers only the last hop: behind a proxy, the "client" is the proxy. A request that stalled in the proxy,
 * and then arrives on a new or recently used connection, looks as if it had just been sent. Nothing here can detect
 * that, because requests carry no send time. Such an attempt is still harmless while the replicas remember its write
 * id: for 10 minutes, or less under a very high write rate or after a resync or rebalance. After that it may count as
 * a new write, and overwrite a later value. So a proxy's timeouts must keep it from holding a request for that long.
 */
export class SendTimes extends Worker {
  /** For each connection, the time after which its next request must have been sent. */
  readonly #nextRequestAfter = new WeakMap<Duplex, Instant>();
  readonly #heldUp = new WeakMap<Duplex, Arrival>();
  /** Everything that had reached this machine by then has been read. */
  #allReadAt: Instant;
  #tickedAt: Instant;
  /** After a pause: the ticks until the backlog counts as read. `#allReadAt` does not advance before then. */
  #backlogTicksLeft = 0;
  /** Detects stalls: pauses that may be too short to affect `sentAfter`, but not for a client to give up. */
  readonly #stalls: PauseDetector;
  /** In a worker process: the end of the main process's latest stall. */
  #inheritedStallEndedAt: Instant = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    super({ clock }, { name: undefined, run: async () => this.#tick(), everyMs: TICK_MS });
    this.#allReadAt = clock.now();
    this.#tickedAt = this.#allReadAt;
    this.#stalls = new PauseDetector(clock);
  }

  override start(): void {
    super.start();
    this.#stalls.start();
  }

  override stop(): void {
    super.stop();
    this.#stalls.stop();
  }

  connected(socket: Duplex): void {
    this.#nextRequestAfter.set(socket, this.#allReadAt);
  }

  /** The process begins to read a connection. If that has waited since `share`, then so may its first request. */
  dequeued(socket: Duplex, shared: SharedArrival): void {
    const arrival = receivedArrival(shared, this.now());
    if (arrival.stallEndedAt !== undefined) this.#heldUp.set(socket, arrival);
  }

  /** @returns undefined unless this is the first request on a connection that has waited */
  takeHeldUp(socket: Duplex): Arrival | undefined {
    const arrival = this.#heldUp.get(socket);
    if (arrival !== undefined) this.#heldUp.delete(socket);
    return arrival;
  }

  /** The arrival of a connection that this process accepts now, and then queues or hands to a worker process. */
  share(): SharedArrival {
    const now = this.now();
    return sharedArrival(
      {
        receivedAt: now,
        sentAfter: this.#allReadAt,
        showsDelay: this.isAfterPause(now),
        stallEndedAt: this.stallEndedAt(now),
      },
      now,
    );
  }

  /**
   * Called in a worker process with the result of `share`. Its connections wait in the main process's listener first,
   * so a pause of that process counts as one of its own.
   */
  inherit(shared: SharedArrival): void {
    const { sentAfter, showsDelay, stallEndedAt } = receivedArrival(shared, this.now());
    if (stallEndedAt !== undefined)
      this.#inheritedStallEndedAt = Math.max(this.#inheritedStallEndedAt, stallEndedAt);
    this.#allReadAt = Math.min(this.#allReadAt, sentAfter);
    if (showsDelay) this.#backlogTicksLeft = TICKS_AFTER_PAUSE;
  }

  /** A client that does not pipeline sends its next request after this response. */
  responding(socket: Duplex): void {
    this.#nextRequestAfter.set(socket, this.clock.now());
  }

  /**
   * The time of the connection's previous response. On a connection that has been idle for long, that would make a
   * fresh request look very old. So the bound is raised to `RETRY_HORIZON_MS` (a minute) before the sockets were last
   * read, which allows for that much delay in the network.
   */
  sentAfter(socket: Duplex): Instant {
    const usedAt = this.#nextRequestAfter.get(socket) ?? this.#allReadAt;
    return Math.max(usedAt, this.#allReadAt - RETRY_HORIZON_MS);
  }

  /** Whether a request that is read now may have waited in its socket during a pause. */
  isAfterPause(now: Instant): boolean {
    return this.#backlogTicksLeft > 0 || now - this.#tickedAt >= PAUSE_MS_MIN;
  }

  /** When the latest stall ended; undefined once the requests that piled up in it have been read. */
  stallEndedAt(now: Instant): Instant | undefined {
    const endedAt = Math.max(this.#stalls.pauseEndedAt(now), this.#inheritedStallEndedAt);
    return now - endedAt < BACKLOG_MS ? endedAt : undefined;
  }

  now(): Instant {
    return this.clock.now();
  }

  #tick(): void {
    // Without a pause, the event loop has polled the sockets since the previous tick. So `#allReadAt` advances to that
    // tick, not to this one.
    const now = this.clock.now();
    if (now - this.#tickedAt >= PAUSE_MS_MIN) this.#backlogTicksLeft = TICKS_AFTER_PAUSE;
    else if (this.#backlogTicksLeft > 0) this.#backlogTicksLeft -= 1;
    else this.#allReadAt = this.#tickedAt;
    this.#tickedAt = now;
  }
}

/** What is known about the age of a request or a connection. */
interface Arrival {
  /** When the first of the node's processes got it. */
  readonly receivedAt: Instant;
  /** A lower bound on when the client sent it: see `SendTimes`. */
  readonly sentAfter: Instant;
  /**
   * There is a sign of delay, such as a pause of a process, so it may really be as old as `sentAfter` allows. Only then
   * does `ReusedNames` rely on that bound to refuse a request.
   */
  readonly showsDelay: boolean;
  /** The end of a stall through which it may have waited. */
  readonly stallEndedAt?: Instant | undefined;
}

/** An `Arrival` on its way to another process. Its times are on the monotonic clock that all processes share. */
export interface SharedArrival {
  readonly receivedAtMs: number;
  readonly sentAfterMs: number;
  readonly sharedAtMs: number;
  readonly stallEndedAtMs: number | undefined;
  readonly showsDelay: boolean;
}

/** Prepares an arrival for another process. */
export function sharedArrival(
  { receivedAt, sentAfter, showsDelay, stallEndedAt }: Arrival,
  now: Instant,
): SharedArrival {
  const sharedAtMs = machineMonotonicMs();
  const receivedAtMs = sharedAtMs - (now - receivedAt);
  const sentAfterMs = sharedAtMs - (now - sentAfter);
  const stallEndedAtMs = stallEndedAt === undefined ? undefined : sharedAtMs - (now - stallEndedAt);
  return { receivedAtMs, sentAfterMs, sharedAtMs, stallEndedAtMs, showsDelay };
}

/** Either process may have been paused while the arrival was passed on. */
export function receivedArrival(shared: SharedArrival, now: Instant): Arrival {
  const nowMs = machineMonotonicMs();
  const showsDelay = shared.showsDelay || nowMs - shared.sharedAtMs >= PAUSE_MS_MIN;
  const receivedAt = now - (nowMs - shared.receivedAtMs);
  const stallEndedAtMs = nowMs - shared.sharedAtMs >= STALL_MS_MIN ? nowMs : shared.stallEndedAtMs;
  const stallEndedAt = stallEndedAtMs === undefined ? undefined : now - (nowMs - stallEndedAtMs);
  return { receivedAt, sentAfter: now - (nowMs - shared.sentAfterMs), showsDelay, stallEndedAt };
}

function machineMonotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
