import type { Answer, Failure } from "../../core/answer.ts";
import type { Mode } from "../../core/buckets/bucket.ts";
import { copyBytes, latin1Text } from "../../core/encoding/bytes.ts";
import { NO_STAMP } from "../../core/hlc.ts";
import type { Stamp } from "../../core/hlc.ts";
import type { BucketName, NodeId } from "../../core/ids.ts";
import type { ClusterDocument } from "../../core/layout/cluster-document.ts";
import type { ScanPage, ScanRequest } from "../../core/messages/scan.ts";
import {
  bucketOfRecordKey,
  isInBucket,
  parseRecordKey,
  partitionOfRecordKey,
  recordKeyPrefix,
} from "../../core/record-key.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { decodeOutlined } from "../../core/version/outlined.ts";
import { recordOf } from "../../core/version/record.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { areEnough, sourcesOf } from "../../core/resync/sources.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import { StorageError } from "../../ports/storage.ts";
import type { OutlineStorage } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { OneAtATime } from "../one-at-a-time.ts";
import { Pauses } from "../pauses.ts";
import type { CommitQueue } from "../store/commit-queue.ts";
import { outlinePages } from "../replica/outline-pages.ts";
import { rangeOf } from "./scan-server.ts";
import { StoredPages } from "./stored-pages.ts";
import type { SourcePage } from "./stored-pages.ts";

/**
 * A page must arrive and be stored within this time. Only one page of one source is on its way at a time, so that clients
 * always find the other nodes free.
 */
const PAGE_MS_MAX = 10_000;
/** So that a page of one is stored while a page of the other is on its way. */
const PARTITIONS_AT_ONCE = 2;
/** How often a page is requested when a busy node refuses it. The pause between the attempts doubles each time. */
const PAGE_ATTEMPTS_MAX = 4;
const PAGE_PAUSE_MS = 100;
/** The pause between two passes through the missing partitions. It doubles while the passes bring nothing. */
const PASS_PAUSE_MS = 250;
const PASS_PAUSE_MS_MAX = 5_000;

/**
 * For so long a node waits for a former replica that is away, although the others have all that was acknowledged: a
 * machine restarts within this time. After it, only writes that asked for less than the bucket's W may be missed.
 */
export const RESTART_MS_MAX = 5 * 60_000;

/** Where keys of more buckets move, but not of all, the partition is copied in one go: each bucket costs a request. */
const BUCKETS_APART_MAX = 16;

/** How much of this directory is read at a time. */
const OWN_PAGE = { entriesMax: 1_000, bytesMax: 256 * 1024 };

export interface CopierOptions {
  readonly id: NodeId;
  readonly commitQueueMax: number;
  readonly resyncBytesPerSecond: number;
  readonly requestTimeoutMaxMs: number;
}

/** Partitions that a node's directory lacks. */
export interface Lacking {
  /** To be copied now. Empty until it is known what is missing, and that the sources hold all of it. */
  readonly toCopy: readonly number[];
  /** Changes when there is more to copy: copies from before the change prove nothing any more. */
  readonly generation: number;
  readonly isWholeEverywhere: boolean;
  /** They move to this node. Otherwise its directory has lost them. */
  readonly areArriving: boolean;
  /** Called when the partition holds what enough others hold, copied since `generation` began. */
  copied(partition: number, generation: number): Promise<void>;
}

export interface CopierModules {
  readonly clock: Clock;
  readonly document: () => ClusterDocument;
  readonly isAnswering: (peer: NodeId) => boolean;
  readonly commits: Pick<CommitQueue, "copy" | "forget" | "write">;
  /** Up to this stamp the peer has all that any replica holds; undefined when it lacks something itself. */
  readonly floorOf: (peer: NodeId) => Stamp | undefined;
  /** No record with a higher stamp was ever forgotten. */
  readonly highestFence: () => Stamp;
  /** The partition was copied, and counts as whole when this has resolved. @throws StorageError */
  readonly beforeWhole: (partition: number) => Promise<void>;
  /** The last missing partition was copied. */
  readonly onCopied: () => Promise<void>;
  /** @param stored decodes the page, unless the same one is stored already */
  readonly scan: (
    peer: NodeId,
    scan: ScanRequest,
    deadline: Instant,
    stored: StoredPages,
  ) => Promise<Answer<SourcePage>>;
  readonly storage: Pick<OutlineStorage, "scanOutlines">;
  readonly telemetry: Telemetry;
  readonly lacking: Lacking;
}

/** What the copy of a partition has found out so far. */
interface Found {
  /** undefined: this directory holds nothing that may have been forgotten. */
  readonly missed: Map<string, Missed> | undefined;
  readonly stored: StoredPages;
}

/** The part of a partition that is copied from one source. */
interface Range {
  readonly partition: number;
  readonly bucket: BucketName | undefined;
}

/** What a source holds of a partition between two of its keys. */
interface Page extends Range {
  readonly after: RecordKey | undefined;
  /** undefined: the partition has no more. */
  readonly through: RecordKey | undefined;
  readonly entries: ScanPage["entries"];
}

/** A key that this directory holds, and the sources in `by` do not. */
interface Missed {
  readonly key: RecordKey;
  readonly by: Set<NodeId>;
  /** The highest floor of those sources. */
  floor: Stamp;
}

/**
 * Copies the partitions that this node's directory lacks from enough other replicas, one page after the other. What
 * is copied is merged like any other record, so writes go on meanwhile.
 *
 * It begins `requestTimeoutMaxMs` after the loss was found out. A write that the lost directory acknowledged may
 * still be on its way to the others, and its coordinator may count this node among the W. By then the coordinator
 * has given up, or enough others hold the write.
 */
export class Copier {
  readonly #options: CopierOptions;
  readonly #modules: CopierModules;
  readonly #pauses: Pauses;
  /** Why this node could not copy from a peer when it last tried. */
  readonly #obstacles = new Map<NodeId, string>();
  /** Partitions that were copied from what sources there were, with those that stand in the way, and since when. */
  readonly #incomplete = new Map<number, ReadonlyMap<NodeId, Instant>>();
  readonly #fetching = new OneAtATime();
  /** Each partition that ends rewrites the list of those that are left. */
  readonly #ending = new OneAtATime();
  /** No page is fetched before, which keeps the copy to `resyncBytesPerSecond`. */
  #dueAt: Instant = Number.NEGATIVE_INFINITY;
  #running: Promise<void> | undefined;

  constructor(options: CopierOptions, modules: CopierModules) {
    this.#options = options;
    this.#modules = modules;
    this.#pauses = new Pauses(modules.clock);
  }

  get obstacles(): ReadonlyMap<NodeId, string> {
    return this.#obstacles;
  }

  /** There may be something to copy. */
  wake(): void {
    if (this.#running !== undefined || this.#pauses.ended) return;
    if (this.#modules.lacking.toCopy.length === 0) return;
    this.#running = this.#run().finally(() => {
      this.#running = undefined;
    });
  }

  async close(): Promise<void> {
    this.#pauses.end();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { lacking, telemetry } = this.#modules;
    telemetry.log.info({ partitions: lacking.toCopy.length }, "copying from other replicas");
    let pauseMs = PASS_PAUSE_MS;
    let waitedFor: number | undefined;
    let told = "";
    while (!this.#pauses.ended && lacking.toCopy.length > 0) {
      if (waitedFor !== lacking.generation) {
        waitedFor = lacking.generation;
        this.#incomplete.clear();
        await this.#pauses.pause(this.#options.requestTimeoutMaxMs);
        continue;
      }
      this.#obstacles.clear();
      const before = lacking.toCopy.length;
      const left = lacking.toCopy.values();
      await Promise.all(Array.from({ length: PARTITIONS_AT_ONCE }, () => this.#copyEach(left)));
      if (this.#pauses.ended) return;
      const brought = lacking.toCopy.length < before;
      const waitsFor = [...this.#obstacles].map((obstacle) => obstacle.join(" "));
      if (!brought && waitsFor.join() !== told) {
        told = waitsFor.join();
        telemetry.log.warn({ for: waitsFor }, "the copy is waiting");
      }
      pauseMs = brought ? PASS_PAUSE_MS : Math.min(2 * pauseMs, PASS_PAUSE_MS_MAX);
      if (lacking.toCopy.length > 0) await this.#pauses.pause(pauseMs);
    }
    if (!lacking.isWholeEverywhere) return;
    await this.#modules.onCopied();
  }

  /** @param left shared with the others that copy meanwhile */
  async #copyEach(left: Iterable<number>): Promise<void> {
    const { lacking, telemetry } = this.#modules;
    const { generation } = lacking;
    for (const partition of left) {
      // With more to copy, perhaps from other replicas, the wait before a copy begins anew.
      if (this.#pauses.ended || generation !== lacking.generation) return;
      try {
        await this.#copyPartition(partition);
      } catch (error) {
        if (!(error instanceof StorageError)) throw error;
        telemetry.log.warn(
          { err: error, partition },
          "this node's own records could not be read for the copy",
        );
      }
    }
  }

  async #copyPartition(partition: number): Promise<void> {
    const { clock, document, isAnswering, lacking } = this.#modules;
    const { areArriving: isArriving, generation } = lacking;
    const at = { document: document(), partition, node: this.#options.id, isArriving };
    const copied = new Set<NodeId>();
    const missed = (await this.#mayHoldForgotten(partition))
      ? new Map<string, Missed>()
      : undefined;
    const stored = new StoredPages();
    const sources = sourcesOf(at);
    const inTheWay = this.#incomplete.get(partition);
    const away = this.#awayFor(at.document, inTheWay);
    const failed = new Map<NodeId, Instant>();
    // The others were copied before, so nothing is copied again until those that stood in the way no longer do.
    const isLater = (peer: NodeId): number => (inTheWay?.has(peer) === true ? 0 : 1);
    for (const peer of sources.toSorted((a, b) => isLater(a) - isLater(b))) {
      if (areEnough(copied, at, away)) break;
      if (inTheWay !== undefined && !areEnough(without(failed, sources), at, away)) break;
      const obstacle = isAnswering(peer)
        ? await this.#copyFrom(peer, partition, { missed, stored })
        : "unreachable";
      if (obstacle === undefined) copied.add(peer);
      else {
        this.#obstacles.set(peer, obstacle);
        failed.set(peer, inTheWay?.get(peer) ?? clock.now());
      }
      if (this.#pauses.ended) return;
    }
    if (!areEnough(copied, at, away)) {
      this.#incomplete.set(
        partition,
        new Map([...(inTheWay ?? []), ...failed].filter(([peer]) => !copied.has(peer))),
      );
      // All others were copied, so only the dead may have had the rest. An operator has to accept that.
      const dead = failed.size === 0 ? at.document.layout.transfer?.dead : undefined;
      for (const peer of dead ?? []) this.#obstacles.set(peer, "taken for dead");
      return;
    }
    const isClean = await this.#forget(missed, copied);
    if (!isClean) return;
    await this.#ending.run(async () => {
      await this.#modules.beforeWhole(partition);
      await lacking.copied(partition, generation);
    });
  }

  /** Those that have stood in the way for too long to be only restarting. */
  #awayFor(
    { voters }: ClusterDocument,
    inTheWay: ReadonlyMap<NodeId, Instant> = new Map(),
  ): ReadonlySet<NodeId> {
    // Before that, no stage of a transfer ends while a member is away.
    if (voters === undefined) return new Set();
    const before = this.#modules.clock.now() - RESTART_MS_MAX;
    return new Set([...inTheWay].flatMap(([peer, since]) => (since <= before ? [peer] : [])));
  }

  /** The buckets of the partition that are to be copied; undefined: all, in one go. */
  #bucketsToCopy(partition: number): readonly (BucketName | undefined)[] {
    const { document, lacking } = this.#modules;
    const { buckets, layout, voters } = document();
    if (!lacking.areArriving || voters === undefined) return [undefined];
    const gained = [...buckets].flatMap(([name, bucket]) =>
      layout.gaining(partition, bucket).includes(this.#options.id) ? [name] : [],
    );
    const isAll = gained.length === buckets.size || gained.length > BUCKETS_APART_MAX;
    return isAll ? [undefined] : gained;
  }

  /** @returns what stood in the way; undefined: everything that the peer holds is stored here. */
  async #copyFrom(peer: NodeId, partition: number, found: Found): Promise<string | undefined> {
    for (const bucket of this.#bucketsToCopy(partition)) {
      const obstacle = await this.#copyRange(peer, { partition, bucket }, found);
      if (obstacle !== undefined) return obstacle;
    }
    return undefined;
  }

  async #copyRange(
    peer: NodeId,
    { partition, bucket }: Range,
    { missed, stored }: Found,
  ): Promise<string | undefined> {
    const floor = this.#modules.floorOf(peer);
    let after: RecordKey | undefined;
    // The loop ends, because keys only grow, and a page holds at least one or ends the partition.
    for (;;) {
      const scan = { partition, after, bucket };
      // To tell which keys a page lacks takes its keys, also if they are stored.
      const known = missed === undefined ? stored : new StoredPages();
      const answer = await this.#persistently(peer, scan, known);
      if (answer.kind !== "ok") return answer.reason;
      const { entries, ended, through } = answer.value;
      if (missed !== undefined) {
        const own = this.#ownOf({ partition, bucket, after, through, entries });
        for await (const key of own) {
          if (!this.#isSource(key, peer) || this.#bucketOfBoth(key, peer) !== "lww") continue;
          // The peer lacks something itself, perhaps this key.
          if (floor === undefined) return "resynchronising";
          note(missed, { key, peer, floor });
        }
      }
      if (ended || this.#pauses.ended) return ended ? undefined : "stopping";
      after = through;
    }
  }

  /** Whether this directory may hold what others have forgotten: not if nothing was forgotten, or nothing is here. */
  async #mayHoldForgotten(partition: number): Promise<boolean> {
    if (this.#modules.highestFence() === NO_STAMP) return false;
    const range = { after: recordKeyPrefix(partition), before: recordKeyPrefix(partition + 1) };
    const { entries } = await this.#modules.storage.scanOutlines(range, {
      entriesMax: 1,
      bytesMax: 1,
    });
    return entries.length > 0;
  }

  /** Keys that this directory holds within a page's range, that the page lacks, and that may have been forgotten. */
  async *#ownOf({ partition, bucket, after, through, entries }: Page): AsyncIterable<RecordKey> {
    const { highestFence, storage } = this.#modules;
    const held = new Set(entries.map(({ key }) => latin1Text(key)));
    const whole = rangeOf(partition, bucket);
    const range = { after: after ?? whole.after, before: through ?? whole.before };
    for await (const page of outlinePages(storage, range, OWN_PAGE)) {
      if (this.#pauses.ended) return;
      for (const { key: bytes, value } of page) {
        const key = parseRecordKey(bytes);
        if (key === undefined || held.has(latin1Text(key))) continue;
        const outlined = decodeOutlined(key, value);
        if (outlined.kind !== "outlined" || outlined.record.stamp <= highestFence()) yield key;
      }
    }
  }

  /**
   * Drops what this directory still holds and no source does. If its stamp is not above the sources' floors, it was
   * deleted, and the delete has been forgotten.
   * @returns false when the disk did not take a change.
   */
  async #forget(
    missed: ReadonlyMap<string, Missed> | undefined,
    copied: ReadonlySet<NodeId>,
  ): Promise<boolean> {
    for (const { key, by, floor } of missed?.values() ?? []) {
      const sources = [...copied].filter((peer) => this.#isSource(key, peer));
      if (!sources.every((peer) => by.has(peer))) continue;
      const isOld = (record: KvRecord): boolean => record.mode === "lww" && record.stamp <= floor;
      const answer = await this.#modules.commits.forget(key, isOld);
      // A record that is damaged here stays in quarantine, and one of a newer version as it is.
      if (answer.kind !== "ok" && !STAYS.has(answer.reason)) return false;
    }
    return true;
  }

  /**
   * @returns the mode of the key's bucket; undefined unless this node and the peer are both replicas of the key:
   * otherwise it says nothing whether the peer holds it.
   */
  #bucketOfBoth(key: RecordKey, peer: NodeId): Mode | undefined {
    const { buckets, layout } = this.#modules.document();
    const bucket = buckets.get(bucketOfRecordKey(key));
    if (bucket === undefined) return undefined;
    const list = layout.replicaSet(partitionOfRecordKey(key), bucket).list;
    return list.includes(peer) && list.includes(this.#options.id) ? bucket.mode : undefined;
  }

  /** The entries of which both this node and the peer are replicas. Most neighbours are in one bucket. */
  #entriesOfBoth({ entries }: SourcePage, peer: NodeId): SourcePage["entries"] {
    let last: BucketName | undefined;
    let isOfBoth = false;
    return entries.filter(({ key }) => {
      if (last !== undefined && isInBucket(key, last)) return isOfBoth;
      last = bucketOfRecordKey(key);
      isOfBoth = this.#bucketOfBoth(key, peer) !== undefined;
      return isOfBoth;
    });
  }

  /** A node that is only becoming a replica of the key may lack it, even if it holds the partition's other buckets. */
  #isSource(key: RecordKey, peer: NodeId): boolean {
    const { buckets, layout } = this.#modules.document();
    const bucket = buckets.get(bucketOfRecordKey(key));
    return bucket !== undefined && layout.sources(partitionOfRecordKey(key), bucket).includes(peer);
  }

  /** Fetches and stores one page. If it is refused for lack of resources, it is requested again a few times. */
  async #persistently(
    peer: NodeId,
    scan: ScanRequest,
    stored: StoredPages,
  ): Promise<Answer<SourcePage>> {
    for (let attempt = 1; ; attempt++) {
      const answer = await this.#page(peer, scan, stored);
      const result = answer.kind === "ok" ? "ok" : answer.reason;
      this.#modules.telemetry.metrics.resyncPages.with(peer, result).add();
      const isFinal = answer.kind === "ok" || FINAL.has(answer.reason);
      if (isFinal || attempt === PAGE_ATTEMPTS_MAX || this.#pauses.ended) return answer;
      await this.#pauses.pause(PAGE_PAUSE_MS * 2 ** attempt);
    }
  }

  async #page(
    peer: NodeId,
    request: ScanRequest,
    stored: StoredPages,
  ): Promise<Answer<SourcePage>> {
    const { clock, commits, telemetry } = this.#modules;
    const { answer, deadline } = await this.#fetching.run(() => this.#fetch(peer, request, stored));
    if (answer.kind !== "ok") return answer;
    const page = answer.value;
    const entries = this.#entriesOfBoth(page, peer);
    const { commitQueueMax } = this.#options;
    const after = request.after ?? rangeOf(request.partition, request.bucket).after;
    const isStored = entries.length === 0 || (await commits.copy({ after, entries }));
    // Never stores more at once than the queue can hold: the rest of every page would be refused for ever.
    for (let at = isStored ? entries.length : 0; at < entries.length;) {
      const some = entries.slice(at, at + commitQueueMax);
      const failure = await this.#storeAll(some, deadline);
      if (failure === undefined) at += some.length;
      else if (failure.reason !== "overloaded" || clock.now() >= deadline) return failure;
      else if (this.#pauses.ended) return failure;
      else await this.#pauses.pause(PAGE_PAUSE_MS);
    }
    if (entries.length === page.records) stored.add(page);
    telemetry.metrics.resyncRecords.with().add(page.records);
    telemetry.metrics.resyncBytes.with().add(page.bytes);
    return answer;
  }

  async #fetch(
    peer: NodeId,
    request: ScanRequest,
    stored: StoredPages,
  ): Promise<{ readonly answer: Answer<SourcePage>; readonly deadline: Instant }> {
    const { clock, scan } = this.#modules;
    await this.#pauses.pause(this.#dueAt - clock.now());
    const begun = clock.now();
    const deadline = begun + PAGE_MS_MAX;
    if (this.#pauses.ended) return { answer: { kind: "refused", reason: "stopping" }, deadline };
    const answer = await scan(peer, request, deadline, stored);
    if (answer.kind === "ok" && !answer.value.ended) {
      this.#dueAt = begun + (1_000 * answer.value.bytes) / this.#options.resyncBytesPerSecond;
    }
    return { answer, deadline };
  }

  async #storeAll(entries: ScanPage["entries"], deadline: Instant): Promise<Failure | undefined> {
    const stored = await Promise.all(entries.map((entry) => this.#store(entry, deadline)));
    return stored.find((failure) => failure !== undefined);
  }

  #store(
    { key, record }: ScanPage["entries"][number],
    deadline: Instant,
  ): Promise<Failure | undefined> {
    const { commits } = this.#modules;
    // The record may be kept for long, and must not keep the page.
    const own = recordOf(key, copyBytes(record.bytes));
    return new Promise((resolve) => {
      const write = {
        key,
        record: own,
        durability: "sync",
        purpose: "repair",
        isCopy: true,
      } as const;
      commits.write(write, deadline, (answer) =>
        resolve(answer.kind === "ok" ? undefined : answer),
      );
    });
  }
}

function without(
  some: ReadonlyMap<NodeId, unknown>,
  nodes: readonly NodeId[],
): ReadonlySet<NodeId> {
  return new Set(nodes.filter((node) => !some.has(node)));
}

function note(
  missed: Map<string, Missed>,
  { key, peer, floor }: { key: RecordKey; peer: NodeId; floor: Stamp },
): void {
  const id = latin1Text(key);
  const known = missed.get(id) ?? { key, by: new Set(), floor };
  known.by.add(peer);
  known.floor = Math.max(known.floor, floor) as Stamp;
  missed.set(id, known);
}

const STAYS: ReadonlySet<string> = new Set(["damaged-record", "newer-record"]);

/** After these failures, asking the same peer for the same page again would bring the same answer. */
const FINAL: ReadonlySet<string> = new Set([
  "not-sent",
  "connection-lost",
  "epoch-mismatch",
  "resynchronising",
  "damaged-record",
  "newer-record",
  "stopping",
]);
