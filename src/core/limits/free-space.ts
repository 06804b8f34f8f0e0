const MiB = 1024 * 1024;

/** The default free-space watermark: this many bytes or the storage's headroom, but at most a tenth of the disk. */
const WATERMARK_BYTES = 256 * MiB;
export const WATERMARK_FRACTION = 1 / 10;
/** The watermark for free inodes. LevelDB creates many files before it removes old ones. */
const WATERMARK_FILES = 128;
/** Below this fraction of the watermark, the node also rejects repairs. */
const RESERVE_FRACTION = 1 / 4;
/** Below this fraction of the watermark, it writes nothing at all. */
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

/** The resource that a disk is short of. */
export type DiskLack = "space" | "files";

interface Measured {
  readonly freeBytes: number;
  readonly totalBytes: number;
  readonly headroomBytes?: number;
  readonly freeFiles: number;
  readonly totalFiles: number;
}

/**
 * Decides which writes the free disk space allows. A node stops accepting client writes while it can still do
 * everything else, because LevelDB cannot even be opened on a full disk.
 *
 * Between measurements, the bytes written are subtracted. Only a measurement can show that space was freed, and client
 * writes resume only well above the watermark, so that the node does not flap.
 */
export class FreeSpace {
  readonly #bytesMin: number | undefined;
  #disk: Measured = {
    freeBytes: Infinity,
    totalBytes: 0,
    freeFiles: Infinity,
    totalFiles: Infinity,
  };
  #readOnly = false;

  constructor({ diskFreeBytesMin }: { diskFreeBytesMin: number | undefined }) {
    this.#bytesMin = diskFreeBytesMin;
  }

  measured(disk: Measured): void {
    this.#disk = disk;
    if (this.hasFreeSpace) this.#readOnly = false;
    this.#updateReadOnly();
  }

  spent(bytes: number): void {
    this.#disk = { ...this.#disk, freeBytes: this.#disk.freeBytes - bytes * BYTES_ON_DISK };
    this.#updateReadOnly();
  }

  get readOnly(): boolean {
    return this.#readOnly;
  }

  admits(purpose: WritePurpose | MaintenanceWrite): boolean {
    if (purpose === "client") return !this.#readOnly;
    const fraction = purpose === "repair" ? RESERVE_FRACTION : LAST_FRACTION;
    return this.#share >= fraction;
  }

  /** The scarcer resource, relative to its watermark. */
  get scarcest(): DiskLack {
    return this.#shareOfFiles < this.#shareOfBytes ? "files" : "space";
  }

  /** Whether enough is free to accept client writes again. */
  get hasFreeSpace(): boolean {
    return this.#share >= RESUME_FACTOR;
  }

  /** How much is free, as a multiple of the watermark. */
  get #share(): number {
    return Math.min(this.#shareOfBytes, this.#shareOfFiles);
  }

  get #shareOfBytes(): number {
    const { freeBytes, totalBytes, headroomBytes = 0 } = this.#disk;
    const wantedBytes = Math.max(WATERMARK_BYTES, headroomBytes);
    return shareOf(
      freeBytes,
      this.#bytesMin ?? Math.min(wantedBytes, totalBytes * WATERMARK_FRACTION),
    );
  }

  get #shareOfFiles(): number {
    const { freeFiles, totalFiles } = this.#disk;
    return shareOf(freeFiles, Math.min(WATERMARK_FILES, totalFiles * WATERMARK_FRACTION));
  }

  #updateReadOnly(): void {
    if (this.#share < 1) this.#readOnly = true;
  }
}

/** A watermark of 0 disables the check. */
function shareOf(free: number, watermark: number): number {
  return watermark === 0 ? Infinity : free / watermark;
}
