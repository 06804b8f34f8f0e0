import { isUtf8 } from "node:buffer";
import type { Iterator, IteratorOptions, Level } from "level";
import type { KeyPage, ScanBounds, ScanRange, StoragePage } from "../../../ports/storage.ts";
import { storageError } from "./level-errors.ts";
import { openIterators } from "./snapshot-gate.ts";

// Range scans for `LevelStorage`. LevelDB's iterators skip corrupt blocks, so a key that they lack may still exist.
// These functions report that as `damaged`, so that no caller takes a gap for absent keys.

const KEYS_AT_ONCE = 1_000;
/** More than the keys of any page, so that only the entry limit ends a read. */
const PAGE_KEYS_BYTES = 2 ** 30;
/** Keys come back as text, while the bounds of the range stay bytes, which the binding accepts in any format. */
const TEXT_KEYS = { name: "text-keys", format: "utf8", encode: same, decode: same } as const;

type Database = Level<Uint8Array, Uint8Array>;
type Entry = StoragePage["entries"][number];

interface Range {
  readonly gt: Uint8Array;
  readonly lt: Uint8Array;
  readonly reverse: boolean;
}

/**
 * Reads a page and detects corruption. LevelDB skips unreadable blocks, and reports that only when an iterator ends;
 * the entries of that last step are lost with the error.
 *
 * A page that reaches its entry limit ends its iterator. A page that reaches its byte limit does not, so its keys are
 * read again by an iterator that ends at the last key. A page that fails is read again one entry at a time, so that
 * the intact entries can be returned.
 */
export async function scanLevel(
  db: Database,
  { after, before, reverse = false }: ScanRange,
  bounds: ScanBounds,
): Promise<StoragePage> {
  const range = { gt: after, lt: before, reverse };
  try {
    const { hasIteratorEnded, ...page } = await readPage(db, range, bounds);
    const last = page.entries.at(-1)?.key;
    if (hasIteratorEnded || last === undefined) return page;
    const pageRange = reverse ? { gte: last, lt: before } : { gt: after, lte: last };
    return { ...page, damaged: !(await isIntact(db, pageRange)) };
  } catch (error) {
    if (!isCorruption(error)) throw error;
    return readPageOneByOne(db, range, bounds);
  }
}

/**
 * Reads keys only, without copying their values out of LevelDB's memory-mapped tables.
 *
 * An iterator reports a skipped block only when it ends, which includes reaching its limit. Hence the limit of
 * `keysMax + 2`. `nextv` reads the page and one more key, which shows whether more follow. The `next` after it reads
 * ahead into the limit, and so ends the iterator.
 */
export async function scanLevelKeys(
  db: Database,
  { after, before, reverse = false }: ScanRange,
  keysMax: number,
): Promise<KeyPage> {
  const iterator = iteratorOf(db, {
    gt: after,
    lt: before,
    reverse,
    values: false,
    limit: keysMax + 2,
    highWaterMarkBytes: PAGE_KEYS_BYTES,
  });
  try {
    const entries = await iterator.nextv(keysMax + 1);
    const ended = entries.length <= keysMax;
    if (!ended) await iterator.next();
    return { keys: entries.slice(0, keysMax).map(([key]) => key), ended, damaged: false };
  } catch (error) {
    if (!isCorruption(error)) throw error;
    return { keys: [], ended: false, damaged: true };
  } finally {
    await iterator.close();
  }
}

interface IteratorPage extends StoragePage {
  /** The iterator has ended, so it would have reported a skipped block. `ended` is about the range instead. */
  readonly hasIteratorEnded: boolean;
}

async function readPage(
  db: Database,
  { gt, lt, reverse }: Range,
  bounds: ScanBounds,
  // A scan that continues from a binary key will probably find more of them.
  triesTextKeys = bounds.hasAsciiValues === true && isUtf8(reverse ? lt : gt),
): Promise<IteratorPage> {
  const { entriesMax, bytesMax, hasAsciiValues } = bounds;
  const entries: Entry[] = [];
  // Two more than the page may have: see scanLevelKeys.
  const iterator = iteratorOf<Uint8Array | string, Uint8Array | string>(db, {
    gt,
    lt,
    reverse,
    keyEncoding: triesTextKeys ? TEXT_KEYS : undefined,
    valueEncoding: hasAsciiValues === true ? "utf8" : undefined,
    highWaterMarkBytes: bytesMax,
    limit: entriesMax + 2,
  });
  let bytes = 0;
  try {
    while (bytes <= bytesMax) {
      const taken = await iterator.nextv(entriesMax + 1 - entries.length);
      if (taken.length === 0)
        return { entries, ended: true, damaged: false, hasIteratorEnded: true };
      for (const [key, value] of taken) {
        // Bytes that are not UTF-8 have become replacement characters.
        if (typeof key === "string" && key.includes("\uFFFD"))
          return await readPage(db, { gt, lt, reverse }, bounds, false);
        const entry = { key: bytesOf(key), value: bytesOf(value) };
        entries.push(entry);
        bytes += entry.key.length + entry.value.length;
      }
      if (entries.length > entriesMax) {
        // One entry too many shows that more follow. It is dropped, after one more step has ended the iterator.
        await iterator.next();
        entries.pop();
        return { entries, ended: false, damaged: false, hasIteratorEnded: true };
      }
    }
    return { entries, ended: false, damaged: false, hasIteratorEnded: false };
  } finally {
    await iterator.close();
  }
}

function bytesOf(data: Uint8Array | string): Uint8Array {
  return typeof data === "string" ? Buffer.from(data) : data;
}

/** The types of `level` do not allow for an encoding that passes both text and bytes. */
function same(data: Uint8Array | string): string {
  return data as string;
}

/** Takes the entries one by one, so that an error at the end loses none of them. */
async function readPageOneByOne(
  db: Database,
  range: Range,
  { entriesMax, bytesMax }: ScanBounds,
): Promise<StoragePage> {
  const entries: Entry[] = [];
  const iterator = iteratorOf(db, { ...range, highWaterMarkBytes: bytesMax });
  let bytes = 0;
  try {
    while (entries.length < entriesMax && bytes <= bytesMax) {
      const [taken] = await iterator.nextv(1);
      if (taken === undefined) return { entries, ended: true, damaged: false };
      const [key, value] = taken;
      entries.push({ key, value });
      bytes += key.length + value.length;
    }
    // The first read met corruption, and this iterator has not ended, so it may have skipped a block unreported.
    return { entries, ended: false, damaged: true };
  } catch (error) {
    if (!isCorruption(error)) throw error;
    return { entries, ended: true, damaged: true };
  } finally {
    await iterator.close();
  }
}

/** Whether LevelDB skips no block in the range. It runs an iterator to its end only to get that report. */
async function isIntact(
  db: Database,
  range: Partial<Record<"gt" | "gte" | "lt" | "lte", Uint8Array>>,
): Promise<boolean> {
  const iterator = iteratorOf(db, { ...range, keys: false, values: false });
  try {
    while ((await iterator.nextv(KEYS_AT_ONCE)).length > 0);
    return true;
  } catch (error) {
    if (isCorruption(error)) return false;
    throw error;
  } finally {
    await iterator.close();
  }
}

/** `openIterators` releases the snapshot at once, so that a long scan does not hold one. The view stays fixed. */
function iteratorOf<Key = Uint8Array, Value = Uint8Array>(
  db: Database,
  options: IteratorOptions<Key, Value>,
): Iterator<Database, Key, Value> {
  return openIterators(db, (snapshot) => db.iterator({ ...options, snapshot }));
}

function isCorruption(error: unknown): boolean {
  return storageError(error).kind === "corruption";
}
