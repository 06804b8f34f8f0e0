import { EMPTY_BYTES, base64url, compareBytes } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import type { Key } from "../../../core/ids.ts";
import { beginsWith, type KeySelection } from "../../../core/listing/key-range.ts";
import type { ListedMetadata } from "../../../core/listing/listed-metadata.ts";
import { KEY_OPERATIONS } from "../../../core/key-operations.ts";
import { LIST_LIMIT_MAX, type ListResult, type ReadResult } from "../../../ports/operations.ts";
import { hasProxyHeader } from "../access/origin-guard.ts";
import type { Exchange } from "../exchange.ts";
import { listAt } from "../history/past-reads.ts";
import { rejectConditionalHeaders } from "../request/conditions.ts";
import { checkKvHeaders, sessionOf } from "../request/headers.ts";
import { parseQuery } from "../request/parameters.ts";
import { keyJson, textOf } from "../response/key-json.ts";
import { listBody } from "../response/list-body.ts";
import { quorumText } from "../response/key-headers.ts";
import { addValue, metadataJson, type EntryJson } from "../response/value-json.ts";
import { parseListTarget } from "../request/target.ts";
import { countRefused } from "../overload/refusals.ts";
import type { RouteModules } from "./route.ts";

/** Scanning this many records costs about as much as a request for one key. */
const RECORDS_PER_OPERATION = 100;

/** `GET /v1/kv/{bucket}/`: a page of the bucket's keys, optionally with values or metadata, or their number. */
export async function handleList(exchange: Exchange, modules: RouteModules): Promise<void> {
  const { diagnostics, operations, shedder } = modules;
  const { request, requestId, traceparent, span, user } = exchange;
  const { bucket, query } = parseListTarget(request.url ?? "");
  exchange.access.authorize({ role: "reader", bucket });
  // A listing counts as one operation towards the user's rate limit now, and for the records that it scanned later.
  exchange.access.charge(1, "listing");
  checkKvHeaders(request);
  rejectConditionalHeaders(request, "read");
  const parameters = parseQuery(query, "list");
  const onlyCursor = mayBeRead(query);
  if (onlyCursor) checkIsOlderClient(request, query);
  const {
    cursor,
    delimiter,
    segment,
    limit = LIST_LIMIT_MAX,
    values: withValues,
    metadata: withMetadata,
    count: countsOnly,
    r,
    timeoutMs,
  } = parameters;
  if (withValues && withMetadata) {
    throw new KvError("parameter-invalid", "metadata cannot be combined with values: choose one");
  }
  if (parameters.at !== undefined) {
    const past = await listAt(exchange, { bucket, query, at: parameters.at }, modules);
    return respondWithPage(exchange, past);
  }
  if (delimiter !== undefined && segment !== undefined) {
    throw invalid("delimiter cannot be combined with segment: a folder has keys in many segments");
  }
  if (countsOnly) checkCount(parameters);
  const selection = selectionOf(parameters);
  const { prefix, start, end, reverse } = selection;
  diagnostics.hotKeys.countListing(bucket, selection);
  // Fail before reading values that could not be sent.
  if (withValues) exchange.checkResponseBudget();
  const requested = {
    requestId,
    traceparent,
    span,
    user,
    bucket,
    prefix,
    start,
    end,
    reverse,
    // One of several disjoint parts of the bucket, for clients that list in parallel.
    segment,
    delimiter,
    cursor,
    limit,
    r,
    session: sessionOf(request),
    withValues,
    withMetadata,
    onlyCursor,
    countsOnly,
    hasLeft: () => exchange.hasClientClosed,
  };
  const page = await shedder.run(exchange, {
    kind: "list",
    keys: 1,
    timeoutMs,
    start: (leftMs) => operations.list({ ...requested, timeoutMs: leftMs }),
    onRefused: () => countRefused("list", bucket, modules),
  });
  // `work` is the number of records scanned. This charge never rejects, but delays the user's next listings.
  exchange.access.surcharge(Math.floor((page.work ?? 0) / RECORDS_PER_OPERATION));
  await respondWithPage(exchange, page);
}

async function respondWithPage(exchange: Exchange, page: ListResult): Promise<void> {
  const headers = ["Content-Type", "application/json", "Cache-Control", "no-store"];
  headers.push("KV-Quorum", quorumText(page.quorum));
  if (page.session !== undefined) headers.push("KV-Session", page.session);
  const { keys, count, metadata, values } = page;
  if (count !== undefined)
    return exchange.respond(200, headers, JSON.stringify({ count, cursor: page.cursor ?? null }));
  const tail = { folders: page.folders?.map(folderJson), cursor: page.cursor ?? null };
  const body =
    values === undefined
      ? JSON.stringify({ keys: keys.map((key, at) => listedJson(key, metadata?.[at])), ...tail })
      : await listBody("keys", keys.entries(), ([at, key]) => foundJson(key, values[at]), tail);
  exchange.respond(200, headers, body);
}

/**
 * A read of the empty key has the path of a listing, and so has one of `.`, which URL libraries normalise. A program
 * that looks up a session id from a cookie must not get all session ids. So a listing needs a parameter that no read
 * takes.
 */
function mayBeRead(query: string): boolean {
  const ofReads: readonly string[] = KEY_OPERATIONS.get.query;
  return new URLSearchParams(query).keys().every((name) => ofReads.includes(name));
}

/** A read can look exactly like that client's first page, so the page has only a cursor, which no read would follow. */
function checkIsOlderClient(request: Exchange["request"], query: string): void {
  const names = new URLSearchParams(query);
  if (names.has("timeout") && !names.has("at") && mayBeOlderClient(request)) return;
  throw new KvError("key-invalid", "the path has no key; to list the bucket, add ?prefix=");
}

/**
 * The client and `kv` of 0.12.0 list a whole bucket with only `timeout`, and send no header of their own. Most HTTP
 * libraries send `User-Agent` or `Accept`, and Python's `http.client` refuses compression. `node:http` differs only in
 * that it capitalises `Host`, which a proxy may do too.
 */
function mayBeOlderClient({ headers, rawHeaders }: Exchange["request"]): boolean {
  if ((headers["user-agent"] ?? headers.accept) !== undefined) return false;
  if (headers["accept-encoding"] === "identity") return false;
  return rawHeaders[0] === "host" || hasProxyHeader(headers);
}

/** @throws KvError `parameter-invalid` if the parameters contradict each other */
function selectionOf(parameters: ReturnType<typeof parseQuery>): KeySelection {
  // `from` is like `start`, but only for the first page of an ascending listing; `start` is repeated with each cursor.
  const { prefix = EMPTY_BYTES, from, start = from, end, reverse, cursor } = parameters;
  if (from !== undefined && cursor !== undefined) {
    throw invalid("from cannot be combined with cursor: use from for the first page only");
  }
  // `start` defaults to `from`, so they differ only if both were given.
  if (from !== undefined && (start !== from || reverse)) {
    throw invalid("from cannot be combined with start or reverse: use start and end");
  }
  for (const name of ["from", "start", "end"] as const) {
    if (beginsWith(parameters[name] ?? prefix, prefix)) continue;
    throw invalid(
      `the key in the parameter '${name}' must begin with the value of the parameter 'prefix'`,
    );
  }
  if (start !== undefined && end !== undefined && compareBytes(start, end) > 0) {
    throw invalid("start is above end: start is the lower bound, even with reverse");
  }
  return { prefix, start, end, reverse };
}

function checkCount(parameters: ReturnType<typeof parseQuery>): void {
  const others = ["values", "metadata", "delimiter", "limit"] as const;
  const other = others.find((name) => parameters[name]);
  if (other !== undefined)
    throw invalid(`count cannot be combined with ${other}: a count returns only a number`);
}

function invalid(detail: string): KvError {
  return new KvError("parameter-invalid", detail);
}

function folderJson(folder: Uint8Array): object {
  const text = textOf(folder);
  return text === undefined ? { prefix64: base64url(folder) } : { prefix: text };
}

function listedJson(key: Key, metadata: ListedMetadata | undefined): object {
  return metadata === undefined
    ? keyJson(key)
    : Object.assign(keyJson(key), metadataJson(metadata));
}

function foundJson(key: Key, found: ReadResult | undefined): object {
  const json: EntryJson = keyJson(key);
  if (found !== undefined) addValue(json, found);
  // The causal context, which the client sends with its next write of the key.
  json.context = found?.context;
  return json;
}
