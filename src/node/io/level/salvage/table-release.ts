import { mkdir, readdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { latin1, latin1Text } from "../../../../core/encoding/bytes.ts";
import { DecodeError } from "../../../../core/encoding/codec.ts";
import type { CopyProgress } from "../../../../ports/storage.ts";
import { syncDirectory } from "../../files/sync-directory.ts";
import { maskedCrc32c } from "../format/crc32c.ts";
import { orDamage } from "../format/files.ts";
import { findTableDamage, HELD } from "../integrity/held-tables.ts";
import type { SalvageReader } from "./salvage-reader.ts";
import { exists } from "../../files/exists.ts";

/** A file in the damaged database: a big-endian masked CRC-32C of the rest, and then the `Range` as JSON. */
const COPIED = "COPIED";
/** LevelDB's lock file. LevelDB cannot open a database in which this is a directory. */
const LOCK = "LOCK";
const CHECKSUM_BYTES = 4;
/**
 * Where copying starts: no record sorts before this key. The node's metadata does, so its tables are never freed, and a
 * resumed salvage reads it again.
 */
const RECORDS_AFTER = "r";

/** The keys above `after`, up to and including `through`. */
type Range = readonly [after: string, through: string];

/**
 * Frees the tables of a damaged LevelDB database during a salvage, which copies its readable records, in key order, to
 * a new database. So the disk needs no space for a complete second copy.
 *
 * Invariant: a table is freed only if all of these hold.
 *
 * 1. Its checksums are valid.
 * 2. All its keys lie in a range in which the newest version of every record came from an intact block, had a valid
 *    checksum, and has been fsynced to the new database. So the table has only copied or superseded records.
 * 3. That range has been fsynced to `COPIED`. A resumed salvage continues after it, and so never sees an old version
 *    whose successor was in a freed table.
 * 4. The database is sealed: LevelDB cannot open it. After a rollback, an earlier release would otherwise salvage what
 *    is left, and serve that without the records in the new database.
 *
 * From then on the new database has the only copy of those records, and the caller must never delete it.
 */
export class TableRelease implements CopyProgress {
  readonly resumeAfter: Uint8Array;
  /** How many tables this run has begun to free. */
  freedTables = 0;
  readonly #database: string;
  readonly #reader: SalvageReader;
  #range: Range;

  private constructor(database: string, reader: SalvageReader, range: Range) {
    this.#database = database;
    this.#reader = reader;
    this.#range = range;
    this.resumeAfter = latin1(range[1]);
  }

  /**
   * Whether tables of this database may have been freed. Rejects if the disk cannot tell, since "no" permits a
   * deletion.
   */
  static hasBegun(database: string): Promise<boolean> {
    return exists(join(database, COPIED));
  }

  /**
   * If `COPIED` is lost, the salvage copies what is left from the beginning, which loses nothing. It also does so if
   * the seal is gone, because LevelDB may have written to the copied range since.
   */
  static async open(database: string, reader: SalvageReader): Promise<TableRelease> {
    const range = await orDamage(readFile(join(database, COPIED)).then(decodeRange));
    // An empty range.
    const start: Range = [RECORDS_AFTER, RECORDS_AFTER];
    const isValid = !(range instanceof DecodeError) && (await isSealed(database));
    return new TableRelease(database, reader, isValid ? range : start);
  }

  /** Call this before the new database is created, because the range says what that database contains. */
  static async reset(database: string): Promise<void> {
    await rm(join(database, COPIED), { force: true });
    await syncDirectory(database);
  }

  /**
   * Call this once the records up to `through` are fsynced to the new database. It frees the tables that it can.
   *
   * @param lastSkipped the last key whose record was not copied because it is corrupt, if any
   */
  async copied(through: Uint8Array, lastSkipped: Uint8Array | undefined): Promise<void> {
    // The range must begin above every key that may not have been copied intact (condition 2): one whose newest version
    // came from a damaged block, or whose record was skipped as corrupt.
    let [after] = this.#range;
    const unsafeKeys = [this.#reader.lastSuspectKey, lastSkipped ? latin1Text(lastSkipped) : ""];
    for (const key of unsafeKeys) if (key > after) after = key;
    this.#range = [after, latin1Text(through)];
    // The reader stops using the tables that lie entirely within the range, and returns their paths.
    const paths = await this.#reader.dropTablesWithin(...this.#range);
    const names = paths.map((path) => basename(path));
    if (names.length === 0) return;
    await this.#replace(COPIED, encodeRange(this.#range));
    await syncDirectory(this.#database);
    for (const name of names) {
      if ((await findTableDamage(this.#database, name)) !== undefined) continue;
      if (this.freedTables === 0) await seal(this.#database);
      this.freedTables += 1;
      // `HELD` has hard links to tables that await verification, and a link would keep the space in use.
      await rm(join(this.#database, HELD, name), { force: true });
      // Replace the table with an empty file. With a file missing, a resumed salvage would distrust the manifest and
      // read obsolete tables too. Truncating it in place would also destroy a backup that is made of hard links.
      await this.#replace(name, Buffer.of());
    }
  }

  async #replace(name: string, content: Buffer): Promise<void> {
    const temporary = join(this.#database, `${COPIED}.new`);
    await writeFile(temporary, content, { flush: content.length > 0 });
    await rename(temporary, join(this.#database, name));
  }
}

async function seal(database: string): Promise<void> {
  if (await isSealed(database)) return;
  await rm(join(database, LOCK), { force: true });
  await mkdir(join(database, LOCK));
  await syncDirectory(database);
}

async function isSealed(database: string): Promise<boolean> {
  const entries = await readdir(database, { withFileTypes: true });
  return entries.some((entry) => entry.name === LOCK && entry.isDirectory());
}

function encodeRange(range: Range): Buffer {
  const content = Buffer.concat([Buffer.alloc(CHECKSUM_BYTES), Buffer.from(JSON.stringify(range))]);
  content.writeUInt32BE(maskedCrc32c(content, CHECKSUM_BYTES, content.length));
  return content;
}

function decodeRange(content: Buffer): Range {
  const isIntact =
    content.length > CHECKSUM_BYTES &&
    content.readUInt32BE() === maskedCrc32c(content, CHECKSUM_BYTES, content.length);
  if (!isIntact) throw new DecodeError(`${COPIED} is damaged`);
  const json: unknown = JSON.parse(content.toString("utf8", CHECKSUM_BYTES));
  const [after, through]: readonly unknown[] = Array.isArray(json) ? json : [];
  if (typeof after === "string" && typeof through === "string") return [after, through];
  throw new DecodeError(`${COPIED} is damaged`);
}
