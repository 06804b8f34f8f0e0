import type { HlcTimestamp } from "../../core/hlc.ts";
import type { BucketName, NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { areEnough, sourcesOf } from "../../core/resync/sources.ts";
import type { Instant } from "../../ports/clock.ts";
import { StorageError } from "../../ports/storage.ts";
import { SerialQueue } from "../serial-queue.ts";
import { Pauses } from "../pauses.ts";
import { mayHoldCollected, MissedKeys } from "./missed-keys.ts";
import type { MissedKeysModules } from "./missed-keys.ts";
import { PageCopier } from "./page-copier.ts";
import type { PageCopierModules, PageCopierOptions } from "./page-copier.ts";
import { StoredPages } from "./stored-pages.ts";

/** So that a page of one is stored while a page of the other is on its way. */
const PARTITIONS_AT_ONCE = 2;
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

export interface CopierOptions extends PageCopierOptions {
  readonly requestTimeoutMaxMs: number;
}

/** Partitions that a node's directory lacks. */
export interface Lacking {
  /** To be copied now. Empty until it is known what is missing, and that the sources hold all of it. */
  readonly toCopy: readonly number[];
  /** Changes when there is more to copy: copies from before the change prove nothing any more. */
  readonly generation: number;
  readonly isFullyInSync: boolean;
  /** They move to this node. Otherwise its directory has lost them. */
  readonly areInbound: boolean;
  /** Called when the partition holds what enough others hold, copied since `generation` began. */
  copied(partition: number, generation: number): Promise<void>;
}

export type CopierModules = PageCopierModules &
  MissedKeysModules & {
    readonly isResponding: (peer: NodeId) => boolean;
    /** Up to this stamp the peer has all that any replica holds; undefined when it lacks something itself. */
    readonly floorOf: (peer: NodeId) => HlcTimestamp | undefined;
    /** The partition was copied, and counts as whole when this has resolved. @throws StorageError */
    readonly beforeInSync: (partition: number) => Promise<void>;
    /** The last missing partition was copied. */
    readonly onCopied: () => Promise<void>;
    readonly lacking: Lacking;
  };

/** What the copy of a partition has found out so far. */
interface Found {
  /** undefined: this directory holds nothing that may have been forgotten. */
  readonly missed: MissedKeys | undefined;
  readonly stored: StoredPages;
}

/** The part of a partition that is copied from one source. */
interface Range {
  readonly partition: number;
  readonly bucket: BucketName | undefined;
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
  readonly #pages: PageCopier;
  /** Why this node could not copy from a peer when it last tried. */
  readonly #obstacles = new Map<NodeId, string>();
  /** Partitions that were copied from what sources there were, with those that stand in the way, and since when. */
  readonly #incomplete = new Map<number, ReadonlyMap<NodeId, Instant>>();
  /** Each partition that ends rewrites the list of those that are left. */
  readonly #ending = new SerialQueue();
  #running: Promise<void> | undefined;

  constructor(options: CopierOptions, modules: CopierModules) {
    this.#options = options;
    this.#modules = modules;
    this.#pauses = new Pauses(modules.clock);
    this.#pages = new PageCopier(options, modules, this.#pauses);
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
        telemetry.log.warn({ for: waitsFor }, "copying partitions is blocked");
      }
      pauseMs = brought ? PASS_PAUSE_MS : Math.min(2 * pauseMs, PASS_PAUSE_MS_MAX);
      if (lacking.toCopy.length > 0) await this.#pauses.pause(pauseMs);
    }
    if (!lacking.isFullyInSync) return;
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
          "could not read the local records of a partition that is being copied",
        );
      }
    }
  }

  async #copyPartition(partition: number): Promise<void> {
    const { clock, document, isResponding, lacking } = this.#modules;
    const { areInbound: isInbound, generation } = lacking;
    const at = { document: document(), partition, node: this.#options.id, isInbound };
    const copied = new Set<NodeId>();
    const missed = (await mayHoldCollected(partition, this.#modules))
      ? new MissedKeys(this.#options.id, this.#modules, this.#pauses)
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
      const obstacle = isResponding(peer)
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
      for (const peer of dead ?? []) this.#obstacles.set(peer, "declared dead");
      return;
    }
    const isClean = await (missed?.forget(copied) ?? true);
    if (!isClean) return;
    await this.#ending.run(async () => {
      await this.#modules.beforeInSync(partition);
      await lacking.copied(partition, generation);
    });
  }

  /** Those that have stood in the way for too long to be only restarting. */
  #awayFor(
    { voters }: ClusterConfig,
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
    if (!lacking.areInbound || voters === undefined) return [undefined];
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
      const answer = await this.#pages.copy(peer, scan, known);
      if (answer.kind !== "ok") return answer.reason;
      const { entries, ended, through } = answer.value;
      if (missed !== undefined) {
        const page = { partition, bucket, after, through, entries };
        if (!(await missed.note(page, { peer, floor }))) return "resynchronising";
      }
      if (ended || this.#pauses.ended) return ended ? undefined : "stopping";
      after = through;
    }
  }
}

function without(
  some: ReadonlyMap<NodeId, unknown>,
  nodes: readonly NodeId[],
): ReadonlySet<NodeId> {
  return new Set(nodes.filter((node) => !some.has(node)));
}
