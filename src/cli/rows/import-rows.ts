import { latin1Text } from "../../core/encoding/bytes.ts";
import { exitCodeOf, exitCodeOfAll } from "../exit-code.ts";
import { Outage } from "./outage.ts";
import type { RowBuckets } from "./row-buckets.ts";
import type { Entry } from "./reading/entry.ts";
import { parseRow } from "./row.ts";
import type { BucketRow, RowResult } from "./row-writer.ts";

export interface ImportOptions<E extends Entry = Entry> {
  readonly buckets: RowBuckets;
  readonly concurrency: number;
  readonly signal: AbortSignal;
  readonly onRefused: (entry: E, error: unknown) => Promise<void>;
  /** Called after each row, whatever its outcome. */
  readonly onDone: (entry: E) => void;
}

/** The outcome counts of an import. */
export class ImportTally {
  imported = 0;
  /** Rows that had already expired and were not written. */
  expired = 0;
  /** Imported, but not at the first attempt. */
  retried = 0;
  refused = 0;
  /** Rows in flight at the signal. Their outcome is unknown: they may be stored, now or later. */
  inDoubt = 0;
  /** Exit codes of the refusals. */
  readonly exitCodes = new Set<number>();
  /** Why rows were left untried: the signal's reason, or that they would have failed, or could not be read. */
  stopped: unknown;
}

export function exitCodeAfter({ stopped, exitCodes }: ImportTally): number {
  return stopped === undefined ? exitCodeOfAll(exitCodes) : exitCodeOf(stopped);
}

/**
 * Writes each row; never rejects for one. Rows of one key are written in the order of the
 * file, so the last one wins, as in a sequential import.
 */
export async function importRows<E extends Entry>(
  entries: AsyncIterator<E>,
  writer: { write(row: BucketRow): Promise<RowResult> },
  options: ImportOptions<E>,
): Promise<ImportTally> {
  const tally = new ImportTally();
  const outage = new Outage(options);
  const { signal, concurrency } = options;
  const lastOfKey = new Map<string, Promise<unknown>>();
  const writeRow = async (entry: E): Promise<void> => {
    try {
      const row = parseRow(entry.fields());
      const { key } = row;
      const bucket = options.buckets.of(row.bucket);
      const { retried, expired } = await serialised(lastOfKey, `${bucket}/${latin1Text(key)}`, () =>
        writer.write({ ...row, bucket }),
      );
      outage.done();
      if (expired) tally.expired += 1;
      else tally.imported += 1;
      if (retried) tally.retried += 1;
    } catch (error) {
      if (signal.aborted) {
        tally.stopped = signal.reason;
        tally.inDoubt += 1;
        return;
      }
      if (outage.failed(error)) tally.stopped = error;
      tally.refused += 1;
      tally.exitCodes.add(exitCodeOf(error));
      await options.onRefused(entry, error);
    }
    options.onDone(entry);
  };
  const worker = async (): Promise<void> => {
    while (tally.stopped === undefined) {
      const next = await nextOf(entries, tally);
      // Another worker may have stopped the import meanwhile.
      if (next === undefined || tally.stopped !== undefined) break;
      await writeRow(next);
    }
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
  if (signal.aborted) tally.stopped = signal.reason;
  return tally;
}

/** Does not reject when the file cannot be read any further: what was written until then is still reported. */
async function nextOf<E>(entries: AsyncIterator<E>, tally: ImportTally): Promise<E | undefined> {
  try {
    const next = await entries.next();
    return next.done === true ? undefined : next.value;
  } catch (error) {
    tally.stopped = error;
    return undefined;
  }
}

/** Runs the write after any earlier write of the same key has finished. */
async function serialised<T>(
  lastOfKey: Map<string, Promise<unknown>>,
  id: string,
  write: () => Promise<T>,
): Promise<T> {
  const before = lastOfKey.get(id);
  const own = before === undefined ? write() : before.then(write, write);
  lastOfKey.set(id, own);
  try {
    return await own;
  } finally {
    if (lastOfKey.get(id) === own) lastOfKey.delete(id);
  }
}
