// Finds and repairs misordered keys when a database is opened. LevelDB's lookup tries level 0 first and then each
// deeper level, and returns the first version that it finds. A fault in LevelDB 1.20 can move a key's newer version
// below an older one, so that a lookup returns an overwritten or deleted value. The fault needs a snapshot that is
// older than a table's entries. `SnapshotGate` prevents that, but releases up to 0.7.0 had no gate. See
// docs/design/016-leveldb.md.
import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Level } from "level";
import { latin1 } from "../../../core/encoding/bytes.ts";
import { DecodeError } from "../../../core/encoding/codec.ts";
import type { StorageWrite } from "../../../ports/storage.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import { hasErrno } from "../files/has-errno.ts";
import { compareKeys, filesIn, orDamage, type Entry } from "./format/files.ts";
import { readManifest, type TablePlace } from "./format/manifest.ts";
import { TableFile } from "./format/table-file.ts";
import { openIterators } from "./snapshot-gate.ts";

/**
 * A copy of `CURRENT`, made when the database had no misordered key. LevelDB names a new manifest in `CURRENT` at every
 * open, so the copy is outdated as soon as an earlier release has opened the database, as in a rollback.
 */
const ORDERED = "ORDERED";
/** Exists during a search, with its {@link Checkpoint}, so that a start that is stopped does not begin again. */
export const ORDERING = "ORDERING";
/** The search logs its progress each time it has read this much. */
const PROGRESS_BYTES = 1024 ** 3;

interface Checkpoint {
  /** The content of `CURRENT`. The tables stay the same until LevelDB opens, which changes it. */
  readonly current: string;
  /** All lower keys have been checked. */
  readonly from: string;
  readonly found: readonly string[];
}

/** Call this after each open of a database that has no misordered key. A failure only repeats the search. */
export async function markOrdered(database: string): Promise<void> {
  await readFile(join(database, "CURRENT"))
    .then((current) => writeFile(join(database, ORDERED), current, { flush: true }))
    .catch(() => {});
}

/**
 * The keys whose lookup returns an old version, or will after some compaction: those whose newest version is not the
 * first in lookup order, and those that span two tables of the first level that has them. It reads all tables, unless
 * the database is marked. Call it before LevelDB opens the database, because a compaction can drop the deletion marker
 * that is the only evidence against a revived value.
 *
 * @returns undefined if a file is damaged. That leads to a salvage, which takes the newest version of each key anyway.
 */
export async function findMisorderedKeys(
  database: string,
  telemetry: Telemetry | undefined,
): Promise<readonly Uint8Array[] | undefined> {
  const isMarked = (await textOf(database, ORDERED)) === (await textOf(database, "CURRENT"));
  const keys = isMarked ? [] : await orDamage(search(database, telemetry));
  await rm(join(database, ORDERING), { force: true });
  // The search handles keys as Latin-1 text, so that `<` and `Set` work on them. `latin1` turns them back into bytes.
  return keys instanceof DecodeError ? undefined : keys.map(latin1);
}

/**
 * The writes that repair misordered keys. They must be applied before anything else writes to the database.
 *
 * They lose nothing: an iterator merges all levels by sequence number, so unlike a lookup it finds the newest version,
 * and each write stores that version again. They suffice: the new version is first in lookup order, and a compaction
 * that moves it down takes in every table of the next level that has its key, and drops the older versions there.
 */
export async function repairWritesFor(
  db: Level<Uint8Array, Uint8Array>,
  keys: readonly Uint8Array[],
): Promise<readonly StorageWrite[]> {
  // All are opened at once, so that they pin the tables before the first compaction can drop a deletion marker.
  const iterators = openIterators(db, (snapshot) =>
    keys.map((key) => ({ key, values: db.values({ gte: key, lte: key, snapshot }) })),
  );
  // A deleted key yields no value, which makes its write a delete.
  return Promise.all(
    iterators.map(async ({ key, values }) => ({ key, value: (await values.all())[0] })),
  );
}

/** @returns an empty string for a missing file, so a database that does not exist yet counts as marked */
function textOf(database: string, name: string): Promise<string> {
  return readFile(join(database, name), "latin1").catch((error: unknown) => {
    // An unreadable marker counts as missing, which only repeats the search.
    if (name === ORDERED || hasErrno(error, "ENOENT")) return "";
    throw error;
  });
}

async function readCheckpoint(database: string): Promise<Checkpoint> {
  const current = await textOf(database, "CURRENT");
  const saved = await readFile(join(database, ORDERING), "utf8")
    .then<Checkpoint>(JSON.parse)
    .catch(() => undefined);
  return saved?.current === current ? saved : { current, from: "", found: [] };
}

async function search(database: string, telemetry: Telemetry | undefined): Promise<string[]> {
  const { places: all, tables: sizes } = await readManifest(database);
  const start = await readCheckpoint(database);
  const places = new Map([...all].filter(([, { last }]) => last >= start.from));
  const names = await filesIn(database, "table");
  const bytes = [...places.keys()].reduce((sum, table) => sum + (sizes.get(table) ?? 0), 0);
  const report = (readBytes: number): void =>
    telemetry?.log.info({ readBytes, bytes }, "checking the tables of an earlier release, once");
  report(0);
  let readBytes = 0;
  async function* read(numbers: readonly number[]): AsyncGenerator<Chunk> {
    for (const table of numbers) {
      const name = names.get(table);
      if (name === undefined) throw new DecodeError(`table ${table} is missing`);
      const file = await TableFile.open(join(database, name));
      try {
        for await (const entries of file.entries()) yield { table, entries };
      } finally {
        await file.close();
      }
      const before = Math.floor(readBytes / PROGRESS_BYTES);
      readBytes += sizes.get(table) ?? 0;
      if (Math.floor(readBytes / PROGRESS_BYTES) > before) report(readBytes);
    }
  }
  const runs = inLookupOrder(places).map(read);
  try {
    return await misorderedIn(runs, start, (checkpoint) =>
      writeFile(join(database, ORDERING), JSON.stringify(checkpoint)).catch(() => {}),
    );
  } finally {
    await Promise.all(runs.map((run) => run.return(undefined)));
  }
}

/** The sorted runs that a lookup tries in turn: each table of level 0, newest first, and then each level. */
function inLookupOrder(places: ReadonlyMap<number, TablePlace>): number[][] {
  const tables = [...places].map(([number, place]) => ({ number, ...place }));
  // Tables are numbered in order of creation, so the highest number is the newest.
  const level0 = tables.filter(({ level }) => level === 0).sort((a, b) => b.number - a.number);
  // A deeper level's tables are read in key order. `last` orders two tables that begin with the same key.
  const deeper = tables
    .filter(({ level }) => level !== 0)
    .sort(
      (a, b) => a.level - b.level || compareKeys(a.first, b.first) || compareKeys(a.last, b.last),
    );
  const runs = [
    ...level0.map((table) => [table]),
    ...Map.groupBy(deeper, ({ level }) => level).values(),
  ];
  return runs.map((run) => run.map(({ number }) => number));
}

interface Chunk {
  readonly table: number;
  readonly entries: readonly Entry[];
}

interface Cursor {
  readonly run: AsyncIterator<Chunk>;
  chunk: Chunk;
  at: number;
}

/** Merges the runs by key. Of the entries of one key, the one that a lookup finds comes first. */
async function misorderedIn(
  runs: readonly AsyncIterator<Chunk>[],
  start: Checkpoint,
  save: (checkpoint: Checkpoint) => Promise<void>,
): Promise<string[]> {
  const cursors: Cursor[] = runs.map((run) => ({ run, chunk: { table: 0, entries: [] }, at: 0 }));
  for (const cursor of cursors) await refill(cursor);
  const keys = new Set(start.found);
  // The version of the current key that a lookup returns.
  let found: { entry: Entry; cursor: Cursor; table: number } | undefined;
  for (;;) {
    const cursor = lowestOf(cursors);
    const entry = cursor?.chunk.entries[cursor.at];
    if (cursor === undefined || entry === undefined) return [...keys];
    const { table, entries } = cursor.chunk;
    if (entry.key !== found?.entry.key) found = { entry, cursor, table };
    // One level has versions of the key in two tables, and a compaction may move only the newer one down.
    const isSplit = cursor === found.cursor && table !== found.table;
    const isHiddenByOlder = entry.sequence > found.entry.sequence;
    const isUnchecked = entry.key >= start.from;
    if (isUnchecked && (isSplit || isHiddenByOlder)) keys.add(entry.key);
    cursor.at += 1;
    if (cursor.at < entries.length) continue;
    await refill(cursor);
    if (isUnchecked && cursor.chunk.table !== table)
      await save({ ...start, from: entry.key, found: [...keys] });
  }
}

/** The cursor at the lowest key; undefined if all have ended. On a tie the earlier run wins, as it does in a lookup. */
function lowestOf(cursors: readonly Cursor[]): Cursor | undefined {
  let lowest: Cursor | undefined;
  let lowestKey: string | undefined;
  for (const cursor of cursors) {
    const key = cursor.chunk.entries[cursor.at]?.key;
    if (key === undefined) continue;
    if (lowestKey === undefined || key < lowestKey) {
      lowest = cursor;
      lowestKey = key;
    }
  }
  return lowest;
}

async function refill(cursor: Cursor): Promise<void> {
  const next = await cursor.run.next();
  if (next.done === true) return;
  cursor.chunk = next.value;
  cursor.at = 0;
}
