import { AsyncLocalStorage } from "node:async_hooks";
import { ERRORS, KvError } from "../../../core/errors.ts";
import { TurnoverMap } from "../../../core/limits/turnover-map.ts";
import { SignalGroups } from "../../shared-signal.ts";
import type { Access } from "../call.ts";
import { Waitlist } from "../waitlist.ts";
import { Lane, Place, type LaneId } from "./lane.ts";
import type { Position, Waiter } from "./position.ts";

/** In timeouts. One call that hangs is no outage, so the call that waits for it gets its own try. */
const STALL_TIMEOUTS = 1.5;

export interface Use {
  readonly path: LaneId;
  readonly access: Access;
}

export interface WaitLimits {
  /** Limits the wait while there is no progress. */
  readonly timeoutMs: number;
  /** Rejects at once. A task that has started keeps its keys until it ends. */
  readonly signal?: AbortSignal | undefined;
}

/** An operation on all keys of a range, which learns of each use of a key by another call. */
export interface RangeWatch {
  readonly operation: Place;
  /** The paths of all its keys begin with this. */
  readonly pathPrefix: string;
  readonly onUse: (path: string) => void;
}

interface OrderModules {
  readonly now: () => number;
  /** Since when the cluster has served none of the client's requests; undefined if no response is due. */
  readonly stalledSince: () => number | undefined;
}

/**
 * Gives the calls on each key, and those of each session, their turns in the order in which they were made.
 *
 * A burst may take longer than one timeout, so calls keep waiting while there is progress. During an outage they fail
 * together, instead of each using up its own timeout in turn.
 */
export class CallOrder {
  readonly #lanes = new TurnoverMap<LaneId, Lane>();
  readonly #ranges = new Set<RangeWatch>();
  /** The operation to which the running code belongs. */
  readonly #scopes = new AsyncLocalStorage<Place>();
  readonly #waiting: Waitlist<Place>;
  readonly #bySignal = new SignalGroups<(reason: unknown) => void>((fail, why) => fail(why));
  readonly #waitingMax: number;
  readonly #modules: OrderModules;
  #places = 0;

  constructor({ waitingMax }: { readonly waitingMax: number }, modules: OrderModules) {
    this.#waitingMax = waitingMax;
    this.#modules = modules;
    this.#waiting = new Waitlist({
      now: modules.now,
      deadlineOf: (place, now) => this.#deadlineOf(place, now),
      expire: (place) => place.waiter?.onStall(stalled(place)),
    });
  }

  get waiting(): number {
    return this.#waiting.size;
  }

  /** The next place, which has no claims yet. Its owner must {@link leave} it. */
  newPlace(waiter?: Waiter): Place {
    let parent: Position | undefined = this.#scopes.getStore();
    // A timer that an operation has started inherits its scope, and may outlive it.
    while (parent?.state === "left") parent = parent.parent;
    return new Place(this.#places++, parent, waiter);
  }

  /** Runs `task` so that the calls that it makes come just before the operation's place. */
  within<T>(operation: Place, task: () => T): T {
    return this.#scopes.run(operation, task);
  }

  claim(place: Place, id: LaneId, access: Access): void {
    if (this.#ranges.size > 0 && typeof id === "string") {
      for (const { operation, pathPrefix, onUse } of this.#ranges)
        if (id.startsWith(pathPrefix) && !place.isWithin(operation)) onUse(id);
    }
    let lane = this.#lanes.get(id);
    if (lane === undefined) this.#lanes.set(id, (lane = new Lane(id)));
    const claim = { place, lane, access, previous: undefined, next: undefined };
    lane.add(claim);
    // Most places have one claim, and an array that grows reserves room for 16 more.
    if (place.claims.length === 0) place.claims = [claim];
    else place.claims.push(claim);
  }

  /** Call it once the place has all its claims. @returns true if it has its turn now; otherwise its waiter gets it later */
  enter(place: Place): boolean {
    if (this.#tryStart(place)) return true;
    place.since = this.#modules.now();
    this.wait(place);
    if (place.hasFunction && place.claims.some(({ lane }) => lane.isSuspended)) this.suspend(place);
    return false;
  }

  /** The running call's request takes this one along, so it no longer times out here. */
  markSent(place: Place): void {
    place.state = "sent";
    this.#waiting.delete(place);
  }

  /** Also undoes {@link markSent}. */
  wait(place: Place): void {
    place.state = "waiting";
    this.#waiting.add(place, place.since + STALL_TIMEOUTS * (place.waiter?.timeoutMs ?? 0));
  }

  /** Starts a call without its turn, because it commutes with the running one. */
  start(place: Place): void {
    place.state = "running";
    this.#waiting.delete(place);
    for (const claim of place.claims) claim.lane.start(claim);
  }

  /** @param error why the call has failed */
  leave(place: Place, error?: unknown): void {
    const { claims, state } = place;
    place.state = "left";
    if (state === "waiting") this.#waiting.delete(place);
    for (const claim of claims) {
      const { lane } = claim;
      if (state === "running") lane.end();
      else lane.remove(claim);
      if (state === "running" && claim.access === "write" && !place.hasFunction && !error)
        lane.written += 1;
      if (lane.isEmpty) this.#lanes.delete(lane.id);
      // An update counts as a whole, because its read may succeed while every write fails.
      else if (place.parent === undefined && (state === "running" || place.isOperation))
        this.#record(lane, error);
    }
    for (const { lane, access } of claims) {
      if (!lane.hasWaiting) continue;
      this.#offer(lane.firstWrite?.place);
      // The end of a key's read admits no other read.
      if (access === "write" || place.isOperation || typeof lane.id !== "string")
        this.#admitReads(lane);
    }
  }

  /** The place's function awaits something. Reads pass it, and the updates and transactions that wait for it. */
  suspend(first: Place): void {
    const places = [first];
    first.isSuspended = true;
    for (const place of places) {
      for (const { lane } of place.claims) {
        for (const turn of lane.turnsBehind(place)) {
          turn.isSuspended = true;
          places.push(turn);
        }
      }
    }
    for (const { claims } of places) for (const { lane } of claims) this.#admitReads(lane);
  }

  #admitReads(lane: Lane): void {
    const admitted: Place[] = [];
    for (let read = lane.firstRead; read !== undefined && lane.admits(read);) {
      const { place } = read;
      read = read.next;
      if (this.#tryStart(place)) admitted.push(place);
    }
    // Afterwards, because a waiter may leave at once.
    for (const { waiter } of admitted) waiter?.onTurn();
  }

  /**
   * Runs `task` in its turn on these distinct keys. Its own calls must be unordered.
   * @param hasFunction see {@link Position}
   * @throws KvError `overloaded`, `read-timeout` or `write-unavailable` if the task never started; the signal's reason
   */
  run<T>(
    uses: readonly Use[],
    { timeoutMs, signal, hasFunction = false }: WaitLimits & { readonly hasFunction?: boolean },
    task: () => Promise<T>,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const end = (error?: unknown): void => {
        if (signal !== undefined) this.#bySignal.delete(signal, fail);
        this.leave(place, error);
      };
      const fail = (reason: unknown): void => {
        reject(reason);
        if (place.state === "waiting") end();
      };
      const execute = async (): Promise<void> => {
        try {
          await turn.promise;
          signal?.throwIfAborted();
          resolve(await task());
          end();
        } catch (error) {
          reject(error);
          end(error);
        }
      };
      // Every task starts in a promise job, so that tasks start in the order of their turns, each in its own context.
      const turn = Promise.withResolvers<void>();
      const onTurn = turn.resolve;
      const place = this.newPlace({ timeoutMs, onTurn, onStall: fail });
      place.hasFunction = hasFunction;
      for (const { path, access } of uses) this.claim(place, path, access);
      if (signal !== undefined) this.#bySignal.add(signal, fail);
      void execute();
      if (this.enter(place)) onTurn();
      else if (this.waiting > this.#waitingMax) fail(overloaded(this.#waitingMax));
    });
  }

  /** Reports the keys that calls in progress may write, and each later use of a key. @returns the function that ends this */
  watchRange(watch: RangeWatch): () => void {
    const paths: string[] = [];
    for (const [id, lane] of this.#lanes.entries())
      if (typeof id === "string" && id.startsWith(watch.pathPrefix) && lane.mayBeWritten)
        paths.push(id);
    this.#ranges.add(watch);
    for (const path of paths) watch.onUse(path);
    return () => void this.#ranges.delete(watch);
  }

  #offer(place: Place | undefined): void {
    if (place?.waiter !== undefined && this.#tryStart(place)) place.waiter.onTurn();
  }

  #tryStart(place: Place): boolean {
    for (const claim of place.claims) if (!claim.lane.admits(claim)) return false;
    this.start(place);
    return true;
  }

  #record(lane: Lane, error: unknown): void {
    if (error === undefined || (error instanceof KvError && ERRORS[error.code].retry === "no")) {
      lane.respondedAt = this.#modules.now();
      lane.failure = undefined;
    } else if (error instanceof KvError) lane.failure = error;
  }

  /** Responses for other keys count until a key fails, because its running call may be queued behind theirs. */
  #deadlineOf({ claims, since, waiter }: Place, now: number): number {
    let progressAt = this.#modules.stalledSince() ?? now;
    for (const { lane } of claims)
      if (lane.failure !== undefined)
        progressAt = Math.min(progressAt, lane.respondedAt ?? -Infinity);
    return Math.max(since, progressAt) + STALL_TIMEOUTS * (waiter?.timeoutMs ?? 0);
  }
}

export function overloaded(waitingMax: number): KvError {
  const detail = `${waitingMax} calls are waiting in this client (waitingMax): await some before you make more`;
  return new KvError("overloaded", detail);
}

function stalled({ claims, waiter }: Place): KvError {
  const cause = claims.find(({ lane }) => lane.failure !== undefined)?.lane.failure;
  const where = claims.every(({ lane }) => typeof lane.id === "string") ? "" : " or in the session";
  const last = cause === undefined ? "" : `; last error: ${cause.message}`;
  const detail = `earlier calls on the key${where} made no progress for over ${waiter?.timeoutMs} ms, so nothing was sent${last}`;
  const writes = claims.some(({ access }) => access === "write");
  return new KvError(writes ? "write-unavailable" : "read-timeout", detail, {}, { cause });
}
