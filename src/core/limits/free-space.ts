// The limits on writes to a nearly full disk; `FreeSpace` below has the overview. They use two units:
//
// - The watermark: the free space below which client writes stop. `WATERMARK_FRACTION*` are fractions of the disk, and
//   the other fractions are of the watermark.
// - A compaction: the free space that one compaction needs. Its multiples, `*_COMPACTIONS`, must keep the order
//   WATERMARK > REPAIR > DELETE > LARGE > 1 + OVERDRAFT, so that a compaction still fits after each stage.

const MiB = 1024 * 1024;

/** The default free-space watermark: this many bytes or the storage's headroom, but at most a tenth of the disk. */
const WATERMARK_BYTES = 256 * MiB;
export const WATERMARK_FRACTION = 1 / 10;
/**
 * Deletes free nothing until a compaction has run, which itself needs space. So on a small disk the default watermark
 * is this multiple of a compaction, up to half of the disk.
 */
const WATERMARK_COMPACTIONS = 3 / 2;
const WATERMARK_FRACTION_MAX = 1 / 2;
/** Repairs and leases leave this multiple of a compaction free. */
const REPAIR_COMPACTIONS = 4 / 3;
/** The watermark for free inodes. LevelDB creates many files before it removes old ones. */
const WATERMARK_FILES = 128;
/** Repairs and leases stop at `REPAIR_COMPACTIONS`, clamped to this range of fractions of the watermark. */
const REPAIR_FRACTION = { min: 1 / 4, max: 7 / 8 };
/** Below this fraction of the watermark, the node rejects deletes. */
const DELETE_FRACTION = 1 / 8;
/**
 * The floor for deletes: they leave this multiple of a compaction free, if the watermark has room for it. Without it,
 * their tombstones could take the space without which nothing is ever freed.
 */
const DELETE_COMPACTIONS = 9 / 8;
/**
 * The overdraft. If another program has filled the disk below the floor for deletes, they may still write this fraction
 * of a compaction, so that there is some garbage to free.
 */
const OVERDRAFT_COMPACTIONS = 1 / 32;
/** Large records leave this multiple of a compaction free, so that the overdraft still fits after them. */
const LARGE_COMPACTIONS = 1 + 2 * OVERDRAFT_COMPACTIONS;
/** Below this fraction of the watermark, the node writes nothing at all. */
const LAST_FRACTION = 1 / 16;
/** A read-only node accepts client writes again only when this multiple of the watermark is free. */
const RESUME_FACTOR = 5 / 4;
/** Each byte of a batch is written to the log and, before the log is dropped, to a table as well. */
const BYTES_ON_DISK = 2;

/** The origin of a write: a client, or a repair by the cluster. */
export type WritePurpose = "client" | "repair";

/**
 * Record deletions and the node's own metadata. They take little space, and without them no node could join and take
 * over partitions from a disk that repairs have filled.
 */
export type MaintenanceWrite = "upkeep";

/**
 * The client writes that still pass when a disk or a quota is full: deletes, and the leases (locks, elections,
 * registrations) that consumers take before they delete.
 */
export type ReserveWrite = "delete" | "lease";

/** What decides how much of the reserve a write may use. */
export type WriteClass = WritePurpose | MaintenanceWrite | ReserveWrite;

/** The resource that a disk is short of. */
export type DiskLack = "space" | "files";

/** How much must be freed on a disk. */
export interface DiskShortfall {
  /** Before the node accepts all writes again. */
  readonly writeBytes: number;
  /** Before it has room for deletes and for their compaction; 0 if it has. */
  readonly deleteBytes: number;
}

interface DiskMeasurement {
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** The free space that the storage needs for its compactions, with a margin. */
  readonly headroomBytes?: number;
  /** The free space without which the storage cannot reclaim deleted data: "a compaction" in the constants above. */
  readonly compactionBytes?: number;
  /** Inodes. */
  readonly freeFiles: number;
  readonly totalFiles: number;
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
 *     16 MiB (1/16)         everything
 *
 * If a compaction is large compared with the watermark, repairs and deletes stop earlier, so that one still fits. If it
 * needs 96 MiB, repairs stop at 128 MiB. Deletes have a floor at 108 MiB, below which they may use only 3 MiB more, the
 * overdraft. Free inodes have a watermark with the stages of the table.
 *
 * Between measurements, the bytes written are subtracted. Only a measurement can show that space was freed, and client
 * writes resume only well above the watermark, so that the node does not flap.
 *
 * If a write fails for lack of space all the same, the storage accepts no more until it has been reopened.
 * {@link mayReopen} says when enough is free for that.
 */
export class FreeSpace {
  /** The watermark that the operator has set; undefined: it is derived from the disk. */
  readonly #bytesMin: number | undefined;
  #disk: DiskMeasurement = {
    freeBytes: Infinity,
    totalBytes: 0,
    freeFiles: Infinity,
    totalFiles: Infinity,
  };
  #readOnly = false;
  /** What was written since the free space fell below the floor for deletes. */
  #overdraftBytes = 0;
  /** The free space at the last reopening of the storage; 0 if the disk has had enough since. */
  #reopenedAtBytes = 0;

  constructor({ diskFreeBytesMin }: { diskFreeBytesMin: number | undefined }) {
    this.#bytesMin = diskFreeBytesMin;
  }

  measured(disk: DiskMeasurement): void {
    this.#disk = disk;
    if (!this.#isBelowDeleteFloor) this.#overdraftBytes = 0;
    if (this.hasFreeSpace) [this.#readOnly, this.#reopenedAtBytes] = [false, 0];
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
    if (write === "upkeep") return this.#freeRatio >= LAST_FRACTION;
    if (write === "delete")
      return this.#freeRatio >= DELETE_FRACTION && this.#overdraftBytes <= this.#overdraftBytesMax;
    // The write is a repair or a lease.
    const { min, max } = REPAIR_FRACTION;
    const { compactionBytes = 0, freeBytes } = this.#disk;
    const keptBytes = Math.min(compactionBytes * REPAIR_COMPACTIONS, this.#watermarkBytes * max);
    // With nothing to keep, even an estimate of `freeBytes` that has fallen below 0 passes.
    return this.#freeRatio >= min && (keptBytes === 0 || freeBytes >= keptBytes);
  }

  /**
   * The most that the next batch may write in large records, whatever their class. `admits` ignores the size of a
   * write, which suffices only for small records such as tombstones.
   */
  get largeBytesMax(): number {
    if (this.#watermarkBytes === 0) return Infinity;
    const { compactionBytes = 0, freeBytes } = this.#disk;
    const keptBytes = Math.max(
      this.#watermarkBytes * DELETE_FRACTION,
      Math.min(compactionBytes * LARGE_COMPACTIONS, this.#deleteFloorBytes),
    );
    return (freeBytes - keptBytes) / BYTES_ON_DISK;
  }

  /** Whether a storage that has run out of space should be reopened. */
  get mayReopen(): boolean {
    return this.#disk.freeBytes >= this.#reopenBytes && this.#filesRatio >= RESUME_FACTOR;
  }

  /** Records that the storage was reopened after it had run out of space. */
  reopened(): void {
    this.#reopenedAtBytes = this.hasFreeSpace ? 0 : this.#disk.freeBytes;
  }

  shortfall({ mustReopen }: { readonly mustReopen: boolean }): DiskShortfall {
    const neededBytes = Math.max(
      this.#watermarkBytes * DELETE_FRACTION,
      this.#deleteFloorBytes,
      mustReopen ? this.#reopenBytes : 0,
    );
    return {
      writeBytes: Math.ceil(this.shortfallBytes),
      deleteBytes: Math.ceil(Math.max(0, neededBytes - this.#disk.freeBytes)),
    };
  }

  /** How much must be freed before a read-only node accepts client writes again. */
  get shortfallBytes(): number {
    return Math.max(0, this.#watermarkBytes * RESUME_FACTOR - this.#disk.freeBytes);
  }

  /**
   * The amount of garbage that is worth a compaction even if it frees little, because deletes are about to stop;
   * Infinity if they are not. It is half of the batch bytes that the overdraft allows, which is low enough that deletes
   * reach it before they have used the overdraft up.
   */
  get urgentGarbageBytes(): number {
    return this.#isBelowDeleteFloor ? this.#overdraftBytesMax / (2 * BYTES_ON_DISK) : Infinity;
  }

  /** The scarcer resource, relative to its watermark. */
  get scarcest(): DiskLack {
    return this.#filesRatio < this.#bytesRatio ? "files" : "space";
  }

  /** Whether enough is free to accept client writes again. */
  get hasFreeSpace(): boolean {
    return this.#freeRatio >= RESUME_FACTOR;
  }

  /**
   * The free space that reopening the storage needs. LevelDB repeats the failed compaction as soon as it is open, so
   * that must fit. Each reopening costs a new actor id (the node's name in version vectors), so if the disk fills
   * again, the next one waits for more space than the last one had.
   */
  get #reopenBytes(): number {
    const neededBytes = Math.max(
      this.#watermarkBytes * DELETE_FRACTION,
      this.#disk.compactionBytes ?? 0,
      this.#reopenedAtBytes * RESUME_FACTOR,
    );
    return Math.min(neededBytes, this.#watermarkBytes * RESUME_FACTOR);
  }

  get #isBelowDeleteFloor(): boolean {
    return this.#deleteFloorBytes > 0 && this.#disk.freeBytes < this.#deleteFloorBytes;
  }

  /** The free space that deletes leave for a compaction; 0 if the watermark has no room for one. */
  get #deleteFloorBytes(): number {
    const { compactionBytes = 0 } = this.#disk;
    // The cap is that of repairs, so that this floor is never above theirs.
    const floorBytes = Math.min(
      compactionBytes * DELETE_COMPACTIONS,
      this.#watermarkBytes * REPAIR_FRACTION.max,
    );
    return floorBytes > compactionBytes ? floorBytes : 0;
  }

  get #overdraftBytesMax(): number {
    return (this.#disk.compactionBytes ?? 0) * OVERDRAFT_COMPACTIONS;
  }

  /** How much is free, as a multiple of the watermark. */
  get #freeRatio(): number {
    return Math.min(this.#bytesRatio, this.#filesRatio);
  }

  get #bytesRatio(): number {
    return ratioOf(this.#disk.freeBytes, this.#watermarkBytes);
  }

  get #watermarkBytes(): number {
    if (this.#bytesMin !== undefined) return this.#bytesMin;
    const { totalBytes, headroomBytes = 0, compactionBytes = 0 } = this.#disk;
    return Math.max(
      Math.min(Math.max(WATERMARK_BYTES, headroomBytes), totalBytes * WATERMARK_FRACTION),
      Math.min(compactionBytes * WATERMARK_COMPACTIONS, totalBytes * WATERMARK_FRACTION_MAX),
    );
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
