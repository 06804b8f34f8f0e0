import { exhaustiveR } from "../../core/buckets/quorum-transition.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import { parseKey, type Key } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { isFinal } from "../../core/layout/finalisation.ts";
import type { CursorTokens } from "../../core/listing/cursor-tokens.ts";
import {
  partitionKeyOfSelection,
  remainingRange,
  type KeyRange,
} from "../../core/listing/key-range.ts";
import { ListedSizes } from "../../core/listing/listed-metadata.ts";
import { COUNT_RELEASE } from "../../core/messages/count.ts";
import { partitionOfPartitionKey } from "../../core/record-key.ts";
import type { SessionTokens } from "../../core/session/session-tokens.ts";
import type { RecordView } from "../../core/version/view.ts";
import type { ListRequest, ListResult, QuorumFacts, ReadResult } from "../../ports/operations.ts";
import type { Admission } from "../admission/admission.ts";
import { ConcurrencyLimit } from "../admission/concurrency-limit.ts";
import type { Route } from "../admission/operation.ts";
import type { OperationContext } from "../engine/operation-context.ts";
import { dependsOnConfig, type ReplicaSet } from "../../core/layout/replica-set.ts";
import { bucketFor, quorumOf } from "../target.ts";
import { count, countHedging, type CountModules } from "./count.ts";
import { ListGroups } from "./list-groups.ts";
import { list, listHedging, type ListModules } from "./list.ts";

/** Limit on listing pages built concurrently, since each needs much memory and many reads. */
const LISTS_MAX = 16;
/** The same for range reads: listings that are confined to one partition, and so cost much less. */
const RANGE_READS_MAX = 256;

const LOWEST_KEY = parseKey(Uint8Array.of(0));
const SECOND_LOWEST_KEY = parseKey(Uint8Array.of(0, 0));

interface ListingsModules extends Omit<ListModules, "hedging"> {
  readonly admission: Admission;
  readonly cursors: CursorTokens;
  readonly clusterConfig: () => ClusterConfig;
  readonly sessions: SessionTokens;
}

/**
 * A bucket may place its keys by their first `partitionSegments` path segments, the partition key. A listing within one
 * partition key is a range read, and queries one partition. Any other is a scan, and queries all of them. Their costs
 * differ too much to share a concurrency limit or a hedging delay.
 */
interface ListingClass {
  readonly concurrency: ConcurrencyLimit;
  readonly modules: CountModules;
}

interface ListRoute extends Route {
  readonly buildPage: (opContext: OperationContext) => Promise<Listed>;
}

export interface Listed extends ListResult {
  /** With `withValues`, for each key: its value if the replicas listed it, or undefined if it needs a quorum read. */
  readonly listedValues?: readonly (ReadResult | undefined)[] | undefined;
}

/**
 * The entry point for listing requests. It turns the request and its cursor into a key range, admits it, and has
 * `list.ts` or `count.ts` build the page. It keeps no state between pages: the client carries the cursor.
 */
export class Listings {
  readonly #modules: ListingsModules;
  readonly #scans: ListingClass;
  readonly #rangeReads: ListingClass;
  readonly #groups = new ListGroups();

  constructor(modules: ListingsModules) {
    this.#modules = modules;
    this.#scans = {
      concurrency: new ConcurrencyLimit(
        { bound: "listsMax", max: LISTS_MAX, what: "listings" },
        modules,
      ),
      modules: { ...modules, hedging: listHedging(), countHedging: countHedging() },
    };
    this.#rangeReads = {
      concurrency: new ConcurrencyLimit(
        { bound: "rangeReadsMax", max: RANGE_READS_MAX, what: "range reads" },
        modules,
      ),
      modules: { ...modules, hedging: listHedging(), countHedging: countHedging() },
    };
  }

  list(request: ListRequest): Promise<Listed> {
    const { timeoutMs } = request;
    const route = (config: ClusterConfig): ListRoute => this.#routeOf(request, config);
    const operation = { op: "list", access: "read", request, timeoutMs, route } as const;
    return this.#modules.admission.run(operation, ({ buildPage }, opContext) =>
      buildPage(opContext),
    );
  }

  #routeOf(request: ListRequest, config: ClusterConfig): ListRoute {
    const { cursors, sessions } = this.#modules;
    const { delimiter, limit, segment } = request;
    const { layout } = config;
    const properties = bucketFor(config, request);
    const range = this.#rangeOf(request, config);
    const partitionKey = partitionKeyOfSelection(request, range.partitionSegments);
    const partition = partitionKey && partitionOfPartitionKey(range, partitionKey);
    const { concurrency, modules } = partition === undefined ? this.#scans : this.#rangeReads;
    const mirror = config.mirrors?.get(request.bucket);
    const session =
      request.session === undefined ? undefined : sessions.parse(request.session, mirror);
    const rOf = (replicas: ReplicaSet): number => {
      const chosen = quorumOf("r", request.r, { properties, replicas });
      const requested = request.r === undefined ? chosen : exhaustiveR(chosen, replicas);
      // To include its own writes, a session needs as many replicas as the least replicated of them requires.
      return Math.max(requested, Math.min(session?.replicasToReadMax ?? 1, replicas.n));
    };
    const replicasOf = (one: number): ReplicaSet => layout.replicaSet(one, properties);
    // For a scan, partition 0 stands for all in the lease check and the reported R. Each group has its own.
    const r = rOf(replicasOf(partition ?? 0));
    // R=2 of 3 overlaps W=2 only if this node's layout is current, which the lease proves. R=1 has no overlap to lose.
    const needsLease = dependsOnConfig(r, replicasOf(partition ?? 0));
    // A session must check each value against what it has seen, which only a read does.
    const withValues = request.withValues === true && session === undefined;
    const commonOf = (
      last: Key | undefined,
      { acked, work }: { acked: number; work: number },
    ): Omit<ListResult, "keys"> => ({
      cursor: last === undefined ? undefined : cursors.tokenOf(request, last),
      session: session === undefined ? undefined : sessions.tokenOf(session),
      quorum: { needed: r, acked, epoch: layout.epoch.number },
      work,
    });
    const buildPage = async (opContext: OperationContext): Promise<Listed> => {
      // A value that the session has seen expire must not reappear because a replica's clock is behind.
      const sessionClock = session?.state.clock ?? NO_TIMESTAMP;
      const sizes = request.withMetadata === true ? new ListedSizes() : undefined;
      const plan = {
        range,
        groups: this.#groups.of(layout, properties, { partition, shard: segment, rOf }),
        limit,
        delimiter,
        opContext,
        sizes,
        withValues,
        clock: sessionClock,
        mirror,
      };
      if (request.countsOnly === true) {
        const counting = {
          canReplicasCount: isFinal(config, COUNT_RELEASE),
          comparesRecords: properties.mode === "siblings",
          hasLeft: request.hasLeft,
        };
        const counted = await count({ ...plan, ...counting }, modules);
        return { ...commonOf(counted.last, counted), keys: [], count: counted.count };
      }
      const listed = await list(plan, modules);
      const { keys, folders, metadata, views } = listed.page;
      const last = listed.page.last ?? (request.onlyCursor === true ? LOWEST_KEY : undefined);
      const common = commonOf(last, listed);
      const { quorum } = common;
      return {
        ...common,
        keys,
        folders: delimiter && folders,
        metadata: sizes && metadata,
        listedValues: withValues ? views.map((view) => view && resultOf(view, quorum)) : undefined,
      };
    };
    return { mode: properties.mode, needsLease, keys: [], limit: concurrency, buildPage };
  }

  /** @throws KvError `cursor-invalid` */
  #rangeOf(request: ListRequest, config: ClusterConfig): KeyRange {
    const { bucket, cursor } = request;
    const partitionSegments = config.buckets.get(bucket)?.partitionSegments;
    const last = cursor === undefined ? undefined : this.#modules.cursors.parse(request, cursor);
    const selection =
      request.onlyCursor === true ? { ...request, end: SECOND_LOWEST_KEY } : request;
    return remainingRange({ bucket, partitionSegments }, selection, last);
  }
}

function resultOf({ version, expired, siblings }: RecordView, quorum: QuorumFacts): ReadResult {
  return { version, expired, siblings, context: undefined, quorum };
}
