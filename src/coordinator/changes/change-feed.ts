import {
  cursorText,
  cursorTooOld,
  isSnapshotCursor,
  parseCursor,
  type ChangeCursor,
} from "../../core/changes/change-cursor.ts";
import { KvError } from "../../core/errors.ts";
import { timestampOfMs } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { Instant } from "../../ports/clock.ts";
import type { ChangesRequest, ChangesResult } from "../../ports/operations.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { type Admission, type AdmissionModules, checkLease } from "../admission/admission.ts";
import { ConcurrencyLimit } from "../admission/concurrency-limit.ts";
import type { ReadValuesModules } from "../batching/read-values.ts";
import { propertiesOf } from "../target.ts";
import { snapshotStart, canSnapshot, snapshotPage } from "./snapshot.ts";
import { ChangeValues } from "./change-values.ts";
import type { WaitingSubscribers } from "./waiting-subscribers.ts";
import {
  planOf,
  type ChangesModules,
  type ChangesPage,
  type ChangesPlan,
  type PageAttempt,
} from "./plan.ts";
import { readLogs } from "./read-logs.ts";
import { SharedResponses } from "./shared-responses.ts";
import { LogTailers } from "./log-tailers.ts";
import { handedOverCursor } from "../../core/changes/handover.ts";
import { bucketWatermark, checkReadable } from "../../core/mirror/mirror.ts";

/** Limit on concurrent change feed requests on this node. */
const SUBSCRIBERS_MAX = 10_000;
/** Limit on log pages built concurrently, since each may request a thousand keys from every member. */
const LOG_PAGES_MAX = 64;
/**
 * Snapshot pages have a separate queue. A replica lists four pages at a time, so additional ones would only use up
 * their timeout waiting there.
 */
const SNAPSHOT_PAGES_MAX = 4;
/** Delay after a wake-up, so that the write reaches all replicas and the subscriber receives it only once. */
const GATHER_MS = 20;
/** How long to wait for an unreachable member to restart before the feed continues without it. */
const RESTART_MS_MAX = 60_000;
/** Safety margin for nodes that disagree on which tombstones have been garbage-collected. */
const GC_MARGIN_MS = 60_000;

interface ChangeFeedModules extends ChangesModules, ReadValuesModules {
  readonly admission: Admission;
  readonly clusterConfig: () => ClusterConfig;
  readonly subscribers: WaitingSubscribers;
  readonly awaitLease: AdmissionModules["awaitLease"];
  readonly telemetry: Telemetry;
  /** The node is stopping. */
  readonly isEnding: () => boolean;
}

/** Serves the change feeds of buckets. It keeps no state per subscriber between responses: clients carry the cursor. */
export class ChangeFeed {
  readonly #modules: ChangeFeedModules;
  readonly #limit: ConcurrencyLimit;
  readonly #logPages: SharedResponses;
  readonly #snapshotPages: SharedResponses;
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
    this.#logPages = new SharedResponses(LOG_PAGES_MAX, modules);
    this.#snapshotPages = new SharedResponses(SNAPSHOT_PAGES_MAX, modules);
    this.#tailers = new LogTailers(modules);
    this.#values = new ChangeValues(modules);
  }

  changes(request: ChangesRequest): Promise<ChangesResult> {
    return this.#limit.run(request.user, () => this.#subscribe(request));
  }

  async #subscribe(request: ChangesRequest): Promise<ChangesResult> {
    const { clock, isEnding, subscribers } = this.#modules;
    const { bucket, prefix, waitMs } = request;
    const until = clock.now() + waitMs;
    const notifications = subscribers.begin({ bucket, prefix });
    let { since } = request;
    let startCursor: string | undefined;
    let gatherMs = 0;
    try {
      for (;;) {
        // Reset before reading the logs, because the read may miss changes made while it runs.
        notifications.reset();
        const requested = { ...request, since };
        const isSnapshot = since === undefined || (since !== "now" && isSnapshotCursor(since));
        const pages = isSnapshot ? this.#snapshotPages : this.#logPages;
        const page = await pages.respond(requested, gatherMs, () => this.#page(requested));
        startCursor ??= page.startCursor;
        const result = { ...page, startCursor };
        const leftMs = until - clock.now();
        if (result.changes.length > 0 || isEnding()) return result;
        if (result.isCurrent && leftMs <= 0) return result;
        since = result.cursor;
        if (!result.isCurrent) continue;
        this.#tailers.wake(bucket);
        // On a timeout, changes from the last second are delivered with the client's next request.
        if (!(await notifications.wait(clock, leftMs))) return result;
        gatherMs = GATHER_MS;
      }
    } finally {
      notifications.end();
    }
  }

  async #page(request: ChangesRequest): Promise<ChangesResult> {
    const { admission, clock, clusterConfig } = this.#modules;
    const { bucket, timeoutMs } = request;
    const begun = clock.now();
    const until = admission.endOf(begun, timeoutMs);
    const wanted = { op: "changes", bucket } as const;
    await admission.caughtUp("not-applied", until, wanted);
    await admission.awaitLease("not-applied", until, wanted);
    const { mode } = propertiesOf(clusterConfig(), bucket);
    checkReadable(clusterConfig(), bucket);
    const facts = { op: "changes", mode, key: undefined } as const;
    const requested = { ...facts, request, timeoutMs, begun, refused: "not-applied" } as const;
    return admission.run(requested, async (deadline) => {
      const feed = { bucket, prefix: request.prefix };
      const { version } = clusterConfig();
      const addValues: ChangesPlan["addValues"] = async (changes) =>
        request.withValues
          ? this.#values.add(changes, request, admission.timeoutMs(timeoutMs))
          : changes;
      const plan = planOf(clusterConfig(), { feed, limit: request.limit, deadline, addValues });
      const { changes, cursor, start, isCurrent } = await this.#next(request.since, plan);
      const outcome = "not-applied";
      await checkLease({ version, outcome, until: deadline.endsAt }, this.#modules);
      const startCursor = start && cursorText(plan, start);
      return { changes, cursor: cursorText(plan, cursor), startCursor, isCurrent };
    });
  }

  async #next(since: string | undefined, plan: ChangesPlan): Promise<ChangesPage> {
    const isNow = since === "now";
    if (since === undefined || isNow) {
      const cursor = await snapshotStart({ plan, hasCopy: false, isNow }, this.#modules);
      if (isNow) return { changes: [], cursor, isCurrent: true };
      return { ...(await this.#firstPage(cursor, plan)), start: cursor };
    }
    const handedOver = handedOverCursor(plan, since);
    if (handedOver !== undefined) return this.#restartSnapshot(handedOver, plan);
    const cursor = parseCursor(plan, since);
    if (cursor.since !== plan.since)
      throw cursorTooOld("the bucket's change feed was interrupted after the cursor was issued");
    return this.resume(cursor, plan);
  }

  /** The page after the cursor. */
  async resume(cursor: ChangeCursor, plan: ChangesPlan): Promise<ChangesPage> {
    const { snapshot, members } = cursor;
    if (snapshot?.hasCopy === true) this.#checkAge(cursor, plan);
    // Partitions have moved away from the members in the cursor, so the snapshot must restart.
    if (snapshot !== undefined && !canSnapshot(cursor, plan))
      return this.#restartSnapshot(cursor, plan);
    const { page, unresponsive } = await this.#attempt(cursor, plan);
    if (page !== undefined) return page;
    // A snapshot that already uses every member would gain nothing from a restart.
    const canRestart = snapshot === undefined || plan.members.some((node) => !members.has(node));
    if (!canRestart || this.#mayBeRestarting(unresponsive)) throw unavailable(unresponsive);
    return this.#restartSnapshot(cursor, plan);
  }

  /**
   * Restarts with a snapshot. The cursor keeps its old fence until that ends, because tombstone GC continues meanwhile.
   */
  async #restartSnapshot(cursor: ChangeCursor, plan: ChangesPlan): Promise<ChangesPage> {
    const { fence } = cursor.snapshot?.hasCopy === false ? cursor.snapshot : cursor;
    this.#checkAge({ fence }, plan);
    const restarted = await snapshotStart({ plan, hasCopy: true, isNow: false }, this.#modules);
    this.#checkAge({ fence }, plan);
    return this.#firstPage({ ...restarted, fence }, plan);
  }

  async #firstPage(cursor: ChangeCursor, plan: ChangesPlan): Promise<ChangesPage> {
    const { page, unresponsive } = await this.#attempt(cursor, plan);
    if (page === undefined) throw unavailable(unresponsive);
    return page;
  }

  async #attempt(cursor: ChangeCursor, plan: ChangesPlan): Promise<PageAttempt> {
    const { snapshot } = cursor;
    const attempt = await (plan.readPage?.(cursor) ??
      (snapshot === undefined
        ? readLogs(cursor, plan, this.#modules)
        : snapshotPage({ ...cursor, snapshot }, plan, this.#modules)));
    // A page that succeeds without a member must not restart the wait of the subscribers that need it.
    for (const node of attempt.queried) {
      if (!attempt.unresponsive.includes(node)) this.#unresponsiveSince.delete(node);
    }
    return attempt;
  }

  /** Whether any unresponsive member has been down so briefly that it may just be restarting. */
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
   * A subscriber with a copy must receive every tombstone above its fence.
   *
   * @throws KvError `cursor-too-old` if some may have been garbage-collected
   */
  #checkAge({ fence }: Pick<ChangeCursor, "fence">, { deletesKeptMs, mirror }: ChangesPlan): void {
    const { clock, clusterWatermark } = this.#modules;
    const kept = timestampOfMs(clock.wallMs() + GC_MARGIN_MS - deletesKeptMs);
    const collectedUpTo = Math.min(bucketWatermark(mirror, clusterWatermark()), kept);
    if (fence < collectedUpTo)
      throw cursorTooOld("tombstones newer than the cursor may have been garbage-collected");
  }
}

function unavailable(unresponsive: readonly NodeId[]): KvError {
  const detail = `too few members can serve the change feed (${unresponsive.join(", ")} cannot be reached)`;
  return new KvError("read-unavailable", detail);
}
