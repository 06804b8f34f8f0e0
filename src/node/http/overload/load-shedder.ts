import { KvError } from "../../../core/errors.ts";
import { inDoubt } from "../../../core/in-doubt.ts";
import type { Tenant } from "../../../core/limits/tenant-shares.ts";
import type { BacklogModules, BaseModules } from "../../../ports/base-modules.ts";
import type { Instant, Timer } from "../../../ports/clock.ts";
import type { RawConnection } from "../../io/raw-connections.ts";
import type { FinishedRequest, LimitOptions } from "./adaptive-limit.ts";
import { KeyContention, type KeySlots } from "./key-contention.ts";
import { Lane, type Claim } from "./lane.ts";
import { NewConnections, type SheddingOptions } from "./new-connections.ts";
import { OverloadDetector, STANDING_MS, type Accepts } from "./overload-detector.ts";

/** Each kind has a lane, because their latencies differ, and a crowd of one kind must not hold up the others. */
const LANES = {
  read: { min: 32, initial: 256, targetDelayMs: 100 },
  write: { min: 32, initial: 128, targetDelayMs: 100 },
  "large-write": { min: 32, initial: 128, targetDelayMs: 500 },
  renewal: { min: 128, initial: 256, targetDelayMs: 250 },
  // Other conditional writes that may release or extend a lock.
  release: { min: 32, initial: 128, targetDelayMs: 100 },
  list: { min: 32, initial: 256, targetDelayMs: 500 },
  "read-batch": { min: 768, initial: 2_048, targetDelayMs: 300 },
  batch: { min: 256, initial: 512, targetDelayMs: 300 },
  transaction: { min: 48, initial: 96, targetDelayMs: 300 },
} as const satisfies Record<string, LimitOptions>;

export type RequestKind = keyof typeof LANES;

const UPDATE_MS = 100;
/** A connection is read again only after its response, so this also limits how many requests the next turn parses. */
const REFUSALS_PER_TURN = 64;
/** What a turn may spend on refusals, and again on new connections. A started request needs a dozen turns to finish. */
const TURN_SHARE_MS = 5;
/** A queue also stands behind a frozen peer, but the process then has time to spare. */
const BACKLOG_UTILISATION = 0.9;
const NO_SLOTS: KeySlots = [];

// Shared, because a stack trace costs more than the rest of a refusal.
const OVERLOADED = refusal("this node gets more requests than it can serve");
const TIMED_OUT = refusal("timed out in the admission queue behind other requests on this node");

/** Who waits for a request. */
export interface Requester {
  readonly user: Tenant;
  readonly reusesConnection: boolean;
  readonly isAbandoned: boolean;
}

export interface Work<T> {
  readonly kind: RequestKind;
  readonly keys: number;
  /** The keys for which it may have to wait. */
  readonly slots?: KeySlots;
  /** The client's timeout, which includes the wait. The node's default starts with the work. */
  readonly timeoutMs: number | undefined;
  readonly start: (timeoutMs: number | undefined) => Promise<T>;
  /** An earlier attempt may have been applied, so the outcome of a refusal is unknown. */
  readonly isRetry?: boolean;
  readonly onRefused: () => void;
}

interface LoadShedderModules extends BaseModules, BacklogModules {
  /** The share of the time since the previous call in which the event loop was busy. */
  readonly utilisation: () => number;
  /** How many client connections are open. */
  readonly connections: () => number;
  readonly accepts?: () => Accepts;
  readonly reachableMembers?: () => number;
  readonly isAfterPause?: (now: Instant) => boolean;
}

interface Finished extends Claim, FinishedRequest {
  readonly lane: Lane;
}

/**
 * Admission control by delay, for the client requests of one process (docs/design/020-overload.md).
 *
 * It starts only as many requests as finish promptly, and queues the rest. So the steps of started requests, messages
 * of peers and health probes, none of which pass here, never wait behind much work. It refuses requests only once
 * `OverloadDetector` finds that the queue will not limit itself.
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
  #updatedAt: Instant = 0;
  #wasUsed = false;

  constructor(options: SheddingOptions, modules: LoadShedderModules) {
    this.#options = options;
    this.#modules = modules;
    this.#connections = new NewConnections(options, this.#detector, (count) => {
      modules.telemetry.metrics.shedRequests.with("connection").add(count);
      this.#detector.count("refused");
    });
    // Creates the series, so that the first overload shows as an increase.
    for (const kind of [...Object.keys(LANES), "connection"])
      modules.telemetry.metrics.shedRequests.with(kind).add(0);
  }

  /** @throws what `work.start` throws, or KvError `overloaded` */
  run<T>(requester: Requester, work: Work<T>): Promise<T> {
    const { kind, slots = NO_SLOTS } = work;
    if (this.isRefusing(kind, requester, slots)) return this.#reject(work, OVERLOADED);
    const now = this.#modules.clock.now();
    const lane = this.#laneOf(kind, slots);
    const claim = { keys: Math.max(1, work.keys), user: requester.user };
    this.#wasUsed = true;
    if (this.#timer === undefined) this.#startUpdates(now);
    this.#detector.arrived(requester);
    this.#contention.add(slots, 1);
    return lane.enter(claim)
      ? this.#start(work, { claim, lane, leftMs: work.timeoutMs, now })
      : this.#queue(requester, work, { claim, lane, since: now });
  }

  /** Whether {@link run} would refuse such a request. A route that asks first can skip parsing it, and {@link refuse}. */
  isRefusing(kind: RequestKind, { reusesConnection, user }: Requester, slots: KeySlots): boolean {
    const { isOverloaded, waitMs } = this.#detector;
    if (!isOverloaded) return false;
    const lane = this.#laneOf(kind, slots);
    if (!this.#connections.areScarce) return lane.isFullFor(user, { keysMax: Infinity, waitMs });
    // A refusal frees a connection, which costs both sides far less than opening another. A request on a new one has
    // already waited to be read, and its caller may be gone.
    const keysMax = reusesConnection ? this.#modules.connections() / 3 : lane.limit.keys / 2;
    return lane.isFullFor(user, { keysMax: Math.max(LANES[kind].min, keysMax), waitMs });
  }

  /** Counts a refusal, and calls `respond` when it is its turn. */
  refuse(kind: RequestKind, respond: (error: KvError) => void): void {
    this.#modules.telemetry.metrics.shedRequests.with(kind).add();
    this.#detector.count("refused");
    this.#refusals.push(respond);
    this.#endTurnSoon();
  }

  /** Whether a client that has to reconnect now would add to an overload. */
  get needsConnections(): boolean {
    return (
      this.#detector.isOverloaded || (this.#timer !== undefined && this.#connections.areScarce)
    );
  }

  queueConnection(connection: RawConnection): void {
    const now = this.#modules.clock.now();
    this.#connections.queue(connection, now);
    if (this.#timer === undefined) this.#startUpdates(now);
    this.#endTurnSoon();
  }

  resetQueuedConnections(): void {
    this.#connections.resetOldest(Infinity);
  }

  #laneOf(kind: RequestKind, slots: KeySlots): Lane {
    const lanes = this.#contention.isHot(slots) ? this.#hotLanes : this.#lanes;
    let lane = lanes.get(kind);
    if (lane === undefined) lanes.set(kind, (lane = new Lane(LANES[kind])));
    return lane;
  }

  async #queue<T>(
    requester: Requester,
    work: Work<T>,
    { claim, lane, since }: { claim: Claim; lane: Lane; since: Instant },
  ): Promise<T> {
    const { clock } = this.#modules;
    const { kind, slots = NO_SLOTS, timeoutMs } = work;
    let timer: Timer | undefined;
    const hasEntered = await new Promise<boolean>((resolve) => {
      const evict = lane.wait(claim, since, resolve);
      if (timeoutMs === undefined) return;
      // A request that started without time to finish would end with an unknown outcome.
      const reservedMs = Math.min(timeoutMs / 2, lane.limit.targetMs + LANES[kind].targetDelayMs);
      const waitMs = Math.min(timeoutMs - reservedMs, this.#options.requestTimeoutMaxMs);
      timer = clock.after(waitMs, evict);
    });
    timer?.cancel();
    const isAbandoned = hasEntered && requester.isAbandoned;
    if (isAbandoned) this.#detector.count("abandoned");
    // A caller that has only half-closed its connection looks the same, so it is served if the node can afford that.
    if (hasEntered && !(isAbandoned && this.#detector.isOverloaded)) {
      const now = clock.now();
      const leftMs = timeoutMs === undefined ? undefined : Math.max(1, timeoutMs - (now - since));
      return await this.#start(work, { claim, lane, leftMs, now });
    }
    if (hasEntered) lane.release(claim);
    this.#contention.add(slots, -1);
    this.#detector.left();
    return await this.#reject(work, this.#detector.isOverloaded ? OVERLOADED : TIMED_OUT);
  }

  #start<T>(
    { slots = NO_SLOTS, start, timeoutMs }: Work<T>,
    place: { claim: Claim; lane: Lane; leftMs: number | undefined; now: Instant },
  ): Promise<T> {
    const { claim, lane, leftMs, now: startedAt } = place;
    const { keys, user } = claim;
    const finish = (isServed: boolean): void => {
      this.#finished.push({ isServed, keys, lane, startedAt, timeoutMs, user });
      this.#contention.add(slots, -1);
      this.#detector.left();
      this.#detector.count("finished");
      this.#endTurnSoon();
    };
    try {
      const running = start(leftMs);
      running.then(
        () => finish(true),
        (error: unknown) => finish(isVerdict(error)),
      );
      return running;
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
    this.#repeat(REFUSALS_PER_TURN, () => {
      const respond = this.#refusals.shift();
      respond?.(OVERLOADED);
      return respond !== undefined;
    });
    for (const one of finished) one.lane.release(one);
    const beginsMax = this.#connections.endTurn(finished.length, now);
    const isBehind = this.#refusals.length > 0;
    const begun = this.#repeat(beginsMax, () => this.#connections.beginOne(isBehind));
    if (begun > 0 || isBehind) this.#endTurnSoon();
  };

  /** Calls `step` until it returns false, or has had its share of the turn. @returns how often it returned true */
  #repeat(max: number, step: () => boolean): number {
    const { clock } = this.#modules;
    if (!step()) return 0;
    const until = clock.now() + TURN_SHARE_MS;
    let count = 1;
    while (count < max && clock.now() < until && step()) count += 1;
    return count;
  }

  #startUpdates(now: Instant): void {
    this.#modules.utilisation();
    this.#scheduleUpdate(now);
  }

  #scheduleUpdate(now: Instant): void {
    this.#updatedAt = now;
    this.#timer = this.#modules.clock.after(UPDATE_MS, () => this.#update());
  }

  #update(): void {
    const { backlog, clock, telemetry } = this.#modules;
    const { requestTimeoutMaxMs } = this.#options;
    const now = clock.now();
    const lanes = [...this.#lanes.values(), ...this.#hotLanes.values()];
    const delayMs = Math.max(...[this.#connections, ...lanes].map((one) => one.delayMs(now)));
    const isOverloaded = this.#detectOverload(delayMs, now);
    const elapsedMs = Math.max(UPDATE_MS, now - this.#updatedAt);
    const utilisation = this.#modules.utilisation();
    if (isOverloaded || (delayMs >= STANDING_MS && utilisation >= BACKLOG_UTILISATION))
      backlog?.note(isOverloaded ? "overloaded" : "saturated", now);
    for (const lane of lanes) {
      const overdueMs = this.#detector.waitMs + 2 * lane.limit.targetMs;
      lane.evictQueuedBefore(now - (isOverloaded ? overdueMs : requestTimeoutMaxMs));
      lane.update({ elapsedMs, isOverloaded, now, utilisation });
    }
    this.#connections.update(now, utilisation);
    telemetry.metrics.queuedRequests.with().set(lanes.reduce((sum, one) => sum + one.queued, 0));
    if (isOverloaded || this.#connections.delayMs(now) > 0) this.#endTurnSoon();
    // An idle node has no timer.
    if (this.#wasUsed || this.#detector.present > 0 || isOverloaded) this.#scheduleUpdate(now);
    else this.#timer = undefined;
    this.#wasUsed = this.#detector.present > 0;
  }

  #detectOverload(delayMs: number, now: Instant): boolean {
    const { log } = this.#modules.telemetry;
    const wasOverloaded = this.#detector.isOverloaded;
    const connections = this.#modules.connections() + this.#connections.queued;
    const isAfterPause = this.#modules.isAfterPause?.(now) === true;
    const accepts = this.#modules.accepts?.() ?? { all: 0, backlogged: 0 };
    const members = this.#modules.reachableMembers?.() ?? 0;
    this.#detector.update({ accepts, at: now, connections, delayMs, isAfterPause, members });
    const { isOverloaded, present: requests } = this.#detector;
    if (isOverloaded && !wasOverloaded)
      log.warn({ requests }, "the node is overloaded, and refuses some requests with 429");
    if (wasOverloaded && !isOverloaded) log.info({}, "the node is no longer overloaded");
    return isOverloaded;
  }
}

function refusal(cause: string): KvError {
  return new KvError("overloaded", `${cause}; retry later`, { retryAfterMs: 1_000 });
}

/** Whether the replicas have rejected the request, which takes as long as applying it. */
function isVerdict(error: unknown): boolean {
  return error instanceof KvError && (error.status === 409 || error.status === 412);
}
