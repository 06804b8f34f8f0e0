import { constants, statSync, writeSync } from "node:fs";
import { open, readFile, rm, type FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { DecodeError } from "../../../../core/encoding/codec.ts";
import { syncDirectory } from "../../files/sync-directory.ts";
import { maskedCrc32c } from "../format/crc32c.ts";
import { filesIn, orDamage } from "../format/files.ts";

/** LevelDB ignores files with names that it does not know, and so do earlier releases of Quorate. */
const NAME = "SYNCED";
/**
 * The file has two slots, because at most two logs are live: the current one, and the one whose memtable is being
 * flushed. Sizes are in bytes, and all numbers are big-endian:
 *
 *     newest log: number (6) │ synced length (6) │ previous log: number (6) │ synced length (6) │ checksum (4)
 */
const FIELD_BYTES = 6;
const SLOT_BYTES = 2 * FIELD_BYTES;
const CHECKSUM_AT = 2 * SLOT_BYTES;
const FILE_BYTES = CHECKSUM_AT + 4;

/**
 * Records how much of each write-ahead log has been fsynced. Without that, a truncated log, which has lost
 * acknowledged writes, would look exactly like one whose last write was merely interrupted.
 *
 * Invariant: the file never claims a byte whose fsync has not returned. So no crash or power cut can leave a log that
 * is shorter than its claim, and a shorter one is damaged. The claim is written after the fsync and before the batch is
 * acknowledged. It is fsynced only on `close`: after a crash of the process it is exact, and after a power cut it may
 * be too low. A low claim is never mistaken for damage, so a failure to write one is ignored too.
 *
 * It also fsyncs the directory entry of each new log. LevelDB does that only when the previous memtable is flushed, and
 * until then a power cut could take the whole file with its fsynced writes.
 */
export class SyncWitness {
  readonly #database: string;
  readonly #file: FileHandle | undefined;
  readonly #directory: FileHandle | undefined;
  readonly #content = Buffer.alloc(FILE_BYTES);
  /** The log that received the last batch, and its size after that: Infinity if unknown (see `written`). */
  #log = { number: 0, path: "", bytes: 0 };
  #isLogNameDurable = false;

  private constructor(
    database: string,
    { directory, file }: Record<"directory" | "file", FileHandle | undefined>,
  ) {
    this.#directory = directory;
    this.#database = database;
    this.#file = file;
  }

  /** Call this when LevelDB has opened the database, and so has moved all earlier logs into tables. */
  static async open(database: string, onError: (error: unknown) => void): Promise<SyncWitness> {
    const flags = constants.O_WRONLY | constants.O_CREAT;
    return new SyncWitness(database, {
      directory: await open(database).catch(() => undefined),
      file: await open(join(database, NAME), flags).catch((error: unknown) => {
        onError(error);
        return undefined;
      }),
    });
  }

  /**
   * Call this after every successful batch, and before the next one begins. A log grows only by batches, so the one
   * that has grown is the one that received this batch, and that its fsync covered.
   *
   * The usual `stat` and `write` are synchronous: they touch only cached data, so the thread pool would cost more.
   *
   * @throws if the directory cannot be fsynced; the batch must then not be acknowledged
   */
  async written({ sync }: { readonly sync: boolean }): Promise<void> {
    let isInLog = false;
    try {
      const bytes = sizeOf(this.#log.path);
      isInLog = bytes > this.#log.bytes;
      if (isInLog) this.#log.bytes = bytes;
      else isInLog = await this.#findNewLog();
    } catch {
      // It is unknown how far the log has grown, so its next growth could not be attributed to a batch. No size exceeds
      // Infinity, so nothing more is claimed until LevelDB switches to a new log.
      this.#log.bytes = Infinity;
      this.#isLogNameDurable = false;
    }
    if (!sync) return;
    if (!this.#isLogNameDurable) await syncDirectory(this.#database, this.#directory);
    this.#isLogNameDurable = true;
    if (isInLog) this.#claim();
  }

  async close(): Promise<void> {
    await this.#file?.datasync().catch(() => {});
    await this.#file?.close();
    await this.#directory?.close();
  }

  /**
   * The known log has not grown, so looks for a newer one that LevelDB has switched to, and makes it `#log`.
   * @returns false if the batch was empty, or is in a table already
   */
  async #findNewLog(): Promise<boolean> {
    // Newest first. An empty log cannot be the one that received the batch.
    for (const [number, name] of [...(await filesIn(this.#database, "log"))].toReversed()) {
      if (number <= this.#log.number) continue;
      const path = join(this.#database, name);
      const bytes = sizeOf(path);
      if (bytes === 0) continue;
      this.#log = { number, path, bytes };
      this.#isLogNameDurable = false;
      return true;
    }
    return false;
  }

  /** Records that `#log` is fsynced up to its current size. */
  #claim(): void {
    const content = this.#content;
    const { number, bytes } = this.#log;
    // For a new log, the previous claim moves to the second slot.
    if (content.readUIntBE(0, FIELD_BYTES) !== number)
      content.copyWithin(SLOT_BYTES, 0, SLOT_BYTES);
    content.writeUIntBE(number, 0, FIELD_BYTES);
    content.writeUIntBE(bytes, FIELD_BYTES, FIELD_BYTES);
    content.writeUInt32BE(maskedCrc32c(content, 0, CHECKSUM_AT), CHECKSUM_AT);
    try {
      if (this.#file !== undefined) writeSync(this.#file.fd, content, 0, FILE_BYTES, 0);
    } catch {
      // A copy-on-write file system needs free space even to overwrite.
    }
  }
}

/** The synced length of the last two logs, by number. Empty if the file is missing or damaged. */
export async function readSynced(database: string): Promise<ReadonlyMap<number, number>> {
  const content = await orDamage(readFile(join(database, NAME)));
  if (content instanceof DecodeError || content.length !== FILE_BYTES) return new Map();
  if (content.readUInt32BE(CHECKSUM_AT) !== maskedCrc32c(content, 0, CHECKSUM_AT)) return new Map();
  const field = (at: number): number => content.readUIntBE(at, FIELD_BYTES);
  const slots = [0, SLOT_BYTES].map((at) => [field(at), field(at + FIELD_BYTES)] as const);
  return new Map(slots.filter(([, bytes]) => bytes > 0));
}

/** Call this before a database is created, because it reuses the numbers of its predecessor's logs. */
export function removeSyncWitness(database: string): Promise<void> {
  return rm(join(database, NAME), { force: true });
}

function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
