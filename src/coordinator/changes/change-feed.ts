import {
  cursorTooOld,
  isPartialCursor,
  isSnapshotCursor,
  parseCursor,
  type ChangeCursor,
} from "../../core/changes/change-cursor.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import { timestampOfMs } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { Instant } from "../../ports/clock.ts";
import type { ChangesRequest, ChangesResult } from "../../ports/operations.ts";
import type { ClusterModules } from "../../ports/base-modules.ts";
import type { Admission } from "../admission/admission.ts";
import { ConcurrencyLimit, OVERLOAD_RETRY_AFTER_MS } from "../admission/concurrency-limit.ts";
import type { Route } from "../admission/operation.ts";
import type { ReadValuesModules } from "../batching/read-values.ts";
import { propertiesOf } from "../target.ts";
import {
  canContinueSnapshot,
  logEndCursor,
  snapshotCursor,
  snapshotPage,
  withSpareMembers,
} from "./snapshot.ts";
import { ChangeValues } from "./change-values.ts";
import type { WaitingSubscribers } from "./waiting-subscribers.ts";
import { partialPage } from "./partial-page.ts";
import {
  partitionsLostWith,
  planOf,
  type ChangesModules,
  type ChangesPage,
  type ChangesPlan,
  type PageAttempt,
} from "./plan.ts";
import { readLogs } from "./read-logs.ts";
import type { BuiltPage } from "./cohort.ts";
import { PageQueue, type PageQueueOptions } from "./page-queue.ts";
import { LOG_ENTRIES_MAX } from "../../core/messages/changes.ts";
import { LogTailers } from "./log-tailers.ts";
import { handedOverCursor } from "../../core/changes/handover.ts";
import { bucketWatermark, checkReadable } from "../../core/mirror/mirror.ts";

/** Limit on concurrent change feed requests on this node. */
const SUBSCRIBERS_MAX = 10_000;
/** For subscribers that are up to date, or nearly. Their pages are small, and mostly wait for the network. */
const LIVE: PageQueueOptions = {
  entriesMax: 64,
  turnsMax: 16,
  turnMsMax: 100,
  pagesMax: 64,
  pauseMsMax: 20,
  waitShare: 0,
};
/** For snapshots and for subscribers that are behind. One such page costs as much CPU time as hundreds of reads. */
const CATCH_UP: PageQueueOptions = {
  entriesMax: LOG_ENTRIES_MAX,
  turnsMax: 1,
  turnMsMax: 1_000,
  pagesMax: 4,
  pauseMsMax: 1_000,
  waitShare: 1 / 5,
};
/** The part of its timeout that a request may spend in the queues. The rest is for building its page. */
const QUEUE_SHARE = 3 / 4;
/** How often a long poll on a partial feed tries again. Nothing notifies it of the end of a resync. */
const PARTIAL_RETRY_MS = 2_000;
/**
 * How long a long poll is held if its only news is that the feed has become partial or complete. Nodes may disagree on
 * that while a link is cut, and a client that alternates between them would spin.
 */
const STATE_CHANGE_WAIT_MS = 500;
/** How long to wait for an unreachable member to restart before the feed continues without it. */
const RESTART_MS_MAX = 60_000;
/** Safety margin for nodes that disagree on which tombstones have been garbage-collected. */
const GC_MARGIN_MS = 60_000;

interface ChangeFeedModules extends ChangesModules, ReadValuesModules, ClusterModules {
  readonly admission: Admission;
  readonly subscribers: WaitingSubscribers;
  /** The node is stopping. */
  readonly isEnding: () => boolean;
}

/**
 * Serves the change feeds of buckets. Each replica logs the keys that change on it. A page merges the members' logs
 * after the positions in the client's cursor (`read-logs.ts`), or lists all keys if the logs cannot be used
 * (`snapshot.ts`). The client carries the cursor, so any node can serve its next request.
 *
 * Invariant: for each member in the cursor, the subscriber has received what that member stored at its log position, or
 * something newer. A page is built only if, for every partition, the logs of at least N − W + 1 replicas can be read
 * from there. These overlap every write quorum, so no acknowledged change is missed. With N=3 and W=2, a write may be
 * on n1 and n2 only. The log of n3 alone would report "no changes", but any two logs include n1 or n2.
 *
 * A rebalance or a lost disk brings a new data directory, for which the cursor has no position. Its log may also lack
 * old changes, because a replica does not log the `lww` records that it copies if they are below the GC watermark. So
 * the cursor has a timestamp, `deliveredUpTo`, and a new log counts only if it has every change above it. Suppose that
 * a subscriber stops at 100, key k is written at 150, and n4 and n5 then replace n1 and n2 at watermark 200. Both copy
 * k without logging it, so a page from their logs would skip k for ever. Instead too few logs count, and the subscriber
 * gets a new snapshot, with tombstones for the keys that it must delete. If some of those may have been
 * garbage-collected, it gets `cursor-too-old`.
 *
 * While some partitions have too few logs, a subscriber gets partial pages with the changes of the others
 * (`partial-page.ts`). They keep the invariant, and are never current.
 *
 * Requests wait in one of two queues (`PageQueue`), so that catching up delays neither other requests nor subscribers
 * that are up to date. A cursor does not show how far behind it is. So a request starts in the live queue, and moves to
 * the catch-up queue if a log has more entries than a live page takes.
 *
 * A subscriber "has a copy" (`hasCopy`) if it already holds data from the bucket, so that a snapshot must include
 * tombstones. A `ChangesPlan` holds the parameters for building one page, such as the members and the deadline.
 *
 * See docs/design/009-changes.md.
 */
export class ChangeFeed {
  readonly #modules: ChangeFeedModules;
  readonly #limit: ConcurrencyLimit;
  readonly #live: PageQueue;
  readonly #catchUp: PageQueue;
  readonly #tailers: LogTailers;
  readonly #values: ChangeValues;
  /** When each unresponsive member first failed to respond. */
  readonly #unresponsiveSince = new Map<NodeId, Instant>();

  constructor(modules: ChangeFeedModules) {
    this.#modules = modules;
    this.#limit = new ConcurrencyLimit(
      { bound: "followersMax", max: SUBSCRIBERS_MAX, what: "change feed requests" },
      modules,
    );
    const queueOf = (options: PageQueueOptions): PageQueue =>
      new PageQueue(options, {
        ...modules,
        build: (request, { isShared }) =>
          this.#admitPage(request, { isShared, entriesMax: options.entriesMax }),
      });
    this.#live = queueOf(LIVE);
    this.#catchUp = queueOf(CATCH_UP);
    this.#tailers = new LogTailers(modules);
    this.#values = new ChangeValues(modules);
  }

  changes(request: ChangesRequest): Promise<ChangesResult> {
    return this.#limit.run(request.user, () => this.#subscribe(request));
  }

  /** Long polling: builds pages until one has changes, or the subscriber is up to date and its `waitMs` is over. */
  async #subscribe(request: ChangesRequest): Promise<ChangesResult> {
    const { admission, clock, isEnding, subscribers } = this.#modules;
    const { bucket, prefix, timeoutMs, waitMs } = request;
    const until = clock.now() + waitMs;
    const stateChangeUntil = Math.min(until, clock.now() + STATE_CHANGE_WAIT_MS);
    // A client that sets no timeout prefers waiting to failing.
    const queueMs =
      timeoutMs === undefined ? Infinity : QUEUE_SHARE * admission.timeoutMs(timeoutMs);
    const queueUntil = Math.max(until, clock.now() + queueMs);
    const notifications = subscribers.begin({ bucket, prefix });
    let { since } = request;
    const wasPartial = since !== undefined && since !== "now" && isPartialCursor(since);
    // For a request without a cursor: the position before its first page, from which the subscriber resumes if it has
    // applied only part of the response.
    let startCursor: string | undefined;
    let isBehind = false;
    let result: ChangesResult | undefined;
    try {
      for (;;) {
        // Reset before reading the logs, because the read may miss changes made while it runs.
        notifications.reset();
        const isSnapshot = since === undefined || (since !== "now" && isSnapshotCursor(since));
        const next = { ...request, since };
        const isCatchingUp: boolean = isSnapshot || isBehind || this.#catchUp.hasEqual(next);
        const queue: PageQueue = isCatchingUp ? this.#catchUp : this.#live;
        const page: ChangesResult | undefined = await queue.respond(next, queueUntil);
        if (page === undefined) return result ?? this.#refuse();
        startCursor ??= page.startCursor;
        // Subscribers that share a page return the same object, which is then encoded once.
        result = startCursor === page.startCursor ? page : { ...page, startCursor };
        if (result.changes.length > 0 || isEnding()) return result;
        const isPartial = result.partial !== undefined;
        const isAtEnd: boolean = result.isCurrent || result.partial?.isAtEnd === true;
        // That the feed has become partial, or complete again, is news too.
        const leftMs = (isPartial === wasPartial ? until : stateChangeUntil) - clock.now();
        if (isAtEnd && leftMs <= 0) return result;
        // An empty page that has moved the cursor is progress, which the client must get before it gives up.
        const isOver = clock.now() >= queueUntil || request.hasLeft?.() === true;
        if (isOver && (isAtEnd || result.cursor !== since)) return result;
        since = result.cursor;
        isBehind = !isAtEnd && !isSnapshot;
        if (!isAtEnd) continue;
        // Up to date, so wait. The tailers poll the other members' logs, and notify this subscriber of changes there.
        this.#tailers.ensurePolling(bucket);
        // On a timeout, changes that the tailers have not polled yet are delivered with the client's next request.
        const pauseMs = isPartial ? Math.min(leftMs, PARTIAL_RETRY_MS) : leftMs;
        const isDue = (await notifications.wait(clock, pauseMs)) || pauseMs < leftMs;
        if (!isDue || request.hasLeft?.() === true) return result;
      }
    } finally {
      notifications.end();
    }
  }

  #refuse(): never {
    this.#modules.telemetry.metrics.refused.with("feedQueueMs").add();
    throw new KvError(
      "overloaded",
      "timed out in the queue behind other change feed subscribers; retry with the same cursor, which keeps its place",
      { retryAfterMs: OVERLOAD_RETRY_AFTER_MS },
    );
  }

  /** Admits one page as a client operation. */
  #admitPage(
    request: ChangesRequest,
    reading: Pick<ChangesPlan, "entriesMax" | "isShared">,
  ): Promise<BuiltPage> {
    const { admission, clusterConfig } = this.#modules;
    const { acceptsPartial, bucket, limit, timeoutMs, withValues } = request;
    const route = (config: ClusterConfig): Route => {
      const { mode } = propertiesOf(config, bucket);
      checkReadable(config, bucket);
      return { mode, needsLease: true, keys: [] };
    };
    const operation = { op: "changes", access: "read", request, timeoutMs, route } as const;
    return admission.run(operation, async (_, { deadline }) => {
      const feed = { bucket, prefix: request.prefix };
      const addValues: ChangesPlan["addValues"] = async (changes) =>
        withValues ? this.#values.add(changes, request, admission.timeoutMs(timeoutMs)) : changes;
      const bounds = { feed, limit, deadline: deadline.endsAt, addValues };
      const plan = { ...planOf(clusterConfig(), bounds), ...reading, acceptsPartial, withValues };
      return { page: await this.#pageAfter(request.since, plan), scope: plan };
    });
  }

  /** @param token the client's cursor; undefined to start with a snapshot, and `now` to skip the existing keys */
  async #pageAfter(token: string | undefined, plan: ChangesPlan): Promise<ChangesPage> {
    if (token === "now") {
      return { changes: [], cursor: await logEndCursor(plan, this.#modules), isCurrent: true };
    }
    if (token === undefined) {
      const start = snapshotCursor(await logEndCursor(plan, this.#modules), { hasCopy: false });
      return { ...(await this.#firstPage(start, plan)), start };
    }
    // If this cluster has taken the bucket over from another (a mirror's planned promotion), the cursor may come from
    // there. Its log positions mean nothing here, so the subscriber needs a new snapshot.
    const handedOver = handedOverCursor(plan, token);
    if (handedOver !== undefined) return this.#restartSnapshot(handedOver, plan);
    const cursor = parseCursor(plan, token);
    // `since` is the configuration version that enabled the feed. It differs if, say, the feed was turned off and on.
    if (cursor.since !== plan.since)
      throw cursorTooOld("the bucket's change feed was interrupted after the cursor was issued");
    return plan.acceptsPartial === true ? this.#bestPage(cursor, plan) : this.resume(cursor, plan);
  }

  /** A complete page if there is one, or else a partial one. */
  async #bestPage(cursor: ChangeCursor, plan: ChangesPlan): Promise<ChangesPage> {
    const { replicas } = this.#modules;
    const silent = plan.members.filter((node) => replicas.witnessesSilence(replicas.self, node));
    // A complete page would wait for these members until the deadline, and leave no time for a partial one.
    if (partitionsLostWith(silent, plan) > 0)
      return (await partialPage(cursor, plan, this.#modules)) ?? this.resume(cursor, plan);
    try {
      return await this.resume(cursor, plan);
    } catch (error) {
      if (!hasCode(error, "read-unavailable")) throw error;
      const page = await partialPage(cursor, plan, this.#modules);
      if (page === undefined) throw error;
      return page;
    }
  }

  /**
   * The page after the cursor, from the logs or from the snapshot that the cursor is in. If too few members can
   * continue from the cursor, it is the first page of a new snapshot.
   *
   * @throws KvError `read-unavailable` if a new snapshot would not help, or if a member has been down for under a
   * minute and may only be restarting; `cursor-too-old`
   */
  async resume(from: ChangeCursor, plan: ChangesPlan): Promise<ChangesPage> {
    // A complete page goes back to the first entry that partial ones have skipped.
    const cursor = { ...from, partial: undefined };
    const { snapshot, members } = cursor;
    if (snapshot?.hasCopy === true) this.#checkTombstonesKept(cursor, plan);
    // Partitions have moved away from the members in the cursor, so the snapshot must restart.
    if (snapshot !== undefined && !canContinueSnapshot(cursor, plan))
      return this.#restartSnapshot(cursor, plan);
    const { page, unresponsive } = await this.#tryPage(cursor, plan);
    if (page !== undefined) return page;
    // A snapshot that already uses every member would gain nothing from a restart.
    const canRestart = snapshot === undefined || plan.members.some((node) => !members.has(node));
    if (!canRestart || this.#mayBeRestarting(unresponsive)) throw unavailable(unresponsive);
    return this.#restartSnapshot(cursor, plan);
  }

  /**
   * Starts a new snapshot for a subscriber that already has a copy. The cursor keeps its old `deliveredUpTo` until the
   * snapshot ends, so that every page checks again that the tombstones above it still exist.
   */
  async #restartSnapshot(cursor: ChangeCursor, plan: ChangesPlan): Promise<ChangesPage> {
    // During an initial snapshot the cursor has no `deliveredUpTo` yet, so the snapshot's is used: the subscriber
    // received all of its keys after that snapshot began, and can only have missed later deletes.
    const { deliveredUpTo } = cursor.snapshot?.hasCopy === false ? cursor.snapshot : cursor;
    this.#checkTombstonesKept({ deliveredUpTo }, plan);
    const restarted = snapshotCursor(await logEndCursor(plan, this.#modules), { hasCopy: true });
    // Check again, because the GC watermark may have risen during that query.
    this.#checkTombstonesKept({ deliveredUpTo }, plan);
    return this.#firstPage({ ...restarted, deliveredUpTo }, plan);
  }

  async #firstPage(cursor: ChangeCursor, plan: ChangesPlan): Promise<ChangesPage> {
    const { page, unresponsive } = await this.#tryPage(cursor, plan);
    if (page === undefined) throw unavailable(unresponsive);
    return page;
  }

  async #tryPage(cursor: ChangeCursor, plan: ChangesPlan): Promise<PageAttempt> {
    const attempt = await this.#readPage(cursor, plan);
    // Only a response from the member itself resets its timer. Say n1 is down, and only subscriber A needs it. If the
    // successful pages of other subscribers reset the timer, A would never reach `RESTART_MS_MAX` and its new snapshot.
    for (const node of attempt.queried) {
      if (!attempt.unresponsive.includes(node)) this.#unresponsiveSince.delete(node);
    }
    return attempt;
  }

  async #readPage(cursor: ChangeCursor, plan: ChangesPlan): Promise<PageAttempt> {
    // A mirror needs full records, so it brings its own reader.
    if (plan.readPage !== undefined) return plan.readPage(cursor);
    const { snapshot } = cursor;
    if (snapshot === undefined) return readLogs(cursor, plan, this.#modules);
    const from = await withSpareMembers({ ...cursor, snapshot }, plan, this.#modules);
    return snapshotPage(from, plan, this.#modules);
  }

  /** Notes when each member first failed to respond. Returns whether any of them may just be restarting. */
  #mayBeRestarting(unresponsive: readonly NodeId[]): boolean {
    const now = this.#modules.clock.now();
    for (const node of unresponsive) {
      if (!this.#unresponsiveSince.has(node)) this.#unresponsiveSince.set(node, now);
    }
    return unresponsive.some(
      (node) => now - (this.#unresponsiveSince.get(node) ?? now) < RESTART_MS_MAX,
    );
  }

  /**
   * A subscriber with a copy must receive every tombstone above its `deliveredUpTo`, or it would keep a deleted key for
   * ever. A tombstone is collected only when it is below the GC watermark and older than `deletesKeptSeconds`.
   *
   * @throws KvError `cursor-too-old` if some may have been garbage-collected
   */
  #checkTombstonesKept(
    { deliveredUpTo }: Pick<ChangeCursor, "deliveredUpTo">,
    { deletesKeptMs, mirror }: ChangesPlan,
  ): void {
    const { clock, clusterWatermark } = this.#modules;
    const kept = timestampOfMs(clock.wallMs() + GC_MARGIN_MS - deletesKeptMs);
    const collectedUpTo = Math.min(bucketWatermark(mirror, clusterWatermark()), kept);
    if (deliveredUpTo < collectedUpTo)
      throw cursorTooOld("tombstones newer than the cursor may have been garbage-collected");
  }
}

function unavailable(unresponsive: readonly NodeId[]): KvError {
  const detail = `too few members can serve the change feed (${unresponsive.join(", ")} cannot be reached)`;
  return new KvError("read-unavailable", detail);
}
