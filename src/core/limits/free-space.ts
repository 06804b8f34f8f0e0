// The limits on writes to a nearly full disk; `FreeSpace` below has the overview. They use two units:
// - The (disk) watermark: the free space below which client writes stop. The space below it is the reserve.
// - `compactionBytes`: the free space that one compaction needs.

const MiB = 1024 * 1024;

/** The default watermark: this many bytes or the storage's headroom, but at most `WATERMARK_FRACTION` of the disk. */
const WATERMARK_BYTES = 256 * MiB;
export const WATERMARK_FRACTION = 1 / 10;
/** On a small disk, `COMPACTIONS.watermark` may raise the default watermark up to this fraction of the disk. */
const WATERMARK_FRACTION_MAX = 1 / 2;
/** The watermark for free inodes. LevelDB creates many files before it removes old ones. */
const WATERMARK_FILES = 128;

/** The stages, as multiples of the watermark. */
const WATERMARKS = {
  /** A read-only node accepts client writes again only when this much is free. */
  resume: 5 / 4,
  /** Repairs and leases stop at `COMPACTIONS.repair`, clamped to this range. */
  repairMax: 7 / 8,
  repairMin: 1 / 4,
  /** Below this, the node rejects deletes. */
  delete: 1 / 8,
  /** Below this, the node writes nothing at all. */
  upkeep: 1 / 16,
} as const;

/**
 * What deletes may write below their floor, as a multiple of a compaction. It lets them create some garbage to free
 * even if another program has filled the disk.
 */
const OVERDRAFT_COMPACTIONS = 1 / 32;

/**
 * The stages, as multiples of a compaction. They must stay in descending order and above 1 + `OVERDRAFT_COMPACTIONS`,
 * so that a compaction still fits after each.
 */
const COMPACTIONS = {
  /** Raises the default watermark, because deletes free nothing until a compaction has run. */
  watermark: 3 / 2,
  /** What repairs and leases leave free. */
  repair: 4 / 3,
  /** The floor for deletes, or their tombstones could take the space of the compaction that frees their values. */
  delete: 9 / 8,
  /** What records above 1 KiB (`BatchBudget`) leave free: a compaction and the overdraft, with a margin. */
  large: 1 + 2 * OVERDRAFT_COMPACTIONS,
} as const;

/** Each byte of a batch is written to the log and, before the log is dropped, to a table as well. */
const BYTES_ON_DISK = 2;

/** The origin of a write: a client, or a repair by the cluster. */
export type WritePurpose = "client" | "repair";

/**
 * Purges, which leave no tombstone, and the node's own metadata. They take little space, and without them no node could
 * join and take over partitions from a disk that repairs have filled.
 */
export type MaintenanceWrite = "upkeep";

/**
 * The client writes that still pass when a disk or a quota is full: deletes, and the leases that consumers take before
 * they delete.
 */
export type ReserveWrite = "delete" | "lease";

/** What decides how much of the reserve a write may use. */
export type WriteClass = WritePurpose | MaintenanceWrite | ReserveWrite;

/** The resource that a disk is short of. */
export type ScarceResource = "space" | "files";

export interface DiskShortfall {
  /** Before the node accepts all writes again. */
  readonly writeBytes: number;
  /** Before it has room for deletes and for their compaction; 0 if it has. */
  readonly deleteBytes: number;
}

/** The space on the disk that holds the storage, including what other programs use. */
export interface StorageSpace {
  readonly freeBytes: number;
  /** The total and free numbers of inodes; both Infinity if the file system does not count them. */
  readonly totalFiles: number;
  readonly freeFiles: number;
  readonly totalBytes: number;
  /** The free space that the storage needs for its compactions, with a margin. Raises the default watermark. */
  readonly headroomBytes?: number;
  /** The free space without which the storage cannot reclaim deleted data. */
  readonly compactionBytes?: number;
}

/**
 * Decides which writes the free disk space allows. LevelDB cannot even be opened on a full disk, and a delete frees
 * space only after a compaction that itself needs some. So a node gives up its writes in stages, and keeps the last
 * space for those that lead back to a healthy state. With a watermark of 256 MiB:
 *
 *     free space below      the node rejects
 *     256 MiB (1)           client writes, other than deletes and leases
 *     64 MiB (1/4)          also repairs and leases
 *     32 MiB (1/8)          also deletes
 *     16 MiB (1/16)         also upkeep, and so everything
 *
 * Repairs and deletes also have a limit in compactions, and the higher limit applies. If a compaction needs 96 MiB,
 * repairs stop at 128 MiB (4/3). Deletes have a floor at 108 MiB (9/8), below which they may write only the overdraft
 * of 3 MiB (1/32). Free inodes have their own watermark, with the stages of the table.
 *
 * Between measurements, the bytes written are subtracted. Only a measurement can show that space was freed, and client
 * writes resume only well above the watermark, so that the node does not flap.
 *
 * If a write fails for lack of space all the same, the storage accepts no more until it has been reopened.
 * {@link mayReopen} says when enough is free for that.
 */
export class FreeSpace {
  /** The watermark that the operator has set; undefined: it is derived from the disk. */
  readonly #configuredWatermark: number | undefined;
  #disk: StorageSpace = {
    freeBytes: Infinity,
    totalBytes: 0,
    freeFiles: Infinity,
    totalFiles: Infinity,
  };
  #readOnly = false;
  /** What was written since the free space fell below the floor for deletes. */
  #overdraftBytes = 0;
  /** The free space at the last reopening of the storage; 0 if the disk has had enough since. */
  #freeAtLastReopen = 0;

  constructor({ diskFreeBytesMin }: { diskFreeBytesMin: number | undefined }) {
    this.#configuredWatermark = diskFreeBytesMin;
  }

  measured(disk: StorageSpace): void {
    this.#disk = disk;
    if (!this.#isBelowDeleteFloor) this.#overdraftBytes = 0;
    if (this.mayResumeWrites) {
      this.#readOnly = false;
      this.#freeAtLastReopen = 0;
    }
    this.#updateReadOnly();
  }

  /**
   * Subtracts a stored batch from the free space, until the next measurement.
   * @param largeBytes the part in large records. {@link largeBytesMax} limits those, so the overdraft excludes them.
   */
  spent(bytes: number, largeBytes = 0): void {
    this.#disk = { ...this.#disk, freeBytes: this.#disk.freeBytes - bytes * BYTES_ON_DISK };
    if (this.#isBelowDeleteFloor)
      this.#overdraftBytes += Math.max(0, bytes - largeBytes) * BYTES_ON_DISK;
    this.#updateReadOnly();
  }

  get readOnly(): boolean {
    return this.#readOnly;
  }

  admits(write: WriteClass): boolean {
    if (write === "client") return !this.#readOnly;
    if (write === "upkeep") return this.#freeRatio >= WATERMARKS.upkeep;
    if (write === "delete") return this.#admitsDeletes;
    return this.#admitsRepairsAndLeases;
  }

  get #admitsDeletes(): boolean {
    return this.#freeRatio >= WATERMARKS.delete && this.#overdraftBytes <= this.#overdraftBytesMax;
  }

  get #admitsRepairsAndLeases(): boolean {
    const floorBytes = this.#cappedFloorBytes(COMPACTIONS.repair);
    // `spent` can take `freeBytes` below 0. That must not refuse writes if a watermark of 0 has disabled the limits.
    const isAboveFloor = floorBytes === 0 || this.#disk.freeBytes >= floorBytes;
    return this.#freeRatio >= WATERMARKS.repairMin && isAboveFloor;
  }

  /**
   * The most that the next batch may write in large records, whatever their class. `admits` ignores the size of a
   * write, which suffices only for small records such as tombstones. Large records leave free the delete stage of the
   * table and, if deletes have a floor, `COMPACTIONS.large`. Negative if less than that is free.
   */
  get largeBytesMax(): number {
    if (this.#watermarkBytes === 0) return Infinity;
    const keptBytes = Math.max(
      this.#watermarkBytes * WATERMARKS.delete,
      Math.min(this.#compactionBytes * COMPACTIONS.large, this.#deleteFloorBytes),
    );
    return (this.#disk.freeBytes - keptBytes) / BYTES_ON_DISK;
  }

  /** Whether a storage that has run out of space should be reopened. */
  get mayReopen(): boolean {
    return this.#disk.freeBytes >= this.#reopenBytes && this.#filesRatio >= WATERMARKS.resume;
  }

  /** Records that the storage was reopened after it had run out of space. */
  reopened(): void {
    this.#freeAtLastReopen = this.mayResumeWrites ? 0 : this.#disk.freeBytes;
  }

  bytesToFree({ mustReopen }: { readonly mustReopen: boolean }): DiskShortfall {
    const neededBytes = Math.max(
      this.#watermarkBytes * WATERMARKS.delete,
      this.#deleteFloorBytes,
      mustReopen ? this.#reopenBytes : 0,
    );
    return {
      writeBytes: Math.ceil(this.bytesToResumeWrites),
      deleteBytes: Math.ceil(Math.max(0, neededBytes - this.#disk.freeBytes)),
    };
  }

  /** How much must be freed before a read-only node accepts client writes again. */
  get bytesToResumeWrites(): number {
    return Math.max(0, this.#watermarkBytes * WATERMARKS.resume - this.#disk.freeBytes);
  }

  /**
   * Below the floor for deletes, this much garbage should start a compaction; otherwise Infinity. It is half of what
   * the overdraft lets deletes write, so that the compaction starts before they stop.
   */
  get urgentGarbageBytes(): number {
    return this.#isBelowDeleteFloor ? this.#overdraftBytesMax / (2 * BYTES_ON_DISK) : Infinity;
  }

  /** The scarcer resource, relative to its watermark. */
  get scarcest(): ScarceResource {
    return this.#filesRatio < this.#bytesRatio ? "files" : "space";
  }

  /** Whether enough is free to accept client writes again. */
  get mayResumeWrites(): boolean {
    return this.#freeRatio >= WATERMARKS.resume;
  }

  /**
   * The free space that reopening the storage needs. LevelDB repeats the failed compaction as soon as it is open, so
   * that must fit. Each reopening costs a new actor id, so if the disk fills again, the next one waits for more space
   * than the last one had.
   */
  get #reopenBytes(): number {
    const neededBytes = Math.max(
      this.#watermarkBytes * WATERMARKS.delete,
      this.#compactionBytes,
      this.#freeAtLastReopen * WATERMARKS.resume,
    );
    return Math.min(neededBytes, this.#watermarkBytes * WATERMARKS.resume);
  }

  get #isBelowDeleteFloor(): boolean {
    return this.#deleteFloorBytes > 0 && this.#disk.freeBytes < this.#deleteFloorBytes;
  }

  /** The free space that deletes leave for a compaction. 0 if the capped floor would not fit one, and so is useless. */
  get #deleteFloorBytes(): number {
    const floorBytes = this.#cappedFloorBytes(COMPACTIONS.delete);
    return floorBytes > this.#compactionBytes ? floorBytes : 0;
  }

  /** Room for this many compactions. Repairs and deletes share the cap, so deletes never have the higher floor. */
  #cappedFloorBytes(compactions: number): number {
    return Math.min(
      this.#compactionBytes * compactions,
      this.#watermarkBytes * WATERMARKS.repairMax,
    );
  }

  get #overdraftBytesMax(): number {
    return this.#compactionBytes * OVERDRAFT_COMPACTIONS;
  }

  get #compactionBytes(): number {
    return this.#disk.compactionBytes ?? 0;
  }

  /** How much is free, as a multiple of the watermark. */
  get #freeRatio(): number {
    return Math.min(this.#bytesRatio, this.#filesRatio);
  }

  get #bytesRatio(): number {
    return ratioOf(this.#disk.freeBytes, this.#watermarkBytes);
  }

  get #watermarkBytes(): number {
    if (this.#configuredWatermark !== undefined) return this.#configuredWatermark;
    const { totalBytes, headroomBytes = 0 } = this.#disk;
    const usualBytes = Math.min(
      Math.max(WATERMARK_BYTES, headroomBytes),
      totalBytes * WATERMARK_FRACTION,
    );
    const smallDiskBytes = Math.min(
      this.#compactionBytes * COMPACTIONS.watermark,
      totalBytes * WATERMARK_FRACTION_MAX,
    );
    return Math.max(usualBytes, smallDiskBytes);
  }

  get #filesRatio(): number {
    const { freeFiles, totalFiles } = this.#disk;
    return ratioOf(freeFiles, Math.min(WATERMARK_FILES, totalFiles * WATERMARK_FRACTION));
  }

  #updateReadOnly(): void {
    if (this.#freeRatio < 1) this.#readOnly = true;
  }
}

/** A watermark of 0 disables the check. */
function ratioOf(free: number, watermark: number): number {
  return watermark === 0 ? Infinity : free / watermark;
}
