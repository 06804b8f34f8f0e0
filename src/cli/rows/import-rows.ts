import { CongestionWindow } from "../../client/endpoints/congestion-window.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import { exitCodeOf, exitCodeOfAll } from "../exit-code.ts";
import { Outage } from "./outage.ts";
import type { Entry } from "./reading/entry.ts";
import type { BucketRow, RowResult } from "./row-writer.ts";
import type { Concurrency } from "./concurrency.ts";

/** Limit on the value bytes in flight. A single row may exceed it. */
export const WINDOW_BYTES_MAX = 32 * 1024 * 1024;

export interface ImportOptions<E extends Entry = Entry, R extends BucketRow = BucketRow> {
  /** @returns undefined to skip the entry. @throws to refuse it */
  readonly rowOf: (entry: E) => R | undefined;
  readonly concurrency: Concurrency;
  readonly signal: AbortSignal;
  readonly onRefused: (entry: E, error: unknown) => Promise<void>;
  /** Called after each row, whatever its outcome. */
  readonly onDone: (entry: E) => void;
}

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

  refuse(error: unknown): void {
    this.refused += 1;
    this.exitCodes.add(exitCodeOf(error));
  }
}

export function exitCodeAfter({ stopped, exitCodes }: ImportTally): number {
  return stopped === undefined ? exitCodeOfAll(exitCodes) : exitCodeOf(stopped);
}

/**
 * Writes each row; never rejects for one. Rows of one key are written in the order of the
 * file, so the last one wins, as in a sequential import.
 */
export async function importRows<E extends Entry, R extends BucketRow>(
  entries: AsyncIterator<E>,
  writer: { write(row: R): Promise<RowResult> },
  options: ImportOptions<E, R>,
): Promise<ImportTally> {
  const tally = new ImportTally();
  const outage = new Outage(options);
  const { signal } = options;
  const window = new WriteWindow(options.concurrency);
  const lastOfKey = new Map<string, Promise<unknown>>();
  const writeRow = async (entry: E, row: R | Invalid): Promise<void> => {
    try {
      if (row instanceof Invalid) throw row.error;
      const id = `${row.bucket}/${latin1Text(row.key)}`;
      const { retried, expired } = await serialised(lastOfKey, id, () => writer.write(row));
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
      tally.refuse(error);
      await options.onRefused(entry, error);
    }
    options.onDone(entry);
  };
  /** Errors of the callbacks, such as a closed stderr. */
  const thrown: unknown[] = [];
  const isStopped = (): boolean => tally.stopped !== undefined || thrown.length > 0;
  while (!isStopped()) {
    const entry = await nextOf(entries, tally);
    if (entry === undefined) break;
    const row = rowOrError(entry, options.rowOf);
    if (row === undefined) continue;
    const bytes = row instanceof Invalid ? 0 : valueBytesOf(row);
    while (!window.hasCapacity(bytes)) await window.nextLeave();
    if (isStopped()) break;
    const leave = window.enter(bytes);
    writeRow(entry, row).then(leave, (error: unknown) => {
      thrown.push(error);
      leave();
    });
  }
  while (!window.isEmpty) await window.nextLeave();
  if (thrown.length > 0) throw thrown[0];
  if (signal.aborted) tally.stopped = signal.reason;
  return tally;
}

class Invalid {
  readonly error: unknown;

  constructor(error: unknown) {
    this.error = error;
  }
}

function rowOrError<E extends Entry, R extends BucketRow>(
  entry: E,
  rowOf: ImportOptions<E, R>["rowOf"],
): R | Invalid | undefined {
  try {
    return rowOf(entry);
  } catch (error) {
    return new Invalid(error);
  }
}

export function valueBytesOf({ contents }: BucketRow): number {
  return contents.reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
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

/**
 * Limits the rows that are being written, by count and by size. The count grows only while rows are
 * stored quickly, so that they do not time out in the queues of a slow cluster. It supports one waiter at a time.
 */
class WriteWindow {
  readonly #rows: CongestionWindow;
  #count = 0;
  #bytes = 0;
  #onLeave: (() => void) | undefined;

  constructor(concurrency: Concurrency) {
    const min = concurrency.base;
    this.#rows = new CongestionWindow({ min, start: min, max: concurrency.max });
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  hasCapacity(bytes: number): boolean {
    return this.isEmpty || (this.#rows.hasCapacity(1) && this.#bytes + bytes <= WINDOW_BYTES_MAX);
  }

  /** @returns the function to call when the row is done */
  enter(bytes: number): () => void {
    const from = performance.now();
    this.#rows.enter(1);
    this.#count += 1;
    this.#bytes += bytes;
    return () => {
      this.#rows.leave(1);
      this.#rows.observe(1, { from, to: performance.now(), ok: true });
      this.#count -= 1;
      this.#bytes -= bytes;
      this.#onLeave?.();
      this.#onLeave = undefined;
    };
  }

  /** Resolves when the next row is done. */
  nextLeave(): Promise<void> {
    return new Promise((resolve) => {
      this.#onLeave = resolve;
    });
  }
}
