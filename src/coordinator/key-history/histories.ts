import { logQuorumSize } from "../../core/buckets/quorum-sizes.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import { historyOff } from "../../core/key-history/coverage.ts";
import { cursorToken, parseCursor } from "../../core/key-history/cursor.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { Bucket } from "../../core/layout/replica-set.ts";
import type {
  HistoryOperations,
  HistoryPage,
  PurgeRequest,
  PurgeResult,
  SnapshotRequest,
  SnapshotResult,
  VersionsRequest,
  VersionsResult,
} from "../../ports/history.ts";
import type { Admission } from "../admission/admission.ts";
import { ConcurrencyLimit } from "../admission/concurrency-limit.ts";
import type { Route } from "../admission/operation.ts";
import { ListGroups } from "../listing/list-groups.ts";
import { listHedging } from "../listing/list.ts";
import { bucketFor, targetOf } from "../target.ts";
import { Coverage } from "./key-coverage.ts";
import { KeyHistory, type KeyHistoryModules } from "./key-history.ts";
import { PurgeStep } from "./purge.ts";
import { buildPage, type PageBuilder, type ScopeModules } from "./scope-pages.ts";
import { SnapshotPage } from "./snapshot-pages.ts";
import { VersionPage, type OpenKey } from "./version-pages.ts";

/** Limits on the pages that are built concurrently, as for listings and range reads. */
const PREFIX_PAGES_MAX = 16;
const KEY_PAGES_MAX = 256;

interface HistoriesModules extends Omit<KeyHistoryModules, "hedging"> {
  readonly admission: Admission;
  readonly clusterConfig: () => ClusterConfig;
}

interface HistoryRoute extends Route {
  readonly config: ClusterConfig;
  readonly properties: Bucket;
}

/**
 * The entry point for the histories of keys (docs/design/024-key-history.md). Each operation is one page of a scope,
 * and is admitted as a listing. So is a purge, which must work in a bucket that accepts no writes.
 */
export class Histories implements HistoryOperations {
  readonly #modules: HistoriesModules & ScopeModules;
  readonly #ofPrefixes: ConcurrencyLimit;
  readonly #ofKeys: ConcurrencyLimit;

  constructor(modules: HistoriesModules) {
    this.#modules = { ...modules, groups: new ListGroups(), hedging: listHedging() };
    this.#ofPrefixes = new ConcurrencyLimit(
      { bound: "listsMax", max: PREFIX_PAGES_MAX, what: "requests for the history of a prefix" },
      modules,
    );
    this.#ofKeys = new ConcurrencyLimit(
      { bound: "rangeReadsMax", max: KEY_PAGES_MAX, what: "requests for the history of a key" },
      modules,
    );
  }

  async versions(request: VersionsRequest): Promise<VersionsResult> {
    const { builder, page } = await this.#run(
      request,
      request.since,
      (open, coverage) => new VersionPage(request, coverage, open),
    );
    return { ...page, versions: builder.versions };
  }

  async snapshot(request: SnapshotRequest): Promise<SnapshotResult> {
    const now = this.#modules.timestamps.reading();
    const { builder, page } = await this.#run(
      request,
      request.at,
      (open, coverage) => new SnapshotPage(request, { coverage, now, open }),
    );
    return { ...page, keys: builder.keys };
  }

  async purge(request: PurgeRequest): Promise<PurgeResult> {
    const { builder, page } = await this.#run(
      request,
      undefined,
      (open) => new PurgeStep(request.scope, open, this.#modules.timestamps),
    );
    return { versions: builder.versions, cursor: page.cursor };
  }

  #run<Builder extends PageBuilder<unknown>>(
    request: PurgeRequest,
    moment: HlcTimestamp | undefined,
    builderOf: (open: OpenKey, coverage: Coverage) => Builder,
  ): Promise<{ readonly builder: Builder; readonly page: HistoryPage }> {
    const modules = this.#modules;
    const { bucket, scope, timeoutMs } = request;
    const prefix = scope.key ?? scope.prefix;
    const route = (config: ClusterConfig): HistoryRoute => this.#routeOf(request, config);
    const operation = { op: "list", access: "read", request, timeoutMs, route } as const;
    return modules.admission.run(operation, async ({ config, properties }, opContext) => {
      const { layout } = config;
      const coverageOf = (current: Bucket): Coverage =>
        new Coverage(current, { scope, moment }, modules.clock.wallMs());
      const coverage = coverageOf(properties);
      const open: OpenKey = (key, settledUpTo) =>
        KeyHistory.open(
          {
            target: targetOf(config, { bucket, key }),
            opContext,
            settledUpTo,
            readsAllReplicas: builder.readsAllReplicas,
          },
          modules,
        );
      const builder: Builder = builderOf(open, coverage);
      const cursor = parseCursor(request.cursor, prefix);
      const plan = { bucket, properties, layout, scope, cursor, opContext };
      const { next, work } = await buildPage(plan, builder, modules);
      await builder.finish?.();
      // The history may have been shortened or turned off during the read, and entries collected.
      const { earliestMs } = coverageOf(route(modules.clusterConfig()).properties);
      const needed = logQuorumSize(layout.replicaSet(0, properties));
      const page = {
        cursor: next && cursorToken(next, prefix),
        earliestMs: Math.max(earliestMs, coverage.earliestMs),
        quorum: { needed, acked: needed, epoch: layout.epoch.number },
        work,
      };
      return { builder, page };
    });
  }

  /** @throws KvError `history-off`, or as {@link bucketFor} */
  #routeOf(request: PurgeRequest, config: ClusterConfig): HistoryRoute {
    const properties = bucketFor(config, { bucket: request.bucket });
    if (properties.historySeconds === undefined) throw historyOff(request.bucket);
    const limit = request.scope.key === undefined ? this.#ofPrefixes : this.#ofKeys;
    return { mode: properties.mode, needsLease: true, keys: [], limit, config, properties };
  }
}
