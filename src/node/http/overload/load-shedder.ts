import type { Config } from "../../../core/config/config.ts";
import { KvError } from "../../../core/errors.ts";
import { inDoubt } from "../../../core/in-doubt.ts";
import type { Tenant } from "../../../core/limits/tenant-shares.ts";
import type { BacklogModules, BaseModules } from "../../../ports/base-modules.ts";
import { waitInQueue, type Instant, type Timer } from "../../../ports/clock.ts";
import type { FinishedRequest, LimitOptions } from "./adaptive-limit.ts";
import { KeyContention, type KeySlots } from "./key-contention.ts";
import { Lane, type Claim } from "./lane.ts";
import { NewConnections, type NewConnection, type PlainConnection } from "./new-connections.ts";
import { OverloadDetector } from "./overload-detector.ts";

/** Each kind has a lane, because their latencies differ, and a crowd of one kind must not hold up the others. */
const LANES = {
  read: { min: 32, initial: 256, targetMs: 100 },
  write: { min: 32, initial: 128, targetMs: 100 },
  "large-write": { min: 32, initial: 128, targetMs: 500 },
  renewal: { min: 128, initial: 256, targetMs: 250 },
  // Other conditional writes that may release or extend a lock.
  release: { min: 32, initial: 128, targetMs: 100 },
  list: { min: 32, initial: 256, targetMs: 500 },
  "read-batch": { min: 768, initial: 2_048, targetMs: 300 },
  batch: { min: 256, initial: 512, targetMs: 300 },
  transaction: { min: 48, initial: 96, targetMs: 300 },
} as const satisfies Record<string, Omit<LimitOptions, "max">>;

export type RequestKind = keyof typeof LANES;

const UPDATE_MS = 100;
/**
 * A connection is read again only after its response, so this also limits how many requests the next turn parses. It must
 * be far above the connections accepted per turn: a caller that waits for its refusal opens another, which costs more.
 */
const REFUSALS_PER_TURN = 256;
/** The CPU demand from which the process has no time to spare. */
const SATURATED_DEMAND = 0.9;
/** A queue with a shorter delay is no backlog. */
const STANDING_MS = 50;
const NO_SLOTS: KeySlots = [];

// Shared, because a stack trace costs more than the rest of a refusal.
const OVERLOADED = refusal("this node gets more requests than it can serve");
const TIMED_OUT = refusal("timed out in the admission queue behind other requests on this node");

/** Who waits for a request. */
export interface Requester {
  readonly user: Tenant;
  readonly isAbandoned: boolean;
  /** How long its body has waited to be read. */
  readonly queuedMs?: number;
}

export interface Work<T> {
  readonly kind: RequestKind;
  readonly keys: number;
  /** The keys for which it may have to wait. */
  readonly slots?: KeySlots;
  /** The client's timeout, which includes the wait. The node's default starts with the work. */
  readonly timeoutMs: number | undefined;
  /** Gets what is left of the timeout, and how long the request has waited in all. */
  readonly start: (timeoutMs: number | undefined, queuedMs: number) => Promise<T>;
  /** An earlier attempt may have been applied, so the outcome of a refusal is unknown. */
  readonly isRetry?: boolean;
  readonly onRefused: () => void;
}

export type SheddingOptions = Pick<
  Config,
  "loadShedding" | "operationsMax" | "requestTimeoutMs" | "requestTimeoutMaxMs"
>;

interface LoadShedderModules extends BaseModules, BacklogModules {
  /** The share of the time since the previous call in which the event loop needed a core. */
  readonly cpuDemand: () => number;
}

interface Finished extends Claim, FinishedRequest {
  readonly lane: Lane;
}

/**
 * Admission control for the client requests of one process (docs/design/020-overload.md).
 *
 * It starts only as many requests as finish promptly, and queues the rest. So the steps of started requests, messages
 * of peers and health probes, none of which pass here, never wait behind much work. It refuses requests only once
 * `OverloadDetector` finds that waiting has failed.
 *
 * Invariant: a refused request never starts, so its outcome is `not-applied`.
 */
export class LoadShedder {
  readonly #options: SheddingOptions;
  readonly #modules: LoadShedderModules;
  readonly #lanes = new Map<RequestKind, Lane>();
  /** For the requests with a hot key, which would otherwise take all places of their kind. */
  readonly #hotLanes = new Map<RequestKind, Lane>();
  readonly #contention = new KeyContention();
  readonly #detector = new OverloadDetector();
  readonly #connections: NewConnections;
  /** These keep their place until the end of a turn, which limits how many requests one turn starts. */
  #finished: Finished[] = [];
  readonly #refusals: ((error: KvError) => void)[] = [];
  #isTurnEnding = false;
  #timer: Timer | undefined;
  /** The requests that run or wait. */
  #present = 0;
  /** Since the last update. */
  #wasUsed = false;
  /** The lanes' part of `kv_queued_requests`, which also counts the waits for memory budgets. */
  #reportedQueued = 0;

  constructor(options: SheddingOptions, modules: LoadShedderModules) {
    this.#options = options;
    this.#modules = modules;
    this.#connections = new NewConnections(this.#detector, () => this.#countRefusal("connection"));
    // Creates the series, so that the first overload shows as an increase.
    for (const kind of [...Object.keys(LANES), "connection"])
      modules.telemetry.metrics.shedRequests.with(kind).add(0);
  }

  /** @throws what `work.start` throws, or KvError `overloaded` */
  run<T>(requester: Requester, work: Work<T>): Promise<T> {
    if (this.#options.loadShedding === "off")
      return work.start(work.timeoutMs, requester.queuedMs ?? 0);
    const { kind, slots = NO_SLOTS } = work;
    if (this.isRefusing(kind, requester, slots)) return this.#reject(work, OVERLOADED);
    const now = this.#modules.clock.now();
    const lane = this.#laneOf(kind, slots);
    const claim = { keys: Math.max(1, work.keys), user: requester.user };
    if (this.#timer === undefined) this.#startUpdates();
    this.#present += 1;
    this.#contention.add(slots, 1);
    return lane.enter(claim)
      ? this.#start(requester, work, { claim, lane, leftMs: work.timeoutMs, since: now, now })
      : this.#queue(requester, work, { claim, lane, since: now });
  }

  /** Whether {@link run} would refuse such a request. A route that asks first can skip parsing it, and {@link refuse}. */
  isRefusing(kind: RequestKind, { user }: Requester, slots: KeySlots): boolean {
    const { allowance, isOverloaded } = this.#detector;
    return isOverloaded && this.#laneOf(kind, slots).isFullFor(user, allowance);
  }

  /** Counts a refusal, and calls `respond` when it is its turn. */
  refuse(kind: RequestKind, respond: (error: KvError) => void): void {
    this.#countRefusal(kind);
    this.#refusals.push(respond);
    this.#endTurnSoon();
  }

  /** Decides when the TLS handshake of a new connection begins. */
  queueHandshake(connection: NewConnection): void {
    if (this.#options.loadShedding === "off") return connection.begin();
    const now = (): Instant => this.#modules.clock.now();
    this.#connections.queue(connection, now, () => this.#endTurnSoon());
    if (this.#timer === undefined) this.#startUpdates();
  }

  /** For a new connection without TLS. @returns false if the caller must reset it */
  admitPlain(connection: PlainConnection): boolean {
    if (this.#options.loadShedding === "off") return true;
    const isAdmitted = this.#connections.admitPlain(connection, () => this.#modules.clock.now());
    if (this.#timer === undefined && this.#connections.isFlooded) this.#startUpdates();
    return isAdmitted;
  }

  /** The node has closed a new connection, because it has too many. */
  countClosedConnection(): void {
    this.#detector.count("lost");
  }

  closeQueuedConnections(): void {
    this.#connections.closeAll();
  }

  #countRefusal(kind: RequestKind | "connection"): void {
    this.#modules.telemetry.metrics.shedRequests.with(kind).add();
    this.#detector.count("refused");
  }

  #laneOf(kind: RequestKind, slots: KeySlots): Lane {
    const lanes = this.#contention.isHot(slots) ? this.#hotLanes : this.#lanes;
    let lane = lanes.get(kind);
    if (lane === undefined)
      lanes.set(kind, (lane = new Lane({ ...LANES[kind], max: this.#options.operationsMax })));
    return lane;
  }

  async #queue<T>(
    requester: Requester,
    work: Work<T>,
    { claim, lane, since }: { claim: Claim; lane: Lane; since: Instant },
  ): Promise<T> {
    const { clock } = this.#modules;
    const { slots = NO_SLOTS, timeoutMs } = work;
    const until = since + this.#waitMsMax(requester, work, lane);
    const hasEntered = await waitInQueue(clock, until, (onEnd) => lane.wait(claim, since, onEnd));
    const { isOverloaded } = this.#detector;
    // A caller that has only half-closed its connection looks the same, so it is served if the node can afford that.
    if (hasEntered && !(isOverloaded && requester.isAbandoned)) {
      const now = clock.now();
      const leftMs = timeoutMs === undefined ? undefined : Math.max(1, timeoutMs - (now - since));
      return await this.#start(requester, work, { claim, lane, leftMs, since, now });
    }
    if (hasEntered) lane.release(claim);
    this.#contention.add(slots, -1);
    this.#present -= 1;
    // In overload, an eviction is a refusal, and no further proof.
    if (hasEntered || !isOverloaded) this.#detector.count("lost");
    return await this.#reject(work, isOverloaded ? OVERLOADED : TIMED_OUT);
  }

  /** Infinity for most requests, which then need no timer: `#update` evicts those that have waited the longest allowed. */
  #waitMsMax({ queuedMs = 0 }: Requester, { kind, timeoutMs }: Work<unknown>, lane: Lane): number {
    const leftMs = this.#options.requestTimeoutMaxMs - queuedMs;
    if (timeoutMs === undefined) return queuedMs > 0 ? leftMs : Infinity;
    // A request that started without time to finish would end with an unknown outcome.
    const totalMs = Math.min(timeoutMs, leftMs);
    return totalMs - Math.min(totalMs / 2, lane.limit.latencyMs + LANES[kind].targetMs);
  }

  #start<T>(
    requester: Requester,
    { slots = NO_SLOTS, start }: Work<T>,
    place: { claim: Claim; lane: Lane; leftMs: number | undefined; since: Instant; now: Instant },
  ): Promise<T> {
    const { claim, lane, leftMs, since, now: startedAt } = place;
    const { keys, user } = claim;
    const timeoutMs = leftMs ?? this.#options.requestTimeoutMs;
    const { running } = lane;
    const finish = (isServed: boolean): void => {
      this.#finished.push({ isServed, keys, lane, running, startedAt, timeoutMs, user });
      this.#contention.add(slots, -1);
      this.#present -= 1;
      this.#wasUsed = true;
      if (requester.isAbandoned) this.#detector.count("lost");
      else if (isServed) this.#detector.count("served");
      this.#endTurnSoon();
    };
    try {
      const result = start(leftMs, (requester.queuedMs ?? 0) + startedAt - since);
      result.then(
        () => finish(true),
        (error: unknown) => finish(isVerdict(error)),
      );
      return result;
    } catch (error) {
      finish(false);
      throw error;
    }
  }

  #reject({ isRetry, kind, onRefused }: Work<unknown>, error: KvError): Promise<never> {
    onRefused();
    return new Promise((_, reject) => {
      this.refuse(kind, () => reject(isRetry === true ? inDoubt(error) : error));
    });
  }

  #endTurnSoon(): void {
    if (this.#isTurnEnding) return;
    this.#isTurnEnding = true;
    this.#modules.clock.soon(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    const now = this.#modules.clock.now();
    const finished = this.#finished;
    this.#isTurnEnding = false;
    this.#finished = [];
    for (const one of finished) one.lane.limit.observe(one, now);
    for (const respond of this.#refusals.splice(0, REFUSALS_PER_TURN)) respond(OVERLOADED);
    for (const one of finished) one.lane.release(one);
    const hasBegun = this.#connections.beginOne(finished.length, now);
    if (hasBegun || this.#refusals.length > 0) this.#endTurnSoon();
  };

  #startUpdates(): void {
    this.#modules.cpuDemand();
    this.#scheduleUpdate();
  }

  #scheduleUpdate(): void {
    this.#timer = this.#modules.clock.after(UPDATE_MS, () => this.#update());
  }

  #update(): void {
    const { backlog, clock, cpuDemand, telemetry } = this.#modules;
    const now = clock.now();
    const lanes = [...this.#lanes.values(), ...this.#hotLanes.values()];
    const delayMs = Math.max(...[this.#connections, ...lanes].map((one) => one.delayMs(now)));
    this.#connections.countLost(now);
    const hasWaitingFailed = this.#detectOverload(delayMs, now);
    const { isOverloaded } = this.#detector;
    const isSaturated = cpuDemand() >= SATURATED_DEMAND;
    if (isOverloaded || (isSaturated && delayMs >= STANDING_MS))
      backlog?.note(isOverloaded ? "overloaded" : "saturated", now);
    const { requestTimeoutMaxMs } = this.#options;
    for (const lane of lanes) {
      lane.evictQueuedBefore(
        now - (hasWaitingFailed ? 2 * lane.limit.latencyMs : requestTimeoutMaxMs),
      );
      lane.update(isSaturated, now);
    }
    this.#connections.shedQueuedBefore(hasWaitingFailed ? now : now - requestTimeoutMaxMs);
    this.#connections.update(isSaturated, now);
    const queued = lanes.reduce((sum, one) => sum + one.queued, 0);
    telemetry.metrics.queuedRequests.with().add(queued - this.#reportedQueued);
    this.#reportedQueued = queued;
    if (this.#connections.queued > 0) this.#endTurnSoon();
    // An idle node has no timer.
    const isUsed = this.#wasUsed || this.#present + this.#connections.queued > 0;
    this.#wasUsed = false;
    if (isUsed || isOverloaded || this.#connections.isFlooded) this.#scheduleUpdate();
    else this.#timer = undefined;
  }

  /** @returns whether waiting has just failed */
  #detectOverload(delayMs: number, now: Instant): boolean {
    const { log } = this.#modules.telemetry;
    const wasOverloaded = this.#detector.isOverloaded;
    const hasFailed = this.#detector.update(delayMs, now);
    const { isOverloaded } = this.#detector;
    if (isOverloaded && !wasOverloaded)
      log.warn(
        { requests: this.#present },
        "the node is overloaded, and refuses some requests with 429",
      );
    if (wasOverloaded && !isOverloaded) log.info({}, "the node is no longer overloaded");
    return hasFailed;
  }
}

function refusal(cause: string): KvError {
  return new KvError("overloaded", `${cause}; retry later`, { retryAfterMs: 1_000 });
}

/** Whether the replicas have rejected the request, which takes as long as applying it. */
function isVerdict(error: unknown): boolean {
  return error instanceof KvError && (error.status === 409 || error.status === 412);
}
