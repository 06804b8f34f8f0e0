import { NO_TIMESTAMP, type HlcTimestamp } from "../../../core/hlc.ts";
import type { BucketName, NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { RecordKey } from "../../../core/record-key.ts";
import { CopyProgress } from "../../../core/resync/copy-progress.ts";
import { SourceCursors } from "../../../core/resync/source-cursors.ts";
import {
  hasCopiedEnough,
  mayBeCollected,
  sourcesOf,
  type Copy,
} from "../../../core/resync/sources.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { CopyView, ResyncView } from "../../../ports/node-view.ts";
import { StorageError } from "../../../ports/storage.ts";
import { JobFailure } from "../../background/job-record.ts";
import { SerialQueue } from "../../background/serial-queue.ts";
import { Worker } from "../../background/worker.ts";
import type { HistoryCopier, HistoryCopierModules } from "./history-copier.ts";
import {
  mayHaveCollectedKeys,
  LocalOnlyKeys,
  type LocalOnlyKeysModules,
} from "./local-only-keys.ts";
import {
  PageCopier,
  type CopiedPage,
  type PageCopierModules,
  type PageCopierOptions,
} from "./page-copier.ts";
import type { AcceptedLoss } from "./resync-entry.ts";

/** Enough to keep three sources and the local disk busy at the same time. */
const PARTITIONS_AT_ONCE = 4;
/** The pause between passes over the missing partitions. It doubles while the passes make no progress. */
const PASS_PAUSE_MS = 250;
const PASS_PAUSE_MS_MAX = 5_000;

/**
 * How long a rebalance waits for a previous replica of a partition that is down, even though the other replicas
 * together have every write that was acknowledged with the bucket's W. A machine restarts within this time. After it,
 * the copy ends without that replica, and can miss only writes that used a lower W.
 */
export const RESTART_MS_MAX = 5 * 60_000;

/** If more buckets than this move, the whole partition is copied in one scan, because each bucket costs a request. */
const SEPARATE_SCANS_MAX = 16;

/** A source "with gaps" rejects a scan for one of these reasons: it is out of sync, or has a corrupt record. */
const HAS_GAPS: ReadonlySet<string> = new Set(["resynchronising", "damaged-record"]);

export interface CopierOptions extends PageCopierOptions {
  readonly requestTimeoutMaxMs: number;
}

export interface MissingPartitions {
  /** The partitions to copy now. Empty until it is known what is missing, and that the sources have all of it. */
  checkToCopy(): readonly number[];
  /** Changes when there is more to copy, perhaps from other sources. Copies that started earlier no longer count. */
  readonly generation: number;
  readonly isFullyInSync: boolean;
  /** True if a rebalance moves them to this node; false if its data directory has lost them. */
  readonly areInbound: boolean;
  /** Set once an operator has accepted that some writes are lost. `survivors` have been up ever since. */
  readonly acceptedLoss?: AcceptedLoss | undefined;
  /** Called when the partition has been copied from enough other replicas within `generation`. */
  copied(partition: number, generation: number): Promise<void>;
}

export type CopierModules = PageCopierModules &
  LocalOnlyKeysModules & {
    readonly histories: Pick<HistoryCopier, "copy">;
    readonly history: Pick<HistoryCopierModules["history"], "noteGap">;
    readonly isOnProbation?: () => boolean;
    /** The peers without which the probation cannot end. */
    readonly awaitedOnProbation?: () => ResyncView["awaited"];
    readonly isResponding: (peer: NodeId) => boolean;
    /** The peer reports that it is out of sync. */
    readonly isResyncing: (peer: NodeId) => boolean;
    /** The peer's own GC watermark, up to which it may have collected tombstones; undefined if it is out of sync. */
    readonly watermarkOf: (peer: NodeId) => HlcTimestamp | undefined;
    /**
     * Called after a partition is copied. It counts as in sync only after this resolves.
     * @throws StorageError
     */
    readonly beforeInSync: (partition: number) => Promise<void>;
    /** Called after the last missing partition has been copied. */
    readonly onCopied: (copy: { readonly isLossAccepted: boolean }) => Promise<void>;
    readonly missingPartitions: MissingPartitions;
  };

/** The state that the copy of one partition accumulates across its sources, the replicas from which it is copied. */
interface CopyState {
  /** Finds the keys that only this node has. undefined if the sources cannot have garbage-collected any of its keys. */
  readonly localOnly: LocalOnlyKeys | undefined;
  /** The sources that could not be copied, with the reason. */
  readonly failures: Map<NodeId, string>;
}

/** The part of a partition that is copied in one scan of each source. */
interface Range {
  readonly partition: number;
  readonly bucket: BucketName | undefined;
}

/**
 * Copies the partitions that this node is missing from other replicas, its sources: in a resync after data loss, or in
 * an inbound transfer during a rebalance. Copied records are merged like any others, so writes continue during the
 * copy. `PageCopier` fetches and stores each page.
 *
 * What must hold: a partition counts as in sync only when it has every acknowledged write that survives on any replica,
 * and no deleted key. The node then joins read quorums and is a source for others, so whatever it lacks would be
 * reported as absent.
 * `#copyPartition` therefore takes these steps in order:
 *
 * 1. It reads enough in-sync sources from their first key to their last, and then their write histories. Enough
 *    (`hasCopiedEnough`) is N − W + 1 for each bucket, or all if there are fewer. An inbound transfer needs every
 *    previous replica, but see `RESTART_MS_MAX`.
 * 2. It purges the local keys that the sources have deleted and garbage-collected (`LocalOnlyKeys`).
 * 3. It calls `beforeInSync`, and then marks the partition as copied. That call stores the write fence. It stands in
 *    for the Paxos promises of collected keys.
 *
 * A resync starts only `requestTimeoutMaxMs` after the loss was detected. Take N = 3 and W = 2: n1 acknowledges a write
 * and loses its disk, while the write is still on its way to n2. If n1 copied from n2 at once, it would miss the write.
 * n2 would then acknowledge it, and the coordinator would report success for a write that only n2 has. After the delay,
 * either n2 has the write or the coordinator has given up.
 * An inbound transfer needs no such delay: it starts only when the operations that used the previous replicas have
 * ended (`EpochDrain`).
 */
export class Copier extends Worker {
  readonly #options: CopierOptions;
  readonly #modules: CopierModules;
  readonly #pages: PageCopier;
  /** Why each peer failed in the latest pass. Only for the log and `blockers`. */
  readonly #blockerReasons = new Map<NodeId, string>();
  /** For each partition that was copied from too few sources: the peers that block it, and since when. */
  readonly #blockedSince = new Map<number, ReadonlyMap<NodeId, Instant>>();
  /** Completions are serialised, because each rewrites the stored list of remaining partitions. */
  readonly #completions = new SerialQueue();
  /** undefined while nothing is being copied. */
  #progress: CopyProgress | undefined;

  constructor(options: CopierOptions, modules: CopierModules) {
    const name = modules.missingPartitions.areInbound ? "inbound-transfer" : "resync";
    super(modules, {
      name,
      run: () => this.#run().finally(() => (this.#progress = undefined)),
      waitsFor: () => {
        const awaited = modules.awaitedOnProbation?.() ?? [];
        return awaited.map(({ node, what }) => `${node} (${what})`).join(", ") || undefined;
      },
    });
    this.#options = options;
    this.#modules = modules;
    this.#pages = new PageCopier(options, modules, this);
  }

  /** The peers that block the copy, with the reason. */
  get blockers(): ReadonlyMap<NodeId, string> {
    return this.#blockerReasons;
  }

  /** undefined while nothing is being copied. */
  progress(partitionsLeft: number): CopyView | undefined {
    if (this.#progress === undefined || partitionsLeft === 0) return undefined;
    const { perSecond, isYielding } = this.#pages.pacer;
    return {
      ...this.#progress.estimate({ partitionsLeft, now: this.#modules.clock.now() }),
      limitBytesPerSecond: perSecond,
      yielding: isYielding,
    };
  }

  /** Called when there may be something to copy. A run that is in progress or scheduled finds it by itself. */
  override wake(): void {
    if (this.#modules.isOnProbation?.() === true) return;
    if (!this.isPending && this.#modules.missingPartitions.checkToCopy().length > 0) super.wake();
  }

  /** Makes passes over the missing partitions until none is left. */
  async #run(): Promise<void> {
    const { missingPartitions, telemetry } = this.#modules;
    telemetry.log.info(
      { partitions: missingPartitions.checkToCopy().length },
      "copying from other replicas",
    );
    let pauseMs = PASS_PAUSE_MS;
    let startedGeneration: number | undefined;
    let loggedBlockers = "";
    let isLossAccepted = false;
    while (!this.isStopped && missingPartitions.checkToCopy().length > 0) {
      // Each new generation starts afresh, and a resync first waits for the writes in flight (see the class comment).
      if (startedGeneration !== missingPartitions.generation) {
        startedGeneration = missingPartitions.generation;
        this.#blockedSince.clear();
        this.#progress = undefined;
        if (!missingPartitions.areInbound) await this.pause(this.#options.requestTimeoutMaxMs);
        continue;
      }
      this.#progress ??= new CopyProgress(this.#modules.clock.now());
      this.#blockerReasons.clear();
      isLossAccepted = missingPartitions.acceptedLoss !== undefined;
      const before = missingPartitions.checkToCopy().length;
      const left = missingPartitions.checkToCopy().values();
      await Promise.all(Array.from({ length: PARTITIONS_AT_ONCE }, () => this.#copyEach(left)));
      if (this.isStopped) return;
      const madeProgress = missingPartitions.checkToCopy().length < before;
      const waitsFor = [...this.#blockerReasons].map((blocker) => blocker.join(" "));
      if (!madeProgress && waitsFor.length > 0)
        this.noteFailure(new JobFailure(`copying is blocked: ${waitsFor.join(", ")}`));
      if (!madeProgress && waitsFor.join() !== loggedBlockers) {
        loggedBlockers = waitsFor.join();
        telemetry.log.warn({ for: waitsFor }, "copying partitions is blocked");
      }
      pauseMs = madeProgress ? PASS_PAUSE_MS : Math.min(2 * pauseMs, PASS_PAUSE_MS_MAX);
      if (missingPartitions.checkToCopy().length > 0) await this.pause(pauseMs);
    }
    if (!missingPartitions.isFullyInSync) return;
    await this.#modules.onCopied({ isLossAccepted });
  }

  /** @param left an iterator that the concurrent calls share */
  async #copyEach(left: Iterable<number>): Promise<void> {
    const { missingPartitions, telemetry } = this.#modules;
    const { generation } = missingPartitions;
    for (const partition of left) {
      // A new generation may need other sources, so the delay before copying starts again.
      if (this.isStopped || generation !== missingPartitions.generation) return;
      try {
        await this.#copyPartition(partition);
      } catch (error) {
        if (!(error instanceof StorageError)) throw error;
        this.noteFailure(error);
        telemetry.log.warn(
          { err: error, partition },
          "could not read the local records of a partition that is being copied",
        );
      }
    }
  }

  async #copyPartition(partition: number): Promise<void> {
    const { clusterConfig, missingPartitions } = this.#modules;
    const { acceptedLoss, areInbound: isInbound, generation } = missingPartitions;
    const copy = { clusterConfig: clusterConfig(), partition, node: this.#options.id, isInbound };
    const localOnly = (await mayHaveCollectedKeys(partition, this.#modules))
      ? new LocalOnlyKeys(this.#options.id, this.#modules, this)
      : undefined;
    this.#progress?.begin(partition);
    const copied =
      acceptedLoss === undefined
        ? await this.#copyEnough(copy, localOnly)
        : await this.#copySurviving(copy, localOnly);
    // Each early return leaves the partition missing, so the next pass tries it again.
    if (copied === undefined) return;
    const isPurged = await (localOnly?.purge(copied, copy) ?? true);
    if (!isPurged) return;
    await this.#completions.run(async () => {
      // The write ids that only the lost replicas knew are gone.
      if (acceptedLoss !== undefined) this.#modules.history.noteGap(partition);
      await this.#modules.beforeInSync(partition);
      await missingPartitions.copied(partition, generation);
      this.#progress?.complete(partition);
    });
  }

  /**
   * One attempt at a partition. Copies from as few sources as `hasCopiedEnough` allows, and from further ones if some
   * fail.
   *
   * @returns the sources that were copied; undefined unless they together have every acknowledged write
   */
  async #copyEnough(
    copy: Copy,
    localOnly: LocalOnlyKeys | undefined,
  ): Promise<ReadonlySet<NodeId> | undefined> {
    const { clock } = this.#modules;
    const { partition } = copy;
    const copied = new Set<NodeId>();
    const sources = sourcesOf(copy);
    // The sources on which earlier attempts at this partition failed, each with the time of its first failure.
    const blockedBefore = this.#blockedSince.get(partition);
    // An inbound transfer normally reads every previous replica. It may go on without these (see `RESTART_MS_MAX`).
    const skippable = this.#unreachableTooLong(copy.clusterConfig, blockedBefore);
    // The sources that fail in this attempt, also with the time of their first failure.
    const blockedNow = new Map<NodeId, Instant>();
    // If an earlier attempt failed on some sources, those go first. While they keep failing, the attempt ends early,
    // instead of reading the healthy sources again in every pass.
    const hasFailedBefore = (peer: NodeId): boolean => blockedBefore?.has(peer) === true;
    const untried = [
      ...sources.filter(hasFailedBefore),
      ...sources.filter((peer) => !hasFailedBefore(peer)),
    ];
    const suffice = (peers: ReadonlySet<NodeId>): boolean =>
      hasCopiedEnough(peers, copy, skippable);
    while (untried.length > 0 && !suffice(copied)) {
      // Give up a repeated attempt as soon as the sources that have not failed can no longer be enough.
      if (blockedBefore !== undefined && !suffice(without(blockedNow, sources))) break;
      const peers = nextGroup(untried, { copied, hasFailedBefore, suffice });
      untried.splice(0, peers.length);
      const reasons = await this.#copyFrom(peers, partition, localOnly);
      for (const peer of peers) if (!reasons.has(peer)) copied.add(peer);
      for (const [peer, reason] of reasons) {
        this.#blockerReasons.set(peer, reason);
        blockedNow.set(peer, blockedBefore?.get(peer) ?? clock.now());
      }
      if (this.isStopped) return undefined;
    }
    if (suffice(copied)) return copied;
    const stillBlocked = [...(blockedBefore ?? []), ...blockedNow].filter(
      ([peer]) => !copied.has(peer),
    );
    this.#blockedSince.set(partition, new Map(stillBlocked));
    if (blockedNow.size === 0) {
      // All live sources were copied, so only dead members may have had the rest. An operator must accept the loss.
      const dead = copy.clusterConfig.layout.transfer?.dead ?? [];
      for (const peer of dead) this.#blockerReasons.set(peer, "declared dead");
    }
    return undefined;
  }

  /**
   * Copies a partition after an operator has accepted data loss.
   *
   * If the in-sync sources are enough, this is an ordinary copy. Otherwise it must find every record that survives on
   * any replica, because a `strong` bucket would decide a missing record's absence for good. So it also reads the
   * sources with gaps: two of them may each have the last copy of a different write. It then goes without a source only
   * if that is down now, and has not stayed up since the loss was accepted (`isWrittenOff`).
   *
   * @returns the in-sync sources that were copied; undefined if a surviving source could not be read
   */
  async #copySurviving(
    copy: Copy,
    localOnly: LocalOnlyKeys | undefined,
  ): Promise<ReadonlySet<NodeId> | undefined> {
    const { isResponding, missingPartitions, watermarkOf } = this.#modules;
    const isWrittenOff = (peer: NodeId): boolean =>
      !isResponding(peer) && missingPartitions.acceptedLoss?.survivors.includes(peer) === false;
    const sources = sourcesOf(copy).filter((peer) => !isWrittenOff(peer));
    const down = sources.filter((peer) => !isResponding(peer));
    // A surviving source is down, and the others are not enough without it. Wait for it to return.
    if (down.length > 0 && !hasCopiedEnough(new Set(sources.filter(isResponding)), copy)) {
      for (const peer of down) this.#blockerReasons.set(peer, "unreachable");
      return undefined;
    }
    // Read before the copy: a later watermark may cover records that the source received only after its scan.
    // `NO_TIMESTAMP` covers none.
    const watermarks = new Map(sources.map((peer) => [peer, watermarkOf(peer) ?? NO_TIMESTAMP]));
    const failures = await this.#copyFrom(sources, copy.partition, localOnly);
    if (this.isStopped) return undefined;
    const copied = without(failures, sources);
    if (hasCopiedEnough(copied, copy)) return copied;
    // The in-sync sources are not enough, so also take what the sources with gaps can still read.
    for (const peer of failures.keys()) watermarks.delete(peer);
    for (const [peer, reason] of failures) {
      const blocker = HAS_GAPS.has(reason)
        ? await this.#copyPartial(peer, copy, watermarks)
        : reason;
      if (blocker === undefined) continue;
      this.#blockerReasons.set(peer, blocker);
      return undefined;
    }
    return copied;
  }

  /**
   * Merges what a source with gaps can still read.
   * @param watermarks the GC watermarks of the in-sync sources that were copied
   * @returns the reason if it must be tried again; undefined if it was copied or can be skipped
   */
  async #copyPartial(
    peer: NodeId,
    { clusterConfig, partition }: Copy,
    watermarks: ReadonlyMap<NodeId, HlcTimestamp>,
  ): Promise<string | undefined> {
    const { siblingsLimit } = this.#modules;
    // The watermarks of releases up to 0.7.0 prove nothing about `siblings` records. `applied` replaces a watermark
    // that may date from such a release with `NO_TIMESTAMP`.
    const siblingsWatermarks = new Map(
      [...watermarks].map(([node, local]) => [node, siblingsLimit.applied(local)]),
    );
    let after: RecordKey | undefined;
    do {
      const response = await this.#pages.copy({
        partition,
        peer,
        after,
        through: undefined,
        expected: undefined,
        isPartial: true,
        // Leave out records that an in-sync source may have deleted and collected, or they would be resurrected.
        isWanted: (entry) =>
          !mayBeCollected(
            clusterConfig,
            entry,
            entry.record.mode === "siblings" ? siblingsWatermarks : watermarks,
          ),
      });
      if (response.kind !== "ok") {
        // A source with gaps that refuses even a partial scan is skipped. But an intact node also
        // responds with `resynchronising` in its first seconds, so that counts only if its heartbeats say the same.
        const { reason } = response;
        const canSkip =
          reason === "resynchronising" ? this.#modules.isResyncing(peer) : HAS_GAPS.has(reason);
        return canSkip ? undefined : reason;
      }
      const { entries, ended } = response.value;
      after = ended ? undefined : entries.at(-1)?.key;
    } while (after !== undefined);
    return undefined;
  }

  /** The peers that have been blocking the copy for too long to be merely restarting. */
  #unreachableTooLong(
    { voters }: ClusterConfig,
    blockedSince: ReadonlyMap<NodeId, Instant> = new Map(),
  ): ReadonlySet<NodeId> {
    // `voters` is set once configuration changes are decided by majority vote. Until then each step of a rebalance
    // needs every member, so skipping one here would gain nothing.
    if (voters === undefined) return new Set();
    const before = this.#modules.clock.now() - RESTART_MS_MAX;
    return new Set([...blockedSince].flatMap(([peer, since]) => (since <= before ? [peer] : [])));
  }

  /** The buckets to copy in this partition; undefined stands for all of them in one scan. */
  #bucketsToCopy(partition: number): readonly (BucketName | undefined)[] {
    const { clusterConfig, missingPartitions } = this.#modules;
    const { buckets, layout } = clusterConfig();
    // A resync needs every bucket.
    if (!missingPartitions.areInbound) return [undefined];
    const gained = [...buckets].flatMap(([name, bucket]) =>
      layout.gaining(partition, bucket).includes(this.#options.id) ? [name] : [],
    );
    const isAll = gained.length === buckets.size || gained.length > SEPARATE_SCANS_MAX;
    return isAll ? [undefined] : gained;
  }

  /** @returns the peers that failed, with the reason. Everything that the others have is now stored here. */
  async #copyFrom(
    peers: readonly NodeId[],
    partition: number,
    localOnly: LocalOnlyKeys | undefined,
  ): Promise<ReadonlyMap<NodeId, string>> {
    const down = peers.filter((peer) => !this.#modules.isResponding(peer));
    const failures = new Map(down.map((peer) => [peer, "unreachable"]));
    for (const bucket of this.#bucketsToCopy(partition)) {
      await this.#copyRange(
        [...without(failures, peers)],
        { partition, bucket },
        { localOnly, failures },
      );
    }
    await Promise.all(
      [...without(failures, peers)].map(async (peer) => {
        const reason = await this.#modules.histories.copy(peer, partition);
        if (reason !== undefined) failures.set(peer, reason);
      }),
    );
    return failures;
  }

  /** Reads the range from each peer, page by page in turn. Adds the peers that fail to `failures`. */
  async #copyRange(
    peers: readonly NodeId[],
    range: Range,
    { localOnly, failures }: CopyState,
  ): Promise<void> {
    const { clock, watermarkOf } = this.#modules;
    const watermarks = new Map(peers.map((peer) => [peer, watermarkOf(peer)]));
    const cursors = new SourceCursors(peers);
    const fail = (peer: NodeId, reason: string): void => {
      failures.set(peer, reason);
      cursors.fail(peer);
    };
    let previous: CopiedPage | undefined;
    // Terminates because keys only increase, and a page either has a key or ends the range.
    for (let next = cursors.next; next !== undefined; next = cursors.next) {
      const { source: peer, after } = next;
      // Sources take turns at the same keys, so the previous page is usually another source's copy of this one. Send
      // its digest: a source whose page is the same then responds without the records.
      const expected = next.isBehind ? previous : undefined;
      const response = await this.#pages.copy({
        ...range,
        peer,
        after,
        // If another source is ahead, the page ends at its last key, which brings the two level.
        through: next.through,
        expected,
      });
      if (response.kind !== "ok") {
        fail(peer, response.reason);
        continue;
      }
      previous = response.value;
      const { bytes, entries, ended } = previous;
      const through = ended ? undefined : entries.at(-1)?.key;
      this.#progress?.advance(range.partition, { source: peer, bytes }, clock.now());
      const page = { ...range, after, through, entries };
      // A source that lacks a local key and is itself out of sync may have lost the key instead of collected it. It is
      // not trusted, and fails as if it had rejected the scan.
      const isTrusted = await (localOnly?.comparePage(page, {
        peer,
        watermark: watermarks.get(peer),
      }) ?? true);
      if (isTrusted) cursors.advance(peer, through);
      else fail(peer, "resynchronising");
    }
  }
}

interface GroupCriteria {
  readonly copied: ReadonlySet<NodeId>;
  readonly hasFailedBefore: (peer: NodeId) => boolean;
  readonly suffice: (peers: ReadonlySet<NodeId>) => boolean;
}

/**
 * The first sources of `untried`, to be read together: as many as suffice, but none after one that has failed before.
 * If n2 and n3 suffice out of [n2, n3, n4], they are the group, and n4 is read only if one of them fails.
 */
function nextGroup(
  untried: readonly NodeId[],
  { copied, hasFailedBefore, suffice }: GroupCriteria,
): readonly NodeId[] {
  const group: NodeId[] = [];
  for (const peer of untried) {
    group.push(peer);
    if (hasFailedBefore(peer) || suffice(new Set([...copied, ...group]))) break;
  }
  return group;
}

function without(
  excluded: ReadonlyMap<NodeId, unknown>,
  nodes: readonly NodeId[],
): ReadonlySet<NodeId> {
  return new Set(nodes.filter((node) => !excluded.has(node)));
}
