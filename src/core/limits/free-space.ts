const MiB = 1024 * 1024;

/** The watermark, unless an operator sets one: this many bytes, or a tenth of a small disk. */
const WATERMARK_BYTES = 256 * MiB;
const WATERMARK_FRACTION = 1 / 10;
/** The same for files: LevelDB makes one for every 2 MiB, and some more before it removes the old ones. */
const WATERMARK_FILES = 128;
/** Below this share of the watermark the node takes no repairs either. */
const RESERVE_FRACTION = 1 / 4;
/** Below this share of the watermark it writes nothing at all. */
const LAST_FRACTION = 1 / 16;
/** A node that has stopped taking client writes goes on only when this multiple of the watermark is free. */
const RESUME_FACTOR = 5 / 4;
/** Each byte of a batch is written to the log and, before the log is dropped, to a table as well. */
const BYTES_ON_DISK = 2;

/** Who wants to write: a client, or the cluster itself, which repairs replicas to make data safe again. */
export type WritePurpose = "client" | "repair";

/**
 * Dropping records, and the notes that a node keeps about itself and others. They take little space, and
 * without them no node could join and take over part of a disk that repairs have filled.
 */
export type MaintenanceWrite = "upkeep";

/** What a disk has too little of. */
export type DiskLack = "space" | "files";

interface Measured {
  readonly freeBytes: number;
  readonly totalBytes: number;
  readonly freeFiles: number;
  readonly totalFiles: number;
}

/**
 * Judges whether a disk has room for more. A node stops taking client writes while it can still do everything
 * else, because LevelDB cannot even be opened on a full disk.
 *
 * Between two measurements, what was written since is subtracted. Only a measurement can show that space has
 * come back, and client writes go on only when there is clearly more of it than the watermark, so that a node
 * does not keep switching.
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
    this.#judge();
  }

  spent(bytes: number): void {
    this.#disk = { ...this.#disk, freeBytes: this.#disk.freeBytes - bytes * BYTES_ON_DISK };
    this.#judge();
  }

  get readOnly(): boolean {
    return this.#readOnly;
  }

  admits(purpose: WritePurpose | MaintenanceWrite): boolean {
    if (purpose === "client") return !this.#readOnly;
    const fraction = purpose === "repair" ? RESERVE_FRACTION : LAST_FRACTION;
    return this.#share >= fraction;
  }

  /** What is scarcer, measured by what the node wants to keep free. */
  get scarcest(): DiskLack {
    return this.#shareOfFiles < this.#shareOfBytes ? "files" : "space";
  }

  /** Whether enough is free to take client writes again. */
  get hasFreeSpace(): boolean {
    return this.#share >= RESUME_FACTOR;
  }

  /** How much is free, as a multiple of the watermark. */
  get #share(): number {
    return Math.min(this.#shareOfBytes, this.#shareOfFiles);
  }

  get #shareOfBytes(): number {
    const { freeBytes, totalBytes } = this.#disk;
    return shareOf(
      freeBytes,
      this.#bytesMin ?? Math.min(WATERMARK_BYTES, totalBytes * WATERMARK_FRACTION),
    );
  }

  get #shareOfFiles(): number {
    const { freeFiles, totalFiles } = this.#disk;
    return shareOf(freeFiles, Math.min(WATERMARK_FILES, totalFiles * WATERMARK_FRACTION));
  }

  #judge(): void {
    if (this.#share < 1) this.#readOnly = true;
  }
}

/** Without a watermark anything is enough. */
function shareOf(free: number, watermark: number): number {
  return watermark === 0 ? Infinity : free / watermark;
}
