import type { Moment } from "../../../core/key-history/moment.ts";
import type { HlcTimestamp } from "../../../core/hlc.ts";
import type { BucketName } from "../../../core/ids.ts";
import type {
  HistoryPage,
  HistoryPageRequest,
  HistoryScope,
  SnapshotResult,
  VersionsResult,
} from "../../../ports/history.ts";
import { LIST_LIMIT_MAX } from "../../../ports/operations.ts";
import type { Exchange } from "../exchange.ts";
import { countRefused } from "../overload/refusals.ts";
import type { Parameters } from "../request/parameters.ts";
import type { RouteModules } from "../routes/route.ts";
import { cursorText, positionOf, readAtVersion } from "./position.ts";

/** As in a listing. */
const RECORDS_PER_OPERATION = 100;

export interface HistoryQuery extends Pick<
  Parameters,
  "cursor" | "limit" | "timeoutMs" | "values"
> {
  readonly bucket: BucketName;
  readonly scope: HistoryScope;
}

/** A page with the cursor that its client gets. */
export interface Paged<Page> {
  readonly page: Page;
  readonly cursor: string | null;
  /** The moment of the request, if it has one. */
  readonly timestamp?: HlcTimestamp;
}

/** Reads one page of the history for a request that is already authorized. */
export class HistoryReader {
  readonly #exchange: Exchange;
  readonly #query: HistoryQuery;
  readonly #modules: RouteModules;

  constructor(exchange: Exchange, query: HistoryQuery, modules: RouteModules) {
    this.#exchange = exchange;
    this.#query = query;
    this.#modules = modules;
  }

  snapshot(moment: Moment): Promise<Paged<SnapshotResult>> {
    const { history } = this.#modules.operations;
    return this.#atMoment(moment, (request, at) => history.snapshot({ ...request, at }));
  }

  async versions(moment: Moment | undefined): Promise<Paged<VersionsResult>> {
    const { history } = this.#modules.operations;
    if (moment !== undefined)
      return this.#atMoment(moment, (request, since) => history.versions({ ...request, since }));
    const page = await this.#run(this.#query.cursor, (request) =>
      history.versions({ ...request, since: undefined }),
    );
    return { page, cursor: page.cursor ?? null };
  }

  async #atMoment<Page extends HistoryPage>(
    moment: Moment,
    read: (request: HistoryPageRequest, at: HlcTimestamp) => Promise<Page>,
  ): Promise<Paged<Page>> {
    const { dates, operations } = this.#modules;
    const { timestamp, cursor } = positionOf(moment, this.#query.cursor, dates.nowMs());
    const page = await this.#run(cursor, (request) => {
      if (moment.kind !== "version" || request.scope.key === undefined)
        return read(request, timestamp);
      const probe = { ...request, cursor: undefined, withValues: false };
      return readAtVersion(
        timestamp,
        (at) => read(request, at),
        (at) => operations.history.snapshot({ ...probe, at }),
      );
    });
    return { page, cursor: cursorText({ timestamp, cursor: page.cursor }), timestamp };
  }

  async #run<Page extends HistoryPage>(
    cursor: string | undefined,
    read: (request: HistoryPageRequest) => Promise<Page>,
  ): Promise<Page> {
    const exchange = this.#exchange;
    const { requestId, traceparent, span, user } = exchange;
    const { bucket, scope, limit = LIST_LIMIT_MAX, timeoutMs, values: withValues } = this.#query;
    // Fail before reading values that could not be sent.
    if (withValues) exchange.checkResponseBudget();
    const traced = { requestId, traceparent, span, user };
    const request = { ...traced, bucket, scope, cursor, limit, withValues };
    const kind = scope.key === undefined ? "list" : "read";
    const page = await this.#modules.shedder.run(exchange, {
      kind,
      keys: 1,
      timeoutMs,
      start: (leftMs) => read({ ...request, timeoutMs: leftMs }),
      onRefused: () => countRefused(kind, bucket, this.#modules),
    });
    exchange.access.surcharge(Math.floor((page.work ?? 0) / RECORDS_PER_OPERATION));
    return page;
  }
}
