import { isLeftOutOfCopies } from "../../client/prefix/spare-leases.ts";
import { contentsOf, type ReadResult } from "../../client/responses/reading.ts";
import { exitCodeOf } from "../exit-code.ts";
import type { KeyEntry } from "./listed-keys.ts";
import { ordered } from "./ordered.ts";
import { Outage } from "./outage.ts";
import type { Entry } from "./reading/entry.ts";
import type { RowBuckets } from "./row-buckets.ts";
import type { RowClient, RowGetOptions } from "./row-client.ts";
import { parseKeyRow, withExplicitExpiries, type Row } from "./row.ts";
import type { Concurrency } from "./concurrency.ts";

export interface ExportOptions extends Pick<RowGetOptions, "r" | "timeoutMs"> {
  readonly buckets: RowBuckets;
  readonly includeLeases?: boolean | undefined;
  readonly concurrency: Concurrency;
  readonly signal: AbortSignal;
  readonly onRow: (row: Row) => Promise<void>;
  readonly onFailed: (entry: Entry, error: unknown) => Promise<void>;
  /** Called after each key, whatever its outcome. */
  readonly onDone: (entry: Entry) => void;
}

export class ExportTally {
  exported = 0;
  /** The key has no value: it was deleted, or never written. */
  missing = 0;
  /** Held locks are left out: an import would bring them back without their holders. */
  leases = 0;
  failed = 0;
  /** Exit codes of the failures. */
  readonly exitCodes = new Set<number>();
  /** Why the keys after the last failure were not read: they would have failed as well. */
  stopped: unknown;
}

type Read = { readonly entry: Entry } & (
  | { readonly row: Row | "lease" | undefined }
  | { readonly error: unknown }
);

/** Reads the key of each entry and hands the rows on in the order of the entries. */
export async function exportRows(
  entries: AsyncIterable<KeyEntry>,
  client: RowClient,
  options: ExportOptions,
): Promise<ExportTally> {
  const tally = new ExportTally();
  const outage = new Outage(options);
  const { concurrency, signal } = options;
  // Values that are too large for a batch are read in the second, narrower stage, which limits the memory they take.
  const prefetched = ordered(entries, concurrency.max, (entry) => prefetch(entry, client, options));
  for await (const result of ordered(prefetched, concurrency.base, (read) => read())) {
    signal.throwIfAborted();
    if ("error" in result) {
      tally.failed += 1;
      tally.exitCodes.add(exitCodeOf(result.error));
      await options.onFailed(result.entry, result.error);
      if (outage.failed(result.error)) {
        tally.stopped = result.error;
        return tally;
      }
    } else {
      outage.done();
      if (result.row === undefined) tally.missing += 1;
      else if (result.row === "lease") tally.leases += 1;
      else {
        await options.onRow(withExplicitExpiries(result.row));
        tally.exported += 1;
      }
    }
    options.onDone(result.entry);
  }
  return tally;
}

/** @returns the function that completes the read */
async function prefetch(
  entry: KeyEntry,
  client: RowClient,
  { buckets, includeLeases, r, timeoutMs }: ExportOptions,
): Promise<() => Promise<Read>> {
  try {
    const { key, bucket: own } = parseKeyRow(entry.fields());
    const bucket = buckets.of(own);
    const readOf = (reading: ReadResult): Read => {
      if (!isExported(reading, includeLeases)) return { entry, row: "lease" };
      const contents = contentsOf(reading).toReversed();
      return { entry, row: contents.length === 0 ? undefined : { bucket, key, contents } };
    };
    const { listed } = entry;
    if (listed !== undefined) return async () => readOf(listed);
    const get = await client.prefetch(key, { bucket, r, timeoutMs });
    return () => get().then(readOf, (error: unknown) => ({ entry, error }));
  } catch (error) {
    return () => Promise.resolve({ entry, error });
  }
}

/** False for a held lock. */
export function isExported(reading: ReadResult, includeLeases = false): boolean {
  return includeLeases || reading.kind !== "value" || !isLeftOutOfCopies(reading);
}
