import { base64 } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import { msOfTimestamp } from "../../../core/hlc.ts";
import { parseBucketName, type BucketName } from "../../../core/ids.ts";
import { etagOf } from "../../../core/version/etag.ts";
import { leaseFlagOf } from "../../../core/version/strong/lease.ts";
import type { HistoryScope, KeyVersion } from "../../../ports/history.ts";
import type { Exchange } from "../exchange.ts";
import { rejectConditionalHeaders } from "../request/conditions.ts";
import { checkKvHeaders } from "../request/headers.ts";
import { parseMoment, parseQuery, type Parameters } from "../request/parameters.ts";
import { splitTarget } from "../request/target.ts";
import { isoTime } from "../response/iso-time.ts";
import { quorumText } from "../response/key-headers.ts";
import { keyJson, textOf } from "../response/key-json.ts";
import { listBody } from "../response/list-body.ts";
import type { RouteModules } from "../routes/route.ts";
import { HistoryReader } from "./history-reader.ts";

const JSON_HEADERS = ["Content-Type", "application/json", "Cache-Control", "no-store"];

/** `/v1/history/{bucket}`: GET lists the versions of a key or a prefix, and DELETE purges them. */
export function handleHistory(exchange: Exchange, modules: RouteModules): Promise<void> {
  const { method, url = "" } = exchange.request;
  const { path, query } = splitTarget(url);
  const bucket = parseBucketName(path.slice("/v1/history/".length));
  return (method === "DELETE" ? purge : listVersions)(exchange, { bucket, query }, modules);
}

interface Target {
  readonly bucket: BucketName;
  readonly query: string;
}

async function listVersions(
  exchange: Exchange,
  { bucket, query }: Target,
  modules: RouteModules,
): Promise<void> {
  const { access, request } = exchange;
  access.authorize({ role: "reader", bucket });
  checkKvHeaders(request);
  rejectConditionalHeaders(request, "read");
  const parameters = parseQuery(query, "history");
  const scope = scopeOf(parameters);
  access.charge(1, scope.key === undefined ? "listing" : "general");
  const since = parseMoment("since", parameters.since);
  const now = isoTime(modules.dates.nowMs());
  const reader = new HistoryReader(exchange, { ...parameters, bucket, scope }, modules);
  const { page, cursor, timestamp } = await reader.versions(since);
  const body = await listBody("versions", page.versions, (one) => versionJson(one, parameters), {
    cursor,
    mode: modules.view.bucket(bucket)?.mode,
    since: timestamp && isoTime(msOfTimestamp(timestamp)),
    earliest: isoTime(page.earliestMs),
    now,
  });
  exchange.respond(200, [...JSON_HEADERS, "KV-Quorum", quorumText(page.quorum)], body);
}

async function purge(
  exchange: Exchange,
  { bucket, query }: Target,
  { dates, operations, requestTimeoutMaxMs }: RouteModules,
): Promise<void> {
  const { access, request, requestId, traceparent, span, user } = exchange;
  access.authorize({ role: "operator", bucket });
  checkKvHeaders(request);
  rejectConditionalHeaders(request, "write");
  const parameters = parseQuery(query, "purge");
  const { all = false, prefix, timeoutMs } = parameters;
  const scope = scopeOf(all ? { ...parameters, prefix: prefix ?? new Uint8Array() } : parameters);
  // An empty prefix mostly comes from an empty variable, and a purge cannot be undone.
  if (all !== (scope.prefix?.length === 0)) {
    const detail = "to purge the whole bucket's history, send all=true, and no key or prefix";
    throw new KvError("parameter-invalid", detail);
  }
  const purging = { requestId, traceparent, span, user, bucket, scope, timeoutMs };
  // Most purges end within one request, so that a caller who ignores the cursor rarely leaves one half done.
  const lastStartMs = dates.nowMs() + Math.min(timeoutMs ?? Infinity, requestTimeoutMaxMs) / 2;
  let [{ cursor }, purged] = [parameters, 0];
  do {
    access.recheck();
    const page = await operations.history.purge({ ...purging, cursor });
    purged += page.versions;
    cursor = page.cursor;
  } while (cursor !== undefined && dates.nowMs() < lastStartMs && !exchange.hasClientClosed);
  exchange.respond(200, [...JSON_HEADERS], JSON.stringify({ purged, cursor: cursor ?? null }));
}

function scopeOf({ key, prefix }: Pick<Parameters, "key" | "prefix">): HistoryScope {
  if (key !== undefined && prefix === undefined) return { key };
  if (prefix !== undefined && key === undefined) return { prefix };
  throw new KvError("parameter-invalid", "send exactly one of the parameters key and prefix");
}

function versionJson(
  { key, version, user, valueBytes, isCurrent, isValueDropped }: KeyVersion,
  { values }: Pick<Parameters, "values">,
): object {
  const { content, expiresAt, timestamp, writeId } = version;
  const json = {
    ...keyJson(key),
    etag: etagOf(version),
    writeId,
    lastModified: isoTime(msOfTimestamp(timestamp)),
    user,
    current: isCurrent || undefined,
  };
  if (content === undefined) return { ...json, deleted: true };
  if (isValueDropped === true) return { ...json, valueDropped: true };
  return {
    ...json,
    size: valueBytes,
    contentType: content.contentType,
    contentEncoding: content.contentEncoding,
    expiresAt: expiresAt === undefined ? undefined : isoTime(expiresAt),
    lease: leaseFlagOf(version),
    ...(values && valueJson(content.value)),
  };
}

function valueJson(value: Uint8Array): object {
  const text = textOf(value);
  return text === undefined ? { value64: base64(value) } : { value: text };
}
