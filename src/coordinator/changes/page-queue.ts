import { assert } from "../../core/assert.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { ByteBudget } from "../../core/limits/byte-budget.ts";
import { sleep, type Clock, type Instant, type Timer } from "../../ports/clock.ts";
import type { ChangesRequest, ChangesResult } from "../../ports/operations.ts";
import type { Admission } from "../admission/admission.ts";
import { Cohort, type BuiltPage } from "./cohort.ts";
import { Gathering } from "./gathering.ts";
import { Places } from "./places.ts";

/**
 * Every request may wait this long, even after its timeout. So may one whose client has closed the connection, because
 * that may be a half-close, after which the client still reads.
 */
const WAIT_MS_MIN = 100;
/** The part of its wait after which a request gets no page that would probably end after its deadline. */
const FRESH_SHARE = 1 / 4;

export interface PageQueueOptions {
  /** The most entries that a page requests from one log. */
  readonly entriesMax: number;
  /** How many feeds may have a turn at a time. A turn is one page and the pause after it. */
  readonly turnsMax: number;
  /** A page that takes longer is waiting for a member or a disk. Its turn ends, so that it holds up no other page. */
  readonly turnMsMax: number;
  /** The limit on pages in progress, including those whose turn has ended. */
  readonly pagesMax: number;
  readonly pauseMsMax: number;
  /** While subscribers keep coming back, a long poll may be held for this part of its `waitMs`, if that is longer. */
  readonly waitShare: number;
}

interface PageQueueModules {
  readonly admission: Pick<Admission, "inflight" | "timeoutMs">;
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  /** @param isShared subscribers with later cursors will take their parts of the page */
  readonly build: (request: ChangesRequest, opts: { isShared: boolean }) => Promise<BuiltPage>;
}

interface Waiter extends PromiseWithResolvers<ChangesResult | undefined> {
  readonly request: ChangesRequest;
  readonly arrivedAt: Instant;
  readonly place: ReturnType<Places["take"]>;
  /** When it leaves the queue, unless its page is being built. */
  readonly until: Instant;
  readonly timer: Timer | undefined;
  /** How long one pause of its feed may hold it back. */
  readonly patienceMs: number;
  /** A page is being built for it, so it needs no turn. */
  isBuilding: boolean;
  /** It has had a turn. If that page started too early to serve it, the next one starts at its own cursor. */
  hadTurn: boolean;
}

/** The requests that differ only in their cursors and timeouts. */
interface Feed {
  readonly id: string;
  readonly user: string | undefined;
  /** In order of arrival. `ChangeFeed` limits their number. */
  readonly waiters: Set<Waiter>;
  readonly gathering: Gathering;
  isQueued: boolean;
  /** When its latest turn ended. */
  turnEndedAt: Instant;
}

/** A feed that waits for a turn. */
interface Queued {
  readonly feed: Feed;
  readonly since: Instant;
}

/**
 * Decides when change feed pages are built, and for whom. Feeds take turns, fairly among users. A turn builds one page
 * for the feed's oldest request and its {@link Cohort}, so the work grows with the number of distant positions, not
 * with the number of subscribers. Those that shared a page continue from the same cursor.
 *
 * No page is built for a request that has timed out, or whose client has left. Its cursor keeps its place ({@link
 * Places}), so the next request with that cursor counts as having waited all along.
 *
 * Invariant: a page serves only requests that arrived before it was started. Say that a page reads version 1 of k, and
 * a subscriber then gets version 2 from another node. If that page served its next request, version 1 would follow 2.
 */
export class PageQueue {
  readonly #options: PageQueueOptions;
  readonly #modules: PageQueueModules;
  readonly #feeds = new Map<string, Feed>();
  /** Each user's feeds that wait for a turn, the longest waiting first. */
  readonly #queued = new Map<string | undefined, Queued[]>();
  readonly #places = new Places();
  /** How long the latest page took. */
  #pageMs = 0;
  /** Semaphores that count pages and turns, not bytes. */
  readonly #pages: ByteBudget;
  readonly #turns: ByteBudget;

  constructor(options: PageQueueOptions, modules: PageQueueModules) {
    this.#options = options;
    this.#modules = modules;
    this.#pages = new ByteBudget(options.pagesMax);
    this.#turns = new ByteBudget(options.turnsMax);
  }

  /** Whether a request of the same feed with the same cursor is waiting. */
  hasEqual(request: ChangesRequest): boolean {
    for (const waiter of this.#feeds.get(feedIdOf(request))?.waiters ?? [])
      if (waiter.request.since === request.since) return true;
    return false;
  }

  /**
   * @returns undefined if the request has had no turn by `deadline`, or its client has left
   * @throws KvError the error of the request's page
   */
  respond(request: ChangesRequest, deadline: Instant): Promise<ChangesResult | undefined> {
    const { user } = request;
    const id = feedIdOf(request);
    const { pauseMsMax, waitShare } = this.#options;
    const { clock } = this.#modules;
    const feed: Feed = this.#feeds.getOrInsertComputed(id, () => ({
      id,
      user,
      waiters: new Set<Waiter>(),
      gathering: new Gathering(pauseMsMax, clock, () => this.#advance(feed)),
      isQueued: false,
      turnEndedAt: -Infinity,
    }));
    const arrivedAt = clock.now();
    const until = Math.max(deadline, arrivedAt + WAIT_MS_MIN);
    const onTimeout = (): void => {
      if (!waiter.isBuilding) dismiss(feed, waiter);
    };
    const waiter: Waiter = {
      ...Promise.withResolvers<ChangesResult | undefined>(),
      request,
      arrivedAt,
      place: this.#places.take(`${id} ${request.since}`, arrivedAt),
      until,
      timer: until === Infinity ? undefined : clock.after(until - arrivedAt, onTimeout),
      patienceMs: Math.max(pauseMsMax, waitShare * request.waitMs),
      isBuilding: false,
      hadTurn: false,
    };
    feed.waiters.add(waiter);
    feed.gathering.onRequest(waiter.patienceMs);
    this.#advance(feed);
    return waiter.promise;
  }

  /** Queues the feed if it needs a turn, and forgets it once it has no requests. */
  #advance(feed: Feed): void {
    if (feed.isQueued || feed.gathering.isPaused) return;
    if (feed.waiters.size === 0 && this.#feeds.get(feed.id) === feed) this.#feeds.delete(feed.id);
    const next = nextOf(feed);
    if (next === undefined) return;
    feed.isQueued = true;
    // A feed that has just had a turn goes to the back, however old its other requests are.
    const since = Math.max(next.place.since, feed.turnEndedAt);
    const queued = this.#queued.getOrInsertComputed(feed.user, () => []);
    queued.splice(queued.findLastIndex((other) => other.since <= since) + 1, 0, { feed, since });
    void this.#awaitTurn(feed.user);
  }

  /** Runs once for each queued feed. The semaphores choose the user, whose longest waiting feed gets the turn. */
  async #awaitTurn(user: string | undefined): Promise<void> {
    await acquire(this.#pages, user);
    await acquire(this.#turns, user);
    const queued = this.#queued.get(user);
    const feed = queued?.shift()?.feed;
    assert(feed !== undefined, "each wait for a turn has a queued feed");
    if (queued?.length === 0) this.#queued.delete(user);
    try {
      await this.#takeTurn(feed);
    } finally {
      feed.isQueued = false;
      feed.turnEndedAt = this.#modules.clock.now();
      this.#advance(feed);
    }
  }

  async #takeTurn(feed: Feed): Promise<void> {
    const { turnMsMax, pauseMsMax } = this.#options;
    const { admission, clock } = this.#modules;
    const { user } = feed;
    // Requests that have already arrived, or that the same change has woken, join the page.
    await new Promise<void>((resolve) => clock.soon(resolve));
    const startedAt = clock.now();
    const overdue = Promise.withResolvers<undefined>();
    const timer = clock.after(turnMsMax, () => overdue.resolve(undefined));
    const page = this.#serve(feed).then((served) => {
      const tookMs = clock.now() - startedAt;
      if (served > 0) this.#pageMs = tookMs;
      timer.cancel();
      this.#pages.leave(1, user);
      feed.gathering.onPage(served, tookMs, patienceOf(feed));
      this.#advance(feed);
      return tookMs;
    });
    const tookMs = await Promise.race([page, overdue.promise]);
    // Leaves the node to the operations in flight, for as long as the page took. An overdue page has done so: it waited.
    if (tookMs !== undefined && tookMs > 0 && admission.inflight.count > 0)
      await sleep(clock, Math.min(tookMs, pauseMsMax));
    this.#turns.leave(1, user);
  }

  /** Builds one page. @returns how many requests it has served */
  async #serve(feed: Feed): Promise<number> {
    this.#dismissUnwanted(feed);
    const first = nextOf(feed);
    // They have left, or an overdue page has served them meanwhile.
    if (first === undefined) return 0;
    const { admission, build, clock, clusterConfig } = this.#modules;
    const { request } = first;
    const waiting = [...feed.waiters].filter(({ isBuilding }) => !isBuilding);
    const cohort = new Cohort(request, new Set(waiting.map(({ request: { since } }) => since)), {
      leadMax: first.hadTurn ? 0 : Math.min(request.limit, this.#options.entriesMax) >> 1,
      clusterConfig: clusterConfig(),
    });
    const members = waiting.filter(({ request: { since } }) => cohort.includes(since));
    const owners = members.filter((it) => it === first || it.request.since === cohort.since);
    for (const waiter of owners) waiter.isBuilding = waiter.hadTurn = true;
    let served = 0;
    try {
      const isShared = cohort.hasLaterCursors;
      const built = await build({ ...request, since: cohort.since }, { isShared });
      for (const waiter of members) {
        const result = cohort.resultFor(waiter.request.since, built);
        if (result === undefined || !this.#release(feed, waiter)) continue;
        waiter.resolve(result);
        served += 1;
      }
    } catch (error) {
      // The cause may lie before a later cursor, which therefore gets a page of its own, unless its time is up.
      const isTransient = error instanceof KvError && error.retry === "after";
      for (const waiter of members) {
        const { since, timeoutMs } = waiter.request;
        const isLate = clock.now() - waiter.arrivedAt >= admission.timeoutMs(timeoutMs);
        if (since !== cohort.since && !(isTransient && isLate)) continue;
        if (this.#release(feed, waiter)) waiter.reject(error);
      }
    }
    for (const waiter of owners) waiter.isBuilding = false;
    this.#dismissUnwanted(feed);
    return served;
  }

  #dismissUnwanted(feed: Feed): void {
    const now = this.#modules.clock.now();
    for (const waiter of feed.waiters) {
      const { arrivedAt, isBuilding, request, until } = waiter;
      const hasLeft = now - arrivedAt >= WAIT_MS_MIN && request.hasLeft?.() === true;
      // On a starved node, pages outlast the part of the timeout that is left for them. The retry has all of it.
      const isFresh = now - arrivedAt < Math.max(WAIT_MS_MIN, FRESH_SHARE * (until - arrivedAt));
      const isLate = !isFresh && now + this.#pageMs >= until;
      if (!isBuilding && (hasLeft || isLate)) dismiss(feed, waiter);
    }
  }

  /** Removes a request that has had its page, and gives up its place. @returns false if it has left already */
  #release(feed: Feed, waiter: Waiter): boolean {
    if (!feed.waiters.delete(waiter)) return false;
    waiter.timer?.cancel();
    this.#places.release(waiter.place.id);
    return true;
  }
}

/** Ends a request without a page. Its cursor keeps its place. */
function dismiss(feed: Feed, waiter: Waiter): void {
  feed.waiters.delete(waiter);
  waiter.timer?.cancel();
  waiter.resolve(undefined);
}

/** A page runs as its user, so users never share one. */
function feedIdOf(request: ChangesRequest): string {
  const { user, bucket, prefix, limit, withValues, acceptsPartial } = request;
  return JSON.stringify([user, bucket, latin1Text(prefix), limit, withValues, acceptsPartial]);
}

function patienceOf({ waiters }: Feed): number {
  return [...waiters].reduce((least, { patienceMs }) => Math.min(least, patienceMs), Infinity);
}

function nextOf({ waiters }: Feed): Waiter | undefined {
  let oldest: Waiter | undefined;
  for (const waiter of waiters) {
    if (!waiter.isBuilding && waiter.place.since < (oldest?.place.since ?? Infinity))
      oldest = waiter;
  }
  return oldest;
}

async function acquire(semaphore: ByteBudget, user: string | undefined): Promise<void> {
  if (!semaphore.enter(1, user))
    await new Promise<void>((resolve) => semaphore.wait(1, resolve, user));
}
