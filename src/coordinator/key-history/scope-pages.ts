import { logQuorumSize, readsNeeded } from "../../core/buckets/quorum-sizes.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { BucketName, Key } from "../../core/ids.ts";
import type { HistoryCursor } from "../../core/key-history/cursor.ts";
import type { Layout } from "../../core/layout/layout.ts";
import type { Bucket } from "../../core/layout/replica-set.ts";
import { mergePages } from "../../core/listing/merge-pages.ts";
import { partitionKeyOfPrefix } from "../../core/partition-key.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import { partitionOfPartitionKey } from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import type { HistoryScope } from "../../ports/history.ts";
import type { OperationContext } from "../engine/operation-context.ts";
import type { ListGroups } from "../listing/list-groups.ts";
import { queryGroups, type QueryModules } from "../listing/query-groups.ts";

/** How many keys of a page are read at a time. */
const KEYS_AT_ONCE = 16;

export interface ScopePlan {
  readonly bucket: BucketName;
  readonly properties: Bucket;
  readonly layout: Layout;
  readonly scope: HistoryScope;
  readonly cursor: HistoryCursor;
  readonly opContext: OperationContext;
}

export interface ScopeModules extends QueryModules {
  readonly groups: ListGroups;
}

/** A key of the scope, which may be deleted or expired. */
export interface ScopeKey {
  readonly key: Key;
  /** The replicas' records, without values; undefined unless a listing has just returned one from a whole quorum. */
  readonly listed?: readonly ListedRecord[] | undefined;
  /** Set if an earlier page has its later versions. */
  readonly upTo?: HlcTimestamp | undefined;
}

export interface ListedRecord {
  readonly record: KvRecord;
  readonly valueBytes: number | undefined;
}

/** What an operation does with the keys of its scope. */
export interface PageBuilder<T> {
  /** How many keys to list at a time. */
  readonly keysWanted: number;
  /** If set, only keys with such a record are visited, in any order. */
  readonly isWanted?: ((record: KvRecord) => boolean) | undefined;
  /** Runs for several keys at a time. */
  visit(key: ScopeKey): Promise<T>;
  /**
   * Takes the results in the order of the keys.
   * @returns `more` to go on, `full` to end the page after this key, or the timestamp up to which it has versions left
   */
  add(result: T): "more" | "full" | HlcTimestamp;
  /** Called once the page has ended. */
  finish?(): Promise<void>;
  /** Waits for every replica that is likely to respond, and not only for a quorum. */
  readonly readsAllReplicas?: boolean;
}

export interface PageEnd {
  /** undefined at the end of the scope. */
  readonly next: HistoryCursor | undefined;
  /** The records that one replica has listed. */
  readonly work: number;
}

/**
 * Builds one page. No step begins after half of the timeout: a short page is a success, and a late one a failure.
 *
 * @throws KvError as a listing or the builder does
 */
export async function buildPage<T>(
  plan: ScopePlan,
  builder: PageBuilder<T>,
  modules: ScopeModules,
): Promise<PageEnd> {
  const { clock } = modules;
  const halfway = plan.opContext.deadline.halfway(clock.now());
  let { cursor } = plan;
  for (let work = 0; ;) {
    const { keys, next, partition, scanned } = await nextKeys(
      { ...plan, cursor },
      builder,
      modules,
    );
    work += scanned;
    for (let at = 0; at < keys.length; at += KEYS_AT_ONCE) {
      const some = keys.slice(at, at + KEYS_AT_ONCE);
      const results = await Promise.all(some.map((key) => builder.visit(key)));
      for (const [i, result] of results.entries()) {
        const state = builder.add(result);
        const after = some[i]?.key;
        if (typeof state === "number") return { next: { partition, after, upTo: state }, work };
        if (state === "more" && (i < some.length - 1 || clock.now() <= halfway)) continue;
        const isLast = at + i === keys.length - 1;
        return { next: isLast ? next : { partition, after, upTo: undefined }, work };
      }
    }
    if (next === undefined || clock.now() > halfway) return { next, work };
    cursor = next;
  }
}

interface NextKeys {
  readonly keys: readonly ScopeKey[];
  readonly partition: number | undefined;
  readonly next: HistoryCursor | undefined;
  readonly scanned: number;
}

async function nextKeys(
  plan: ScopePlan,
  { isWanted, keysWanted }: Pick<PageBuilder<never>, "isWanted" | "keysWanted">,
  modules: ScopeModules,
): Promise<NextKeys> {
  const { bucket, cursor, layout, opContext, properties, scope } = plan;
  const { after, partition, upTo } = cursor;
  if (scope.key !== undefined)
    return { keys: [{ key: scope.key, upTo }], partition, next: undefined, scanned: 0 };
  if (after !== undefined && upTo !== undefined) {
    const next = { partition, after, upTo: undefined };
    return { keys: [{ key: after, upTo }], partition, next, scanned: 0 };
  }
  const { partitionSegments } = properties;
  const range = { bucket, partitionSegments, prefix: scope.prefix, after };
  const partitionKey = partitionKeyOfPrefix(scope.prefix, partitionSegments);
  const only = partitionKey && partitionOfPartitionKey(range, partitionKey);
  const selection = { partition: only ?? partition, shard: undefined, rOf: logQuorumSize };
  const groups = modules.groups.of(layout, properties, selection);
  // With these two flags, a replica reads a single partition in one scan, as for the scrub.
  const flags = { withRecent: isWanted !== undefined, withSizes: isWanted === undefined };
  const requestFor = (partitions: readonly number[]) => ({
    range,
    partitions,
    entriesMax: keysWanted,
    ...flags,
  });
  const { pages } = await queryGroups({ groups, requestFor, opContext }, modules);
  const { entries, through } = mergePages(
    pages.map(({ ended, entries: listed }) => ({
      ended,
      entries: listed.map(({ key, value: record, valueBytes }) => ({
        key,
        value: { record, valueBytes },
      })),
    })),
  );
  const scanned = entries.length;
  // A page in key order takes a scan of every partition, which is too slow to find a few keys among many.
  const isFirstOfMany =
    selection.partition === undefined && after === undefined && through !== undefined;
  if (isWanted !== undefined && isFirstOfMany)
    return { keys: [], partition, next: { partition: 0, after, upTo }, scanned };
  const quorum = Math.max(...groups.map(readsNeeded));
  const keys = entries
    .filter(({ values }) => isWanted === undefined || values.some(({ record }) => isWanted(record)))
    .map(({ key, values }) => ({ key, listed: values.length >= quorum ? values : undefined }));
  if (through !== undefined)
    return { keys, partition, next: { partition, after: through, upTo }, scanned };
  const isLast = only !== undefined || partition === undefined || partition === PARTITION_COUNT - 1;
  const next = isLast ? undefined : { partition: partition + 1, after: undefined, upTo };
  return { keys, partition, next, scanned };
}
