import { FEATURES } from "../../core/releases/features.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { ClusterId, NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { isFinal } from "../../core/layout/finalisation.ts";
import { FIRST_EPOCH_NUMBER } from "../../core/layout/layout.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Rng } from "../../ports/rng.ts";
import type { Storage, StorageWrite } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { ValueSeparatingStorage } from "./value-separation.ts";
import { ChangeLog } from "./change-log.ts";
import { CommitQueue } from "./commit-queue.ts";
import type { CommitQueueOptions } from "./commit-queue.ts";
import type { CurrentConfig } from "./current-config.ts";
import { Directory } from "./directory.ts";
import { GcWatermark } from "./gc-watermark.ts";
import { Quarantine } from "./quarantine.ts";
import { RecordCache } from "./record-cache.ts";
import { SpaceWatch } from "./space-watch.ts";
import type { SpaceWatchOptions } from "./space-watch.ts";
import { findClusterConfig } from "./stored-config.ts";
import { StoredRecords } from "./stored-records.ts";

export interface StoreOptions extends CommitQueueOptions, SpaceWatchOptions {
  readonly id: NodeId;
  readonly clusterId: ClusterId;
  readonly recordCacheBytes: number;
  /** Goes on with a directory although some of its keys may not be found any more. */
  readonly acceptDataLoss: boolean;
}

export interface StoreModules {
  readonly clock: Clock;
  readonly rng: Rng;
  /** The caller keeps it, and closes it after the store. */
  readonly storage: Storage;
  /** From which size on records stand apart from their outlines. Simulations, whose values are small, lower it. */
  readonly apartBytesMin?: number | undefined;
  readonly telemetry: Telemetry;
  /** The first document, in place of which the one on the disk is put. */
  readonly current: CurrentConfig;
  /** Entries that a directory begins with if it is made by this start. */
  readonly firstEntries: (document: ClusterConfig) => readonly StorageWrite[];
  /** The storage failed for good: what was being written is in doubt, and the node must stop. */
  readonly onStorageError: (error: unknown) => void;
}

interface StoreParts {
  readonly storage: ValueSeparatingStorage;
  readonly directory: Directory;
  readonly cache: RecordCache;
  readonly quarantine: Quarantine;
  readonly stored: StoredRecords;
  readonly space: SpaceWatch;
  readonly floor: GcWatermark;
  readonly changeLog: ChangeLog;
  readonly commits: CommitQueue;
  /** The cluster document was found on the disk, so nothing that this node confirmed is missing. */
  readonly hadConfig: boolean;
}

export type StoreRecords = Pick<
  StoreParts,
  "cache" | "changeLog" | "commits" | "quarantine" | "storage" | "stored"
>;

/** The node's data directory, and everything through which it is read and written. */
export class Store implements StoreParts {
  readonly storage: ValueSeparatingStorage;
  readonly directory: Directory;
  readonly cache: RecordCache;
  readonly quarantine: Quarantine;
  readonly stored: StoredRecords;
  readonly space: SpaceWatch;
  readonly floor: GcWatermark;
  readonly changeLog: ChangeLog;
  readonly commits: CommitQueue;
  readonly hadConfig: boolean;

  private constructor(parts: StoreParts) {
    this.storage = parts.storage;
    this.directory = parts.directory;
    this.cache = parts.cache;
    this.quarantine = parts.quarantine;
    this.stored = parts.stored;
    this.space = parts.space;
    this.floor = parts.floor;
    this.changeLog = parts.changeLog;
    this.commits = parts.commits;
    this.hadConfig = parts.hadConfig;
  }

  /** @throws KvError `directory-refused`, `directory-damaged` */
  static async open(options: StoreOptions, given: StoreModules): Promise<Store> {
    const { current, telemetry } = given;
    const storage = new ValueSeparatingStorage(given.storage, {
      ...given,
      isFinal: () => isFinal(current.get(), FEATURES["values-apart"].since),
    });
    const modules = { ...given, storage };
    const { directory, hadConfig } = await openDirectory(options, modules);
    const cache = new RecordCache(options, modules);
    const quarantine = new Quarantine({ cache, telemetry });
    const stored = new StoredRecords({ ...modules, quarantine });
    const space = await SpaceWatch.open(options, {
      ...modules,
      recover: async () => {
        await storage.reopen();
        // The failed batch may be in the storage now, while the cache holds what was there before it.
        cache.clear();
        await directory.renew();
      },
    });
    const floor = await GcWatermark.open(storage);
    const changeLog = await ChangeLog.open(modules);
    const known = { cache, changeLog, floor, quarantine, space, stored };
    const commits = new CommitQueue(options, { ...modules, ...known, journal: directory });
    const parts = { ...known, storage, directory, commits };
    return new Store({ ...parts, hadConfig });
  }

  /** Everything that reads and writes records. */
  get records(): StoreRecords {
    const { cache, changeLog, commits, quarantine, storage, stored } = this;
    return { cache, changeLog, commits, quarantine, storage, stored };
  }

  /** Begins to watch the free space. */
  start(): void {
    this.space.start();
  }

  /** Stores entries of the node's own, synced, all of them or none. */
  put(...writes: readonly StorageWrite[]): Promise<void> {
    return this.commits.put({ kind: "local", writes });
  }

  /** The same for what other members rely on: a directory that loses it does not count any more. */
  pledge(...writes: readonly StorageWrite[]): Promise<void> {
    return this.commits.put({ kind: "pledged", writes });
  }

  /** Stores the document's entry. With a final one, the directory becomes final as well. */
  putDocument(write: StorageWrite, { finality }: ClusterConfig): Promise<void> {
    if (finality === undefined) return this.pledge(write);
    return this.directory.finalise([write], (writes) => this.pledge(...writes));
  }

  /** From then on this node mints under a new actor. */
  renewActor(): Promise<void> {
    return this.directory.renew((writes) => this.put(...writes));
  }

  /**
   * Commits what is queued. The directory can then prove a clean stop, unless a write failed: in that case nobody
   * knows what it holds, and the next start mints under a new actor.
   *
   * @param lastAssigned called after the last commit, because until then more may be minted, or turn out not to be
   * stored; undefined: some version that this node minted may not be on its disk
   */
  async close(lastAssigned: () => HlcTimestamp | undefined): Promise<void> {
    await this.space.stop();
    const isCleanClose = await this.commits.close();
    const last = lastAssigned();
    if (isCleanClose && last !== undefined) {
      await this.directory.close(last, { hasCapacity: !this.space.readOnly });
    }
    await this.storage.idle();
  }
}

/** Opens the directory by the cluster document that it has, which becomes the current one. */
async function openDirectory(
  { id, clusterId, acceptDataLoss }: StoreOptions,
  {
    clock,
    rng,
    current,
    firstEntries,
    storage,
  }: StoreModules & { readonly storage: ValueSeparatingStorage },
): Promise<Pick<StoreParts, "directory" | "hadConfig">> {
  const first = current.get();
  const known = await findClusterConfig(id, first, storage);
  const { layout, finality } = known.document;
  // A change of the members moves keys as well, and the directory may still name their former placement.
  const isMoved = layout.epoch.number > FIRST_EPOCH_NUMBER;
  const directory = await Directory.open(
    { clusterId, nodeId: id },
    {
      clock,
      storage,
      rng,
      layout,
      acceptLayout: acceptDataLoss || isMoved,
      isFinal: finality !== undefined,
      firstEntries: firstEntries(known.document),
    },
  );
  // A directory that was made anew has forgotten its document.
  const found = directory.isNew ? await findClusterConfig(id, first, storage) : known;
  current.set(found.document);
  return { directory, hadConfig: found.isStored };
}
