import { join } from "node:path";
import { latin1, latin1Text } from "../../../../core/encoding/bytes.ts";
import { DecodeError } from "../../../../core/encoding/codec.ts";
import type {
  ScanBounds,
  ScanRange,
  StoragePage,
  StorageReader,
} from "../../../../ports/storage.ts";
import { countLeading } from "../../../../core/binary-search.ts";
import { compareKeys, filesIn, orDamage, type Entry } from "../format/files.ts";
import { batchEntries, readLog } from "../format/log-file.ts";
import { readManifest } from "../format/manifest.ts";
import { TableFile, type BlockEntries } from "../format/table-file.ts";

/**
 * Far more than the tables that can overlap at one key: one of each level, except for level 0, where LevelDB stops
 * writes at 12.
 */
const OPEN_TABLES_MAX = 64;

/** A table, and the range of its keys. Keys are Latin-1 strings here, which compare as their bytes do. */
interface Table {
  readonly path: string;
  readonly first: string;
  readonly last: string;
}

/** An entry of a damaged block is suspect: its key, its sequence number or its type may be wrong. */
type SalvagedEntry = Entry & { readonly isSuspect?: true };

/** A position in a sorted run of entries. */
interface Cursor {
  entries: readonly SalvagedEntry[];
  at: number;
  /** The entries that follow; undefined at the end. */
  readonly nextBlock: () => Promise<readonly Entry[] | undefined>;
}

/**
 * Reads a damaged database without LevelDB, which can abort the process on one, and without changing it. It merges the
 * tables and logs by sequence number, so it needs no manifest. Calls must not overlap. There is no reverse scan.
 *
 * What it returns may be outdated, because a newer version may be lost. It may also be corrupt, because a damaged block
 * yields whatever can be decoded: callers must verify each value's own checksum.
 */
export class SalvageReader implements StorageReader {
  /** Writes may be lost: a file is missing or unreadable, or damaged records of a log were skipped. */
  readonly isIncomplete: boolean;
  /**
   * One cause of `isIncomplete`: some table or log could not be opened or read to its end. A log with a torn tail does
   * not count. It is reported separately because a later check may find the file readable, and so miss the loss.
   */
  readonly hasUnreadableFile: boolean;
  /**
   * The greatest key read so far whose newest version is suspect, and so may hide an intact one. To keep the table with
   * the intact one, pass {@link dropTablesWithin} an `after` of at least this key.
   */
  lastSuspectKey = "";
  #tables: readonly Table[];
  /** The newest entry of each key in the write-ahead logs, in key order. */
  readonly #logEntries: readonly Entry[];
  /** The least recently used comes first. */
  readonly #openFiles = new Map<string, TableFile>();
  #damagedBlocks = 0;

  private constructor(
    tables: readonly Table[],
    logged: readonly Entry[],
    found: Pick<SalvageReader, "hasUnreadableFile" | "isIncomplete">,
  ) {
    this.#tables = tables;
    this.#logEntries = logged;
    this.isIncomplete = found.isIncomplete || found.hasUnreadableFile;
    this.hasUnreadableFile = found.hasUnreadableFile;
  }

  static async open(database: string): Promise<SalvageReader> {
    const files = await filesToRead(database);
    const found = { isIncomplete: files.isIncomplete, hasUnreadableFile: false };
    const tables: Table[] = [];
    for (const name of files.tables) {
      const table = await orDamage(describeTable(join(database, name)));
      if (table instanceof DecodeError) found.hasUnreadableFile = true;
      else tables.push(table);
    }
    const logged = new Map<string, Entry>();
    for (const name of files.logs) {
      const isComplete = await orDamage(replay(join(database, name), logged));
      if (isComplete instanceof DecodeError) found.hasUnreadableFile = true;
      else if (!isComplete) found.isIncomplete = true;
    }
    tables.sort((a, b) => compareKeys(a.first, b.first));
    return new SalvageReader(tables, [...logged.values()].toSorted(byKey), found);
  }

  async getMany(keys: readonly Uint8Array[]): Promise<readonly (Uint8Array | undefined)[]> {
    const values: (Uint8Array | undefined)[] = [];
    for (const key of keys.map((bytes) => latin1Text(bytes))) {
      let value: Uint8Array | undefined;
      // A key followed by a zero byte is the next possible key.
      for await (const entry of this.#newestVersions(key, `${key}\0`)) value = entry.value;
      values.push(value);
    }
    return values;
  }

  async scan(range: ScanRange, { entriesMax, bytesMax }: ScanBounds): Promise<StoragePage> {
    const damagedBefore = this.#damagedBlocks;
    const entries: StoragePage["entries"][number][] = [];
    let bytes = 0;
    let ended = true;
    const start = `${latin1Text(range.after)}\0`;
    for await (const { key, value } of this.#newestVersions(start, latin1Text(range.before))) {
      // The newest version is a deletion.
      if (value === undefined) continue;
      entries.push({ key: latin1(key), value });
      bytes += key.length + value.length;
      ended = entries.length < entriesMax && bytes <= bytesMax;
      if (!ended) break;
    }
    return { entries, ended, damaged: this.#damagedBlocks > damagedBefore };
  }

  /**
   * Stops reading the tables whose keys are all above `after`, and at most `through`. The caller has copied that range,
   * and can then delete them to free disk space.
   * @returns their paths
   */
  async dropTablesWithin(after: string, through: string): Promise<readonly string[]> {
    const isWithin = ({ first, last }: Table): boolean => first > after && last <= through;
    const paths = this.#tables.filter(isWithin).map(({ path }) => path);
    this.#tables = this.#tables.filter((table) => !isWithin(table));
    for (const path of paths) {
      await this.#openFiles.get(path)?.close();
      this.#openFiles.delete(path);
    }
    return paths;
  }

  async close(): Promise<void> {
    for (const file of this.#openFiles.values()) await file.close();
    this.#openFiles.clear();
  }

  /** The newest version of each key from `start`, inclusive, to `end`, exclusive. */
  async *#newestVersions(start: string, end: string): AsyncGenerator<Entry> {
    const at = countLeading(this.#logEntries, ({ key }) => key < start);
    let cursors: Cursor[] = [
      { entries: this.#logEntries, at, nextBlock: () => Promise.resolve(undefined) },
    ];
    const unopened = this.#tables.filter(({ first, last }) => last >= start && first < end);
    for (;;) {
      const key = lowestKeyOf(cursors, end);
      // The tables are sorted by first key. Each joins the merge only when that is reached, so few are open at once.
      const table = unopened[0];
      if (table !== undefined && table.first <= key) {
        unopened.shift();
        cursors = cursors.filter((cursor) => cursor.at < cursor.entries.length);
        cursors.push(await this.#cursorAt(table, start));
        continue;
      }
      if (key === end) return;
      let newest: SalvagedEntry | undefined;
      for (const cursor of cursors) {
        let entry = currentOf(cursor);
        while (entry?.key === key) {
          if (newest === undefined || entry.sequence > newest.sequence) newest = entry;
          cursor.at += 1;
          if (cursor.at === cursor.entries.length) await refill(cursor);
          entry = currentOf(cursor);
        }
      }
      if (newest?.isSuspect && key > this.lastSuspectKey) this.lastSuspectKey = key;
      if (newest !== undefined) yield newest;
    }
  }

  async #cursorAt(table: Table, start: string): Promise<Cursor> {
    // A block has no key above its `limit`, so the blocks before this one end before `start`.
    let blockIndex = countLeading((await this.#fileOf(table)).blocks, ({ limit }) => limit < start);
    const nextBlock = async (): Promise<readonly Entry[] | undefined> => {
      const read = await readSorted(await this.#fileOf(table), blockIndex++);
      if (read === undefined) return undefined;
      const entries = read.entries.filter(({ key }) => key >= start);
      if (read.isIntact) return entries;
      this.#damagedBlocks += 1;
      return entries.map((entry): SalvagedEntry => ({ ...entry, isSuspect: true }));
    };
    const cursor = { entries: [], at: 0, nextBlock };
    await refill(cursor);
    return cursor;
  }

  async #fileOf({ path }: Table): Promise<TableFile> {
    const file = this.#openFiles.get(path) ?? (await TableFile.open(path));
    this.#openFiles.delete(path);
    this.#openFiles.set(path, file);
    for (const [oldest, unused] of this.#openFiles) {
      if (this.#openFiles.size <= OPEN_TABLES_MAX) break;
      this.#openFiles.delete(oldest);
      await unused.close();
    }
    return file;
  }
}

interface Files {
  readonly tables: readonly string[];
  readonly logs: readonly string[];
  readonly isIncomplete: boolean;
}

/** The live files if the manifest matches the directory, and otherwise all. */
async function filesToRead(database: string): Promise<Files> {
  const [tables, logs] = [await filesIn(database, "table"), await filesIn(database, "log")];
  const manifest = await orDamage(readManifest(database));
  if (
    manifest instanceof DecodeError ||
    !logs.has(manifest.logNumber) ||
    [...manifest.tables.keys()].some((number) => !tables.has(number))
  ) {
    return { tables: [...tables.values()], logs: [...logs.values()], isIncomplete: true };
  }
  return {
    tables: [...tables].filter(([number]) => manifest.tables.has(number)).map(([, name]) => name),
    logs: [...logs].filter(([number]) => number >= manifest.logNumber).map(([, name]) => name),
    isIncomplete: false,
  };
}

async function describeTable(path: string): Promise<Table> {
  const file = await TableFile.open(path);
  try {
    const read = await readSorted(file, 0);
    const first = read?.isIntact === true ? read.entries[0]?.key : undefined;
    // Prefer the real last key: LevelDB shortens the last block's limit to a successor far above it (`b` for `abc`).
    const end = await readSorted(file, file.blocks.length - 1);
    const last = end?.isIntact === true ? end.entries.at(-1)?.key : file.blocks.at(-1)?.limit;
    // If the first block is damaged, "" is a safe lower limit.
    return { path, first: first ?? "", last: last ?? "" };
  } finally {
    await file.close();
  }
}

/**
 * Adds the entries of a log to `newest`, replacing earlier ones of the same key.
 * @returns whether no record was skipped
 */
async function replay(path: string, newest: Map<string, Entry>): Promise<boolean> {
  let isComplete = true;
  await readLog(path, ({ payload, isAfterGap }) => {
    // Once `isAfterGap` is true, it is true for all later records.
    isComplete = !isAfterGap;
    for (const entry of batchEntries(payload)) newest.set(entry.key, entry);
  });
  return isComplete;
}

/** The merge needs ascending keys, so those of a damaged block are sorted and confined to the block's range. */
async function readSorted(file: TableFile, index: number): Promise<BlockEntries | undefined> {
  const block = file.blocks[index];
  if (block === undefined) return undefined;
  const read = await file.read(block);
  if (read.isIntact) return read;
  const lowest = file.blocks[index - 1]?.limit ?? "";
  const entries = read.entries.filter(({ key }) => key >= lowest && key <= block.limit);
  return { entries: entries.toSorted(byKey), isIntact: false };
}

/** @returns `end` if no cursor is at a lower key */
function lowestKeyOf(cursors: readonly Cursor[], end: string): string {
  let lowest = end;
  for (const cursor of cursors) {
    const key = currentOf(cursor)?.key;
    if (key !== undefined && key < lowest) lowest = key;
  }
  return lowest;
}

function currentOf({ entries, at }: Cursor): SalvagedEntry | undefined {
  return entries[at];
}

async function refill(cursor: Cursor): Promise<void> {
  let entries = await cursor.nextBlock();
  while (entries?.length === 0) entries = await cursor.nextBlock();
  cursor.entries = entries ?? [];
  cursor.at = 0;
}

function byKey(a: Entry, b: Entry): number {
  return compareKeys(a.key, b.key);
}
