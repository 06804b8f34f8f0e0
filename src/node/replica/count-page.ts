import { EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import { PartitionCounter } from "../../core/listing/partition-counts.ts";
import type { CountRequest } from "../../core/messages/count.ts";
import type { ListPage, ListRequest } from "../../core/messages/list.ts";
import { partitionOfRecordKey, recordKey } from "../../core/record-key.ts";
import type { Failure } from "../../core/response.ts";
import { versionWithTtl } from "../../core/version/record.ts";
import { isExpired } from "../../core/version/version.ts";
import type { Instant } from "../../ports/clock.ts";
import { LivePage } from "./live-page.ts";
import type { ReplicaModules } from "./replica-modules.ts";

/** The limits on what a count holds in memory at a time. */
const ENTRIES_MAX = 2_000;
const BYTES_MAX = 1024 * 1024;

type Request = ListRequest & { readonly aliveAt: HlcTimestamp; readonly count: CountRequest };

/**
 * Counts the first live keys of a range, by partition. It folds the pages of a listing, so that it counts exactly what
 * this replica would list.
 *
 * @throws StorageError
 */
export async function countPage(
  request: Request,
  { deadline, refusal }: { deadline: Instant; refusal: () => Failure | undefined },
  modules: ReplicaModules,
): Promise<ListPage | Failure> {
  const { clock, clockReading } = modules;
  const { keysMax, msMax, comparesRecords } = request.count;
  const { bucket, partitionSegments } = request.range;
  // A key that a read has seen expire by this replica's clock must not be counted.
  const aliveAt = Math.max(request.aliveAt, clockReading()) as HlcTimestamp;
  const until = clock.now() + Math.min(msMax, (deadline - clock.now()) / 2);
  const limits = { bytesMax: BYTES_MAX, readUntil: () => until, refusal };
  const entriesMax = Math.min(keysMax, ENTRIES_MAX);
  const counter = new PartitionCounter(request.aliveAt % 2 ** 32);
  let { range } = request;
  for (let [scanned, spent] = [0, 0]; ;) {
    const listing = { ...request, range, aliveAt, entriesMax, namesOnly: true };
    const page = await new LivePage(listing, limits, modules).build();
    if ("kind" in page) return page;
    for (const { key, value } of page.entries) {
      const partition = partitionOfRecordKey(recordKey(bucket, key, partitionSegments));
      counter.add(partition, key, comparesRecords ? value.bytes : EMPTY_BYTES);
      // An overdue lock is live until it is revoked, except on a read-only mirror. Listing it also restores its timer.
      const version = versionWithTtl(value);
      if (version !== undefined && isExpired(version, aliveAt)) counter.requireListing(partition);
    }
    scanned += page.scanned ?? 0;
    // A short page has spent its share on the rows of other partitions, or on large records.
    spent += Math.max(entriesMax, page.scanned ?? 0);
    const { ended, through } = page;
    if (ended || spent >= keysMax || clock.now() > until)
      return { entries: [], ended, through, scanned, counts: counter.counts() };
    range = { ...range, after: through };
  }
}
