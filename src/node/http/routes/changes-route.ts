import { EMPTY_BYTES } from "../../../core/encoding/bytes.ts";
import {
  LIST_LIMIT_MAX,
  type ChangesRequest,
  type ChangesResult,
} from "../../../ports/operations.ts";
import { changeText } from "../response/change-json.ts";
import { listBodyOfTexts } from "../response/list-body.ts";
import { readableRange } from "../access/granted.ts";
import type { Exchange } from "../exchange.ts";
import { rejectConditionalHeaders } from "../request/conditions.ts";
import { checkKvHeaders } from "../request/headers.ts";
import { parseQuery } from "../request/parameters.ts";
import { parseChangesTarget } from "../request/target.ts";
import { streamChanges, STREAM_TYPE } from "./changes-stream.ts";
import type { RouteModules } from "./route.ts";

/** The default timeout of a long poll. */
const TIMEOUT_MS = 2_000;
/** The part of the timeout that is reserved for the final read. */
const FINAL_READ_MS = 250;
/** `Prefer: partial` (RFC 7240). Nodes of 0.12.0 ignore it, whereas they would reject a parameter. */
const PREFERS_PARTIAL = /(?:^|,)[ \t]*partial[ \t]*(?:[,;]|$)/i;
/** The bodies of the pages that are being sent. Subscribers with the same cursor get the same page object. */
const BODIES = new WeakMap<ChangesResult, Promise<Uint8Array>>();

/** `GET /v1/changes/{bucket}?prefix=&since=&limit=&values&wait`: the change feed, as one page or an event stream. */
export async function handleChanges(exchange: Exchange, modules: RouteModules): Promise<void> {
  const { request, requestId, traceparent, span, user } = exchange;
  const { bucket, query } = parseChangesTarget(request.url ?? "");
  exchange.access.check({ role: "reader", bucket, isAnyKey: true });
  checkKvHeaders(request);
  rejectConditionalHeaders(request, "read");
  const isStream = request.headers.accept?.toLowerCase().includes(STREAM_TYPE) === true;
  const parameters = parseQuery(query, isStream ? "stream" : "changes");
  const { prefix = EMPTY_BYTES, since, limit = LIST_LIMIT_MAX, values: withValues } = parameters;
  const traced = { requestId, traceparent, span, user };
  const hasLeft = (): boolean => exchange.hasClientClosed;
  // A client that reads without waiting until it is current, as a backup does, needs an error to back off or give up.
  const acceptsPartial =
    isStream || parameters.wait || PREFERS_PARTIAL.test(String(request.headers["prefer"] ?? ""));
  const requested = readableRange(exchange.access, {
    ...traced,
    bucket,
    prefix,
    since,
    limit,
    withValues,
    hasLeft,
    acceptsPartial,
  });
  if (isStream) return streamChanges(exchange, requested, modules);
  exchange.access.charge(1);
  const { operations, requestTimeoutMaxMs } = modules;
  // Fail before reading values that could not be sent.
  if (withValues) exchange.checkResponseBudget();
  const times = parameters.wait
    ? longPollTimes(Math.min(parameters.timeoutMs ?? TIMEOUT_MS, requestTimeoutMaxMs))
    : { waitMs: 0, timeoutMs: parameters.timeoutMs };
  const page = await operations.changes({ ...requested, ...times });
  const { changes, cursor, startCursor, isCurrent, partial } = page;
  const body = await BODIES.getOrInsertComputed(page, () =>
    listBodyOfTexts("changes", changes, (change) => changeText(change, withValues), {
      cursor,
      startCursor,
      current: isCurrent,
      partial: partial && true,
    }),
  );
  exchange.respond(200, ["Content-Type", "application/json", "Cache-Control", "no-store"], body);
}

/** Splits a long poll's timeout into the time to wait and the timeout of each read. */
function longPollTimes(ms: number): Pick<ChangesRequest, "waitMs" | "timeoutMs"> {
  return { waitMs: Math.max(0, ms - FINAL_READ_MS), timeoutMs: Math.min(ms, TIMEOUT_MS) };
}
