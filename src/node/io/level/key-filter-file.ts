// Keeps the key filter across restarts, because rebuilding it reads the whole database. The filter is a Bloom filter of
// the stored keys, which saves the lookup of an absent one. Its bytes begin with a flag per partition, which is 1 if
// the filter is complete for that partition: it has all of its keys.
//
//     KEYS:  the filter │ a header, as JSON │ the CRC-32 of both
//
// Invariant: a loaded filter has every stored key of the partitions that it calls complete. A missing key would be read
// as absent, and then be overwritten without a merge.
//
// A save first notes the end of the newest write-ahead log, and then copies the filter. A key enters the filter before
// it is written, and bits are never cleared. So the copy lacks only keys that come after the noted position. The flags
// are copied first, so a partition that becomes complete during the copy is saved as incomplete. A rebuild must not
// replace the filter while the position is noted, because the old one would lack the keys written in between.
//
// A scan leaves out a deleted key, but a power cut can undo a deletion that was not fsynced. So the save fsyncs the logs
// after the copy, before it writes the header that makes the file valid.
//
// A load adds those keys from the logs. That works only until LevelDB flushes the noted log into a table, so the file
// is void once the manifest no longer needs that log. Every open of LevelDB retires all logs, so this rule also voids
// the file if another run has written to the database, as after a downgrade. The header also has checksums of the ends
// of that log and of the manifest, which reject a file that was restored into another state of the database.
//
// The file is not fsynced. A torn one fails its checksum, and an old one fails the rule above.
import { open, readFile, stat, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { latin1 } from "../../../core/encoding/bytes.ts";
import { crc32 } from "../../../core/encoding/hash.ts";
import type { JobModules } from "../../background/job-record.ts";
import { Worker } from "../../background/worker.ts";
import { exists } from "../files/exists.ts";
import { filesIn, readAt } from "./format/files.ts";
import { batchEntries, readLog } from "./format/log-file.ts";
import { readManifest } from "./format/manifest.ts";
import { KeyBits, type KeyFilter } from "./key-filter.ts";

/** LevelDB ignores files with names that it does not know, and so do earlier releases. */
const NAME = "KEYS";
const FORMAT = 1;
const CHECKSUM_BYTES = 4;
/** How much of a file's end identifies it. */
const FILE_END_BYTES = 4_096;
/** Far more than the JSON header and the checksum take. */
const TRAILER_BYTES_MAX = 4_096;
/** Copying and checksumming a chunk blocks the event loop for less than a millisecond. */
const CHUNK_BYTES = 1024 * 1024;
/** How soon after a write the saver looks for a new log. */
const CHECK_AFTER_MS = 500;
/** A database below this multiple of the filter's size is scanned quickly enough, and may have no room for the file. */
const DATABASE_FACTOR_MIN = 16;

/** The end of an append-only file at some time. */
interface FileEnd {
  readonly name: string;
  readonly bytes: number;
  readonly checksum: number;
}

interface Header {
  readonly format: number;
  readonly log: FileEnd;
  readonly manifest: FileEnd;
}

/**
 * Call this before LevelDB opens the database.
 * @returns the saved filter if it is valid, and otherwise an empty one, which is complete only for a new database
 */
export async function loadKeyFilter(database: string, bytes: number): Promise<KeyBits> {
  const bits = new KeyBits(bytes);
  const isNewDatabase = !(await exists(join(database, "CURRENT")));
  if (isNewDatabase) {
    bits.isComplete.fill(1);
    return bits;
  }
  const isLoaded = await readInto(bits, database).catch(() => false);
  return isLoaded ? bits : new KeyBits(bytes);
}

/** Fills `bits` from the file and the logs. @returns false if the file is unusable; `bits` must then be discarded */
async function readInto(bits: KeyBits, database: string): Promise<boolean> {
  const header = await readFilter(bits, database);
  // Deleted keys stay in the filter, so only a rebuild makes an overfull one useful again.
  if (header?.format !== FORMAT || bits.isOverfull) return false;
  const manifest = await readManifest(database);
  const notedLog = Number.parseInt(header.log.name, 10);
  if (basename(manifest.path) !== header.manifest.name) return false;
  if (manifest.tornAt !== undefined) return false;
  // LevelDB has flushed the noted log, so keys that the filter lacks may now be only in a table.
  if (manifest.logNumber > notedLog) return false;
  for (const { name, bytes, checksum } of [header.log, header.manifest])
    if ((await fileEndOf(database, name, bytes)).checksum !== checksum) return false;
  for (const [number, name] of await filesIn(database, "log")) {
    if (number < notedLog) continue;
    const path = join(database, name);
    // The saved filter has the keys of this much of the log.
    const coveredBytes = number === notedLog ? header.log.bytes : 0;
    if ((await stat(path)).size === coveredBytes) continue;
    // `readLog` skips no record that LevelDB's recovery would replay, so no recovered key is missed.
    await readLog(path, ({ payload, end }) => {
      if (end <= coveredBytes) return;
      for (const { key } of batchEntries(payload)) bits.add(latin1(key));
    });
  }
  return true;
}

/**
 * Reads the filter into the given one's `bytes`.
 * @returns undefined if the file is damaged. A filter of another size has no valid header at this offset.
 */
async function readFilter({ bytes }: KeyBits, database: string): Promise<Header | undefined> {
  const file = await open(join(database, NAME), "r");
  try {
    const restBytes = (await file.stat()).size - bytes.length;
    if (restBytes <= CHECKSUM_BYTES || restBytes > TRAILER_BYTES_MAX) return undefined;
    await readAt(file, 0, bytes.length, Buffer.from(bytes.buffer));
    const rest = await readAt(file, bytes.length, restBytes);
    const json = rest.subarray(0, -CHECKSUM_BYTES);
    if (crc32(json, crc32(bytes)) !== rest.readUInt32BE(json.length)) return undefined;
    return JSON.parse(json.toString()) as Header;
  } finally {
    await file.close();
  }
}

/** @param end defaults to the file's size */
async function fileEndOf(database: string, name: string, end?: number): Promise<FileEnd> {
  const file = await open(join(database, name), "r");
  try {
    const bytes = end ?? (await file.stat()).size;
    const length = Math.min(bytes, FILE_END_BYTES);
    return { name, bytes, checksum: crc32(await readAt(file, bytes - length, length)) };
  } finally {
    await file.close();
  }
}

interface KeyFilterSaverOptions {
  readonly database: string;
  readonly filter: Pick<KeyFilter, "bits">;
  readonly writeBufferBytes: number;
}

interface KeyFilterSaverModules extends JobModules {
  readonly tableBytes: () => number;
  readonly hasSpace: () => boolean;
  readonly onError: (error: unknown) => void;
}

/** Saves the filter whenever LevelDB has begun a new log, so that it survives a crash, and when the database closes. */
export class KeyFilterSaver extends Worker {
  readonly #options: KeyFilterSaverOptions;
  readonly #modules: KeyFilterSaverModules;
  /** The newest log at the last attempt to save. */
  #attemptedLog: string | undefined;

  constructor(options: KeyFilterSaverOptions, modules: KeyFilterSaverModules) {
    super(modules, {
      name: "key-filter-save",
      run: () => this.#save({ unlessNewestLogIs: this.#attemptedLog }),
      onError: modules.onError,
      // A log is about one write buffer. A filter above half of that costs too much per log, so only `close` saves it.
      isDisabled: options.filter.bits.bytes.length > options.writeBufferBytes / 2,
    });
    this.#options = options;
    this.#modules = modules;
  }

  /** Call this after anything that may have begun a new log. */
  checkForNewLogSoon(): void {
    this.wake(CHECK_AFTER_MS);
  }

  /** Call this after the last write, while LevelDB still has the directory locked. */
  override async close(): Promise<void> {
    await super.close();
    await this.#save({ unlessNewestLogIs: undefined }).catch(this.#modules.onError);
  }

  /** @param unlessNewestLogIs skips the save if this is still the newest log */
  async #save({
    unlessNewestLogIs,
  }: {
    readonly unlessNewestLogIs: string | undefined;
  }): Promise<void> {
    const { database, filter } = this.#options;
    const { bits } = filter;
    const { hasSpace, tableBytes } = this.#modules;
    // A filter without a complete partition saves no lookup, and so is not worth keeping.
    if (!hasSpace() || !bits.isComplete.includes(1)) return;
    if (tableBytes() < DATABASE_FACTOR_MIN * bits.bytes.length) return;
    const logName = [...(await filesIn(database, "log")).values()].at(-1);
    if (logName === undefined || logName === unlessNewestLogIs) return;
    // After a failure, the next attempt waits for the next log too.
    this.#attemptedLog = logName;
    const current = await readFile(join(database, "CURRENT"), "latin1");
    const header: Header = {
      format: FORMAT,
      log: await fileEndOf(database, logName),
      manifest: await fileEndOf(database, current.trimEnd()),
    };
    if (filter.bits !== bits) return this.#save({ unlessNewestLogIs: undefined });
    await writeFile(join(database, NAME), chunksOf(bits, header, database));
  }
}

/** The filter gains keys between the chunks, so each chunk is copied before its checksum is taken. */
async function* chunksOf(
  { bytes }: KeyBits,
  header: Header,
  database: string,
): AsyncGenerator<Uint8Array> {
  let checksum = 0;
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) {
    const chunk = bytes.slice(at, at + CHUNK_BYTES);
    checksum = crc32(chunk, checksum);
    yield chunk;
  }
  await syncLogs(database);
  const json = Buffer.from(JSON.stringify(header));
  const rest = Buffer.concat([json, Buffer.alloc(CHECKSUM_BYTES)]);
  rest.writeUInt32BE(crc32(json, checksum), json.length);
  yield rest;
}

async function syncLogs(database: string): Promise<void> {
  for (const name of (await filesIn(database, "log")).values()) {
    const path = join(database, name);
    const file = await open(path, "r").catch(async (error: unknown) => {
      // LevelDB deletes a log only after its contents are in an fsynced table.
      if (await exists(path)) throw error;
    });
    try {
      await file?.datasync();
    } finally {
      await file?.close();
    }
  }
}
