import { latin1Text } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { ByteBudget } from "../../core/limits/byte-budget.ts";
import { sleep, type Clock, type Instant } from "../../ports/clock.ts";
import type { ChangesRequest, ChangesResult } from "../../ports/operations.ts";
import type { Admission } from "../admission/admission.ts";
import { Cohort, type BuiltPage } from "./cohort.ts";
import { Gathering } from "./gathering.ts";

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

interface Waiter extends PromiseWithResolvers<ChangesResult> {
  readonly request: ChangesRequest;
  readonly arrivedAt: Instant;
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
}

/**
 * Decides when change feed pages are built, and for whom. Feeds take turns, fairly among users. A turn builds one page
 * for the feed's oldest request and its {@link Cohort}, so the work grows with the number of distant positions, not
 * with the number of subscribers. Those that shared a page continue from the same cursor.
 *
 * Invariant: a page serves only requests that arrived before it was started. Say that a page reads version 1 of k, and
 * a subscriber then gets version 2 from another node. If that page served its next request, version 1 would follow 2.
 */
export class PageQueue {
  readonly #options: PageQueueOptions;
  readonly #modules: PageQueueModules;
  readonly #feeds = new Map<string, Feed>();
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

  /** @throws KvError the error of the request's page */
  respond(request: ChangesRequest): Promise<ChangesResult> {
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
    }));
    const arrivedAt = clock.now();
    const result = Promise.withResolvers<ChangesResult>();
    const patienceMs = Math.max(pauseMsMax, waitShare * request.waitMs);
    feed.waiters.add({
      ...result,
      request,
      arrivedAt,
      patienceMs,
      isBuilding: false,
      hadTurn: false,
    });
    feed.gathering.onRequest(patienceMs);
    this.#advance(feed);
    return result.promise;
  }

  /** Queues the feed if it needs a turn, and forgets it once it has no requests. */
  #advance(feed: Feed): void {
    if (feed.isQueued || feed.gathering.isPaused) return;
    if (feed.waiters.size === 0 && this.#feeds.get(feed.id) === feed) this.#feeds.delete(feed.id);
    if (nextOf(feed) === undefined) return;
    feed.isQueued = true;
    void this.#takeTurn(feed).finally(() => {
      feed.isQueued = false;
      this.#advance(feed);
    });
  }

  async #takeTurn(feed: Feed): Promise<void> {
    const { turnMsMax, pauseMsMax } = this.#options;
    const { admission, clock } = this.#modules;
    const { user } = feed;
    await acquire(this.#pages, user);
    await acquire(this.#turns, user);
    // Requests that have already arrived, or that the same change has woken, join the page.
    await new Promise<void>((resolve) => clock.soon(resolve));
    const startedAt = clock.now();
    const overdue = Promise.withResolvers<undefined>();
    const timer = clock.after(turnMsMax, () => overdue.resolve(undefined));
    const page = this.#serve(feed).then((served) => {
      const tookMs = clock.now() - startedAt;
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
    const first = nextOf(feed);
    // An overdue page has served them meanwhile.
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
        if (result === undefined || !feed.waiters.delete(waiter)) continue;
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
        feed.waiters.delete(waiter);
        waiter.reject(error);
      }
    }
    for (const waiter of owners) waiter.isBuilding = false;
    return served;
  }
}

/** A page runs as its user, so users never share one. */
function feedIdOf({ user, bucket, prefix, limit, withValues }: ChangesRequest): string {
  return JSON.stringify([user, bucket, latin1Text(prefix), limit, withValues]);
}

function patienceOf({ waiters }: Feed): number {
  return [...waiters].reduce((least, { patienceMs }) => Math.min(least, patienceMs), Infinity);
}

function nextOf({ waiters }: Feed): Waiter | undefined {
  for (const waiter of waiters) if (!waiter.isBuilding) return waiter;
  return undefined;
}

async function acquire(semaphore: ByteBudget, user: string | undefined): Promise<void> {
  if (!semaphore.enter(1, user))
    await new Promise<void>((resolve) => semaphore.wait(1, resolve, user));
}
