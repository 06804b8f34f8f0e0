import type { PeerPage } from "../../../coordinator/mirror/record-writer.ts";
import { NO_TIMESTAMP, timestampOfMs } from "../../../core/hlc.ts";
import type { BucketName } from "../../../core/ids.ts";
import { handoverFrom, peerIdentityOf } from "../../../core/changes/handover.ts";
import {
  isRolledBack,
  newestCheckpoint,
  type Checkpoint,
} from "../../../core/mirror/checkpoint.ts";
import { promotedWith, type Mirror } from "../../../core/mirror/mirror.ts";
import type { KeyedRecord, SiteResponse } from "../../../core/mirror/site-messages.ts";
import {
  canReplicate,
  drainResultOf,
  enterPhase,
  highest,
  completePromotion,
} from "../../../core/mirror/transitions.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { MirrorWorkerModules } from "./modules.ts";
import { assert } from "../../../core/assert.ts";

/** The interval between requests at the end of the feed. A shorter one would cost both sites more for each write. */
const POLL_MS = 200;
const IDLE_POLL_MS = 500;
const IDLE_AFTER_MS = 10_000;
/** The shortest pause that still goes through a timer. With 0, the next step runs without yielding. */
const SOON_MS = 1;
/**
 * The checkpoint's ceiling, an upper bound on the received timestamps, is raised this far beyond those of a page. Each
 * rise is a request to a majority, which most pages then do not need.
 */
const CEILING_MARGIN = timestampOfMs(2_000);
/** How often a full site requests the page at its checkpoint again, whose values may have been deleted since. */
const BLOCKED_MS = 30_000;

interface PulledPage extends SiteResponse, PeerPage {
  /** When the request was sent, by the local wall clock. */
  readonly requestedMs: number;
  /** This site's checkpoint at that time. */
  readonly localCheckpoint: Checkpoint;
}

/**
 * The receiving side of a mirror. It requests pages of the peer's change feed, and stores them here. Its progress is
 * the checkpoint: `member` has this node's copy in memory, and `localSite.queryMajority` exchanges it with a majority
 * of this site's members.
 *
 * One puller serves one revision of the mirror, and each change of phase begins a new revision. After a failure, the
 * bucket's mirror worker also creates a new puller, which resumes from the checkpoint. These phases matter here:
 *
 * - `copying`: the first copy is incomplete. At the end of the feed, the mirror becomes `active`.
 * - `promoting`: a planned failover to this site. It drains the source, that is, reads its feed to the very end,
 *   twice. The first drain sets `drainedRevision`, on which the source becomes read-only (`demoting`). The second sets
 *   `drained`, and this site becomes writable.
 *
 * Each page takes three steps, and their order protects the data:
 *
 * 1. Raise the checkpoint's ceiling above the page's timestamps, on a majority of the members.
 * 2. Store the records on a majority of their replicas.
 * 3. Advance the checkpoint's cursor. This changes only the member's memory; the worker's next report stores it.
 *
 * A crash between any two steps only repeats the page. If step 3 came before step 2, the next worker would resume after
 * records that were never stored, and the peer would not send them again.
 *
 * The ceiling is an upper bound on the timestamps of all received records. After a forced promotion, this site writes
 * to a `strong` bucket only above it, so that fencing tokens keep growing. It must therefore also cover a page that a
 * crashed worker has stored only in part, which is why step 1 comes first.
 */
export class Puller {
  /** Why the copy is not known to be complete, although changes are arriving. */
  warning: string | undefined;
  readonly #bucket: BucketName;
  /** The mirror when this puller was created. Below, `local` is its current state, and `page.mirror` the peer's. */
  readonly #mirror: Mirror;
  readonly #modules: MirrorWorkerModules;
  /** Where the next request starts; undefined until a majority has supplied the checkpoint. */
  #position: Pick<Checkpoint, "cursor"> | undefined;
  /** The next page, which is requested while the current one is stored. */
  #prefetched: Promise<PulledPage> | undefined;
  /** For each version that the writer left out of the current page: when it first did. The writer fills it. */
  readonly #unknownSince = new Map<string, Instant>();
  /** The ceiling that this puller has stored on a majority. */
  #storedCeiling = NO_TIMESTAMP;
  /** When the last page with records arrived, to detect an idle feed. */
  #receivedAt: number;
  /** For `stepWithoutValues`: until when the checkpoint waits at a value, and how far the deletes beyond it are stored. */
  #blockedUntil = -Infinity;
  #aheadCursor: string | undefined;

  constructor(bucket: BucketName, mirror: Mirror, modules: MirrorWorkerModules) {
    this.#bucket = bucket;
    this.#mirror = mirror;
    this.#modules = modules;
    this.#receivedAt = modules.clock.now();
  }

  isFor({ id, revision }: Mirror): boolean {
    return id === this.#mirror.id && revision === this.#mirror.revision;
  }

  /**
   * In place of `step` on full disks: copies deletes, also from behind values that do not fit.
   *
   * Invariant: the checkpoint passes no value that was left out. So the peer sends it again, and the inbound fence keeps
   * the tombstones that were stored ahead of the checkpoint from being collected.
   */
  async stepWithoutValues(): Promise<number> {
    const { clock, member, writer } = this.#modules;
    const [bucket, mirror] = [this.#bucket, this.#mirror];
    if (clock.now() >= this.#blockedUntil) return this.step(isDelete);
    const pulled = await this.#request(this.#aheadCursor ?? this.#position?.cursor);
    const isSent = pulled.next !== undefined && canReplicate(pulled.mirror, mirror);
    if (!isSent || this.#mayHaveBeenRestored(pulled)) return IDLE_POLL_MS;
    const records = pulled.records.filter(isDelete);
    const deletes = { ...pulled, records, unknownSince: new Map<string, Instant>() };
    // A two-way site keeps its ceiling, or a reseed would take the values that were left out for deleted ones.
    if (mirror.role === "two-way")
      await writer.write(records, { bucket, mirror, origin: "peer", page: deletes });
    else await this.#store(deletes);
    this.#aheadCursor = pulled.next;
    member.updateCheckpoint(bucket, mirror, (before) => ({
      receivedRecords: before.receivedRecords + records.length,
    }));
    return pulled.end === undefined && pulled.missingMembers === undefined ? SOON_MS : IDLE_POLL_MS;
  }

  /** Copies one page, if all of its records fit. @returns the pause before the next, in milliseconds */
  async step(fits?: (record: KeyedRecord) => boolean): Promise<number> {
    const { clock, localSite, member } = this.#modules;
    const begun = clock.now();
    if (this.#position === undefined) {
      const { checkpoint } = await localSite.queryMajority(this.#mirror, { bucket: this.#bucket });
      member.remember(this.#bucket, checkpoint);
      this.#position = checkpoint;
    }
    const page = await (this.#prefetched ?? this.#request(this.#position.cursor));
    this.#prefetched = undefined;
    const local = localSite.mirror(this.#bucket);
    // The mirror has changed during the request, so the worker must replace this puller.
    if (!this.isFor(local)) return 0;
    // The peer sends no changes now, for example because the mirror is paused.
    if (page.next === undefined || !canReplicate(page.mirror, local)) return POLL_MS;
    if (this.#mayHaveBeenRestored(page)) {
      this.warning = "replication waits until the sites have confirmed that neither was restored";
      return POLL_MS;
    }
    if (fits !== undefined && !page.records.every(fits)) {
      this.#blockedUntil = clock.now() + BLOCKED_MS;
      return SOON_MS;
    }
    // `end`: the page reaches the end of the feed. `missingMembers`: it reaches the end of what is available, but the
    // change logs of these members of the peer could not be read.
    const hasMore = page.end === undefined && page.missingMembers === undefined;
    // With `fits`, the puller outlives a failure, after which a prefetched page would skip this one.
    if (hasMore && fits === undefined) {
      this.#prefetched = this.#request(page.next);
      // The next step reports the failure, if there is a next step.
      this.#prefetched.catch(() => {});
    }
    await this.#store(page);
    // The writer clears `isComplete` if it has left out an old version of which this site has no trace. There are two
    // explanations: the write reached the peer late and must be stored, or it was deleted and this site has collected
    // the tombstone since the page was read. So the page is requested again. A tombstone is collected only after the
    // peer has it, so a version that arrives a second time (`#unknownSince`) was not deleted, and the writer stores it.
    if (!page.isComplete) {
      this.#prefetched = undefined;
      return SOON_MS;
    }
    this.#unknownSince.clear();
    const checkpoint = this.#advance(page);
    this.#position = checkpoint;
    if (page.records.length > 0) this.#receivedAt = begun;
    if (hasMore) return page.records.length > 0 ? 0 : SOON_MS;
    this.warning =
      page.missingMembers &&
      `replication continues, but writes that only the peer's ${page.missingMembers.join(", ")} stored are unavailable`;
    if (page.end !== undefined) await this.#onCaughtUp(page, checkpoint);
    const intervalMs = begun - this.#receivedAt > IDLE_AFTER_MS ? IDLE_POLL_MS : POLL_MS;
    return begun + intervalMs - clock.now();
  }

  /**
   * Whether either site shows less progress than the other has seen from it, as after a restore from a backup. A
   * restored sender must not overwrite the later writes, and a restored receiver may have missed deletes.
   */
  #mayHaveBeenRestored(page: PulledPage): boolean {
    // The second argument is the older snapshot. Otherwise progress during the request would look like a rollback.
    return (
      isRolledBack(page.checkpoint, page.localCheckpoint) ||
      isRolledBack(this.#checkpoint, page.checkpoint)
    );
  }

  get #checkpoint(): Checkpoint {
    return newestCheckpoint(this.#mirror, [this.#modules.member.state(this.#bucket).checkpoint]);
  }

  async #request(after: string | undefined): Promise<PulledPage> {
    const { clock, localSite, peerSite } = this.#modules;
    const requestedAt = clock.now();
    const requestedMs = clock.wallMs();
    const localCheckpoint = this.#checkpoint;
    const page = await peerSite.request(this.#bucket, localSite.mirror(this.#bucket), {
      kind: this.#mirror.phase === "promoting" ? "drain" : "changes",
      after,
    });
    return {
      ...page,
      requestedAt,
      requestedMs,
      localCheckpoint,
      unknownSince: this.#unknownSince,
      isComplete: true,
    };
  }

  /** Steps 1 and 2: raises the ceiling, and stores the records. */
  async #store(page: PulledPage): Promise<void> {
    const { records } = page;
    const { localSite, member, writer } = this.#modules;
    const [bucket, mirror] = [this.#bucket, this.#mirror];
    const newest = records.reduce((max, { record }) => Math.max(max, record.timestamp), 0);
    if (newest > this.#storedCeiling) {
      // No margin if both sites accept writes. When they are reconciled, a value below the ceiling that is missing here
      // may count as deleted (`LocalSite.collectedDeletes`). A margin would extend that to values that never arrived.
      const margin = mirror.role === "two-way" ? 0 : CEILING_MARGIN;
      const checkpoint = member.updateCheckpoint(bucket, mirror, ({ ceiling }) => ({
        ceiling: highest(ceiling, newest + margin),
      }));
      await localSite.queryMajority(mirror, { bucket, checkpoint });
      this.#storedCeiling = checkpoint.ceiling;
    }
    await writer.write(records, { bucket, mirror, origin: "peer", page });
  }

  /** Step 3. At the end of the feed, it also records up to which timestamp (`watermark`) and time the copy reaches. */
  #advance({ records, next, end, requestedMs, isComplete }: PulledPage): Checkpoint {
    assert(isComplete, "the cursor passes only a page of which no record was left out");
    return this.#modules.member.updateCheckpoint(this.#bucket, this.#mirror, (before) => ({
      cursor: next,
      receivedRecords: before.receivedRecords + records.length,
      ...(end?.isDrain === true && { drainedRevision: this.#mirror.revision }),
      ...(end && {
        watermark: highest(before.watermark, end.watermark),
        complete: { senderMs: end.wallMs, localMs: requestedMs },
      }),
    }));
  }

  /** Ends the first copy, or the drain of a planned promotion. */
  async #onCaughtUp(page: PulledPage, checkpoint: Checkpoint): Promise<void> {
    const { feed, localSite, member } = this.#modules;
    const [bucket, mirror] = [this.#bucket, this.#mirror];
    // This site has read all logs of a source that is already read-only, for this very attempt at the promotion.
    const isDrained =
      page.end?.isDrain === true &&
      page.mirror.phase === "demoting" &&
      page.mirror.peerRevision === mirror.revision;
    if (mirror.phase !== "copying" && !isDrained) return;
    await localSite.queryMajority(mirror, { bucket, checkpoint });
    // This site may soon send to the peer. Everything in its log so far came from the peer, which can start after that.
    const cursor = await feed.end(bucket);
    const local = localSite.mirror(bucket);
    if (!this.isFor(local)) return;
    if (isDrained) {
      // `peerIdentity` and `handover` let subscribers of the old source's change feed move to this site.
      const drained = {
        ...drainResultOf(local, page, checkpoint.ceiling, cursor),
        peerIdentity: peerIdentityOf(local, checkpoint.cursor),
        handover: handoverFrom(page, checkpoint),
      };
      return this.#promote(member.updateCheckpoint(bucket, local, () => ({ drained })));
    }
    const copied = {
      completeUpToMs: page.end?.wallMs,
      peerIdentity: peerIdentityOf(local, checkpoint.cursor),
      startCursor: local.role === "two-way" ? cursor : undefined,
    };
    await localSite.change(bucket, local, enterPhase(local, "active", copied));
  }

  /**
   * Completes a planned promotion if all of its buckets have received their source's last write. Each bucket has its
   * own worker, and the last one to get here makes all of them writable in one change.
   *
   * Invariant: a bucket becomes writable only while the source is read-only and this site has all of its writes.
   * Another worker's checkpoint proves that however old it is, provided that it names the bucket's current revision:
   * the source leaves `demoting` only when it sees a later revision, or when an operator forces it.
   */
  async #promote(checkpoint: Checkpoint): Promise<void> {
    const { clusterConfig, localSite, member } = this.#modules;
    const group = promotedWith(clusterConfig(), this.#bucket);
    const updates = [...group].flatMap(([name, expected]) => {
      const next = completePromotion(
        expected,
        newestCheckpoint(expected, [member.state(name).checkpoint]),
      );
      return next === undefined ? [] : [{ name, expected, next }];
    });
    // `updates` has only the buckets that are drained. Without `promotion`, this bucket is promoted alone.
    if (updates.length === (this.#mirror.promotion?.size ?? 1)) return localSite.changeAll(updates);
    // Other buckets are not ready. Send this checkpoint to the members, where the workers of those buckets will see it.
    await localSite.queryMajority(this.#mirror, { bucket: this.#bucket, checkpoint });
  }
}

function isDelete({ record }: KeyedRecord): boolean {
  return record.versions.every(({ content }) => content === undefined);
}
