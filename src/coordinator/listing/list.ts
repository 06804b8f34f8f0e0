import type { HlcTimestamp } from "../../core/hlc.ts";
import type { Timestamps } from "../../ports/timestamps.ts";
import type { OperationContext } from "../engine/operation-context.ts";
import { Hedging } from "../engine/hedging.ts";
import { fetchKeys, partitionOfKey, type FetchPlan } from "./fetch-keys.ts";
import type { ListGroup } from "./list-groups.ts";
import { Page, type PagePlan } from "./page.ts";
import type { QueryModules } from "./query-groups.ts";

/** How long to wait before querying a further replica. It is longer than for reads, because a page has many keys. */
const HEDGE_DELAY_MS = 250;
const HEDGE_DELAY_MIN_MS = 25;
/**
 * Limit on the request rounds of a page that has at least one key. A long run of tombstones can therefore leave a page
 * short. A page without keys has only the time limit in `list`, because a consumer may take it for an empty queue.
 */
const ROUNDS_MAX = 16;

export interface ListPlan extends PagePlan {
  /** The partitions to list. */
  readonly groups: readonly ListGroup[];
  readonly opContext: OperationContext;
  /** Values expired at this timestamp are not listed, regardless of the replicas' clocks. */
  readonly clock: HlcTimestamp;
}

export interface ListModules extends QueryModules {
  readonly timestamps: Timestamps;
}

interface ListedPage {
  readonly page: Pick<Page, "keys" | "folders" | "metadata" | "views" | "last">;
  /** The minimum number of replicas that responded for each key. */
  readonly acked: number;
  /** What the page has cost, in records scanned by one replica of each partition. */
  readonly work: number;
}

/** Listings share one hedging delay and budget per node, separate from those of other operations. */
export function listHedging(): Hedging {
  return new Hedging({ spareDelayMs: HEDGE_DELAY_MS, spareDelayMinMs: HEDGE_DELAY_MIN_MS });
}

/**
 * Returns one page of the live keys in a range. Keys are placed by hash, so R replicas of every partition list their
 * next keys, and the page is the merge of these sorted responses. Each node gets one request per round.
 *
 * Invariant: with R + W > N, a key that is live throughout a listing appears in it. Each key's records are merged as in
 * a read, so one of the R replicas has its last acknowledged write or delete. But a response proves nothing about the
 * keys after its own end. So the page, and with it the cursor, stops at the earliest end of any response. Suppose that
 * n1 has the keys a, b, c and d, that n2 has missed b and d but has e, and that each returns three keys: a, b, c and a,
 * c, e. A cursor at e would skip d for good. The page therefore ends at c. For the same reason, a page fails if any
 * partition lacks its quorum.
 *
 * There is no read repair: a write with an unknown outcome may appear in one listing and not in the next.
 *
 * @throws KvError `read-unavailable`, `read-timeout`
 */
export async function list(plan: ListPlan, modules: ListModules): Promise<ListedPage> {
  const { clock, timestamps } = modules;
  const { opContext, groups, sizes, withValues } = plan;
  const page = new Page(plan);
  // The cursor is past the end of the range, or a range read's only partition is outside the requested shard.
  if (page.isOver || groups.length === 0) {
    page.last = undefined;
    return { page, acked: 0, work: 0 };
  }
  const aliveAt = timestamps.reading();
  const namesOnly = sizes === undefined && !withValues;
  const common = { groups, aliveAt, namesOnly, opContext, sizes, withValues };
  const halfway = opContext.deadline.halfway(clock.now());
  let [acked, work, latest] = [Infinity, 0, plan.clock];
  for (let rounds = 1; ; rounds++) {
    const skipsFolders = !page.isInDoubtfulFolder;
    const delimiter = skipsFolders ? plan.delimiter : undefined;
    const range = { ...plan.range, after: page.last };
    const wanted = page.entriesWanted;
    const mayHaveAll = rounds === 1 ? () => false : skewOf(page, range, delimiter);
    const fetched = await fetchKeys({ ...common, range, wanted, mayHaveAll, delimiter }, modules);
    acked = Math.min(acked, fetched.acked);
    work += fetched.work;
    if (fetched.clock > latest) latest = fetched.clock;
    // Expiry is judged by the latest of the plan's, the replicas' and this node's clocks.
    page.add(fetched, { now: timestamps.latest(latest), skipsFolders });
    const isOutOfRounds = rounds >= ROUNDS_MAX && page.size > 0;
    // No round begins after half of the timeout: a short page with a cursor is a success, and a late one is a failure.
    if (page.isOver || isOutOfRounds || clock.now() > halfway) return { page, acked, work };
  }
}

/** After a round that did not fill the page: which nodes may have more than their share of the rest. */
function skewOf(
  { folders }: Page,
  range: FetchPlan["range"],
  delimiter: Uint8Array | undefined,
): FetchPlan["mayHaveAll"] {
  // Every node has a witness for a large folder.
  if (delimiter !== undefined && folders.length > 0) return () => true;
  if (range.partitionSegments === undefined || range.after === undefined) return () => false;
  // The round has probably ended within a long run of keys with one partition key.
  const partition = partitionOfKey(range, range.after);
  return (partitions) => partitions.includes(partition);
}
