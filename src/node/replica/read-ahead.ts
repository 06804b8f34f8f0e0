import { compareBytes } from "../../core/encoding/bytes.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { MetadataStorage, ScanBounds, ScanRange, StoragePage } from "../../ports/storage.ts";
import { countLeading } from "../../core/binary-search.ts";
import type { ReadTicket, RecordCache } from "./store/record-cache.ts";

// A read-ahead cache for listings. Keys are spread by hash, so a page of a listing takes only about four records from
// each partition, and opening an iterator costs far more than reading them. So a scan reads further than its page
// needs, and the next pages are served from the result. That result, a partition's consecutive records, is a run.

/** Enough for about 16 pages. One run is kept per partition, so all of them take about 16 MiB at most. */
const RUN: ScanBounds = { entriesMax: 64, bytesMax: 64 * 1024 };
/** Runs expire after this time, because disk corruption is detected only when records are read again. */
const RUN_MS_MAX = 5_000;

/** The first entries of a key range, or all of them if `ended`. */
interface Run extends ScanRange, Pick<StoragePage, "entries" | "ended"> {
  readonly ticket: ReadTicket;
  readonly readAt: Instant;
}

interface ReadAheadModules {
  /** A partition's ticket is a counter of its commits. If it has changed, a run may be outdated. */
  readonly cache: Pick<RecordCache, "partitionTicket" | "isBeingWritten">;
  readonly clock: Pick<Clock, "now">;
  readonly storage: Pick<MetadataStorage, "scanMetadata">;
}

/** Keeps the latest run of each partition. Any write to a partition invalidates its run. */
export class ReadAhead {
  readonly #modules: ReadAheadModules;
  readonly #runs = new Map<number, Run>();

  constructor(modules: ReadAheadModules) {
    this.#modules = modules;
  }

  /** @returns all entries of the range; undefined if they have not been read, or may be outdated */
  lookUp(partition: number, range: ScanRange): StoragePage | undefined {
    const { cache, clock } = this.#modules;
    const run = this.#runs.get(partition);
    if (run === undefined || cache.isBeingWritten(partition)) return undefined;
    const isValid =
      run.ticket === cache.partitionTicket(partition) && clock.now() - run.readAt <= RUN_MS_MAX;
    if (isValid) return pageIn(run, range);
    this.#runs.delete(partition);
    return undefined;
  }

  /**
   * Reads a new run, which begins with `range`, the keys that the current page needs.
   *
   * @param end where the whole listing ends in this partition; the run stops there at the latest
   * @returns all entries of `range`; undefined if they exceed a run, or if any part of the scan met corruption
   * @throws StorageError
   */
  async fill(
    partition: number,
    range: ScanRange,
    end: Uint8Array,
  ): Promise<StoragePage | undefined> {
    const { cache, clock, storage } = this.#modules;
    const [ticket, readAt] = [cache.partitionTicket(partition), clock.now()];
    const { after } = range;
    const { entries, ended, damaged } = await storage.scanMetadata({ after, before: end }, RUN);
    if (damaged) return undefined;
    const run = { after, before: end, entries, ended, ticket, readAt };
    // A scan may exceed its byte limit by one record of any size. A run with such a large record is not kept.
    const isSmall = entries.every(({ value }) => value.length <= RUN.bytesMax);
    if (isSmall) this.#runs.set(partition, run);
    return pageIn(run, range);
  }
}

/** The run's entries within the range; undefined if the run does not cover all of it. */
function pageIn(run: Run, { after, before }: ScanRange): StoragePage | undefined {
  const reach = run.ended ? run.before : run.entries.at(-1)?.key;
  if (reach === undefined || compareBytes(reach, before) < 0) return undefined;
  if (compareBytes(after, run.after) < 0) return undefined;
  const from = countLeading(run.entries, ({ key }) => compareBytes(key, after) <= 0);
  const to = countLeading(run.entries, ({ key }) => compareBytes(key, before) < 0);
  return { entries: run.entries.slice(from, to), ended: true, damaged: false };
}
