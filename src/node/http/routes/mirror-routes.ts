import { mayReadAll } from "../../../core/access/permissions.ts";
import { base64, base64url, fromBase64url } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import { msOfTimestamp, timestampOfMs, type HlcTimestamp } from "../../../core/hlc.ts";
import {
  parseBucketName,
  parseKey,
  type BucketName,
  type Key,
  type WriteId,
} from "../../../core/ids.ts";
import { siteReport } from "../../../core/mirror/site-report.ts";
import { traceFields } from "../../../core/trace-context.ts";
import { findRecent } from "../../../core/version/recent-writes.ts";
import type { KvRecord } from "../../../core/version/record.ts";
import { writeIdHash } from "../../../core/version/write-identity.ts";
import {
  MIRROR_CONTENT_TYPE,
  MIRROR_REQUEST_BYTES_MAX,
  type MirrorDifference,
} from "../../../ports/mirrors.ts";
import type { LogFields } from "../../../ports/telemetry.ts";
import { readableBucket, type ReadableBucket } from "../access/granted.ts";
import type { Exchange } from "../exchange.ts";
import { readBody } from "../request-body.ts";
import { rejectConditionalHeaders } from "../request/conditions.ts";
import { checkDigests } from "../request/digests.ts";
import { checkMirrorAction, checkSiteAction } from "../request/mirror-action.ts";
import { checkKvHeaders } from "../request/headers.ts";
import { parseQuery } from "../request/parameters.ts";
import { splitTarget } from "../request/target.ts";
import { listBody } from "../response/list-body.ts";
import { parseConfigRequest, readJson } from "./config-request.ts";
import { respondJson } from "./node-routes.ts";
import type { RouteModules } from "./route.ts";
import { isLease } from "../../../core/version/strong/lease.ts";

// The routes under /v1/mirrors (docs/design/015-mirrors.md). Operators manage mirrors here, and the other site fetches
// changes here.

const PREFIX = "/v1/mirrors/";

/** `GET | POST /v1/mirrors` */
export async function handleMirrors(exchange: Exchange, modules: RouteModules): Promise<void> {
  if (exchange.request.method === "POST") return changeMirrors(exchange, modules);
  // Called only to validate the query and the headers.
  parseConfigRequest(exchange);
  // Monitoring must work even when the byte budget for responses is exhausted.
  exchange.exemptFromBudget();
  const all = await modules.mirrors.list();
  const { access } = exchange;
  // The user may have been removed or restricted during the wait.
  access.recheck();
  respondJson(exchange, {
    mirrors: all.filter(({ bucket }) => mayReadAll(access.user, parseBucketName(bucket))),
  });
}

async function changeMirrors(exchange: Exchange, modules: RouteModules): Promise<void> {
  const { mirrors, operations } = modules;
  const { access, request, sentAfter } = exchange;
  access.authorize({ role: "operator" });
  checkKvHeaders(request);
  // Called only to reject unsupported parameters.
  parseQuery(splitTarget(request.url ?? "").query, "config");
  rejectConditionalHeaders(request, "write");
  const action = await readJson(exchange, "request-invalid");
  checkSiteAction(action);
  if (action.action === "list-peer")
    return respondJson(exchange, { buckets: await mirrors.peerBuckets(action.peerUrls) });
  const buckets = [...new Set(action.buckets)].map(parseBucketName);
  // Refuse a request that waited in a stalled process, and may have been meant for an earlier bucket of the same name.
  await Promise.all(
    buckets.map((bucket) => operations.checkNotDelayed({ bucket, sentAfter, arrival: exchange })),
  );
  // Both remaining actions go here: `promote`, which makes this site accept the writes, and `cancel-promotion`.
  const statuses = await mirrors.promote(buckets, action);
  logChange(exchange, modules, { change: action });
  respondJson(exchange, { mirrors: statuses });
}

/** `GET | POST | DELETE /v1/mirrors/{bucket}` */
export async function handleMirror(exchange: Exchange, modules: RouteModules): Promise<void> {
  const { mirrors } = modules;
  const { method } = exchange.request;
  const isRead = method === "GET" || method === "HEAD";
  const { bucket, query } = authorizedTarget(exchange, isRead ? "reader" : "operator");
  parseQuery(query, "config");
  if (isRead) return respondJson(exchange, await mirrors.status(bucket));
  rejectConditionalHeaders(exchange.request, "write");
  const sent = { bucket, sentAfter: exchange.sentAfter, arrival: exchange };
  // As in `changeMirrors`, a change must not reach a newer bucket of the same name.
  if (method === "DELETE") {
    await modules.operations.checkNotDelayed(sent);
    await mirrors.remove(bucket);
    logChange(exchange, modules, { bucket, change: { action: "remove" } });
    return exchange.respond(204, []);
  }
  const action = await readJson(exchange, "request-invalid");
  checkMirrorAction(action);
  await modules.operations.checkNotDelayed(sent);
  const status = await mirrors.apply(bucket, action);
  // Log the stored URLs instead of the requested ones, which may contain credentials.
  logChange(exchange, modules, { bucket, change: { ...action, peerUrls: status.peerUrls } });
  respondJson(exchange, status);
}

/** `GET /v1/mirrors/{bucket}/differences?after=` */
export async function showDifferences(
  exchange: Exchange,
  { mirrors }: RouteModules,
): Promise<void> {
  const { bucket, query } = authorizedTarget(exchange, "operator", "/differences");
  const after = parseAfter(parseQuery(query, "differences").after);
  // Fail before the work if there is no byte budget for a large response.
  exchange.checkResponseBudget();
  const { compared, differences, hidden, next } = await mirrors.compare(bucket, after);
  // `hidden` counts the keys that were not compared, because their value has expired by only one site's clock.
  const rest = { compared, hidden, next: next === undefined ? null : base64url(next) };
  const body = await listBody("differences", differences, differenceJson, rest);
  exchange.respond(200, ["Content-Type", "application/json", "Cache-Control", "no-store"], body);
}

/** `GET /v1/mirrors/{bucket}/recent?since=&after=` */
export async function showRecentKeys(exchange: Exchange, { mirrors }: RouteModules): Promise<void> {
  const { bucket, query } = authorizedTarget(exchange, "operator", "/recent");
  const { since = "0", after } = parseQuery(query, "recent");
  if (!/^\d{1,13}$/.test(since))
    throw new KvError("parameter-invalid", "since must be a time in Unix milliseconds");
  exchange.checkResponseBudget();
  const page = await mirrors.recent(bucket, timestampOfMs(Number(since)), parseAfter(after));
  const keys = page.keys.map(({ key, version, writes }) => ({
    keyBase64: base64(key),
    writtenAtMs: msOfTimestamp(version.timestamp),
    writeId: version.writeId,
    deleted: version.content === undefined,
    writes,
  }));
  respondJson(exchange, { keys, next: page.next === undefined ? null : base64url(page.next) });
}

/**
 * `/v1/mirrors/{bucket}/replication`. With a POST, the other site fetches changes. With a GET, a client that knows
 * several sites (its option `sites`) asks whether this one accepts the bucket's writes.
 */
export async function handleReplication(exchange: Exchange, modules: RouteModules): Promise<void> {
  if (exchange.request.method === "GET") return showSite(exchange, modules);
  const { bucket, query } = authorizedTarget(exchange, "reader", "/replication");
  parseQuery(query, "plain");
  const request = await readBody(exchange, { bytesMax: MIRROR_REQUEST_BYTES_MAX });
  checkDigests(exchange.request, request);
  // One operation of the user's rate limit.
  exchange.access.charge(1);
  exchange.checkResponseBudget();
  const body = await modules.mirrors.serve(bucket, request, exchange.access.user);
  // Access and the byte budget may have changed during the read. `respond` checks them again only for a GET, but this
  // POST only reads too.
  exchange.access.recheck();
  exchange.checkResponseBudget();
  exchange.respond(200, ["Content-Type", MIRROR_CONTENT_TYPE, "Cache-Control", "no-store"], body);
}

async function showSite(exchange: Exchange, { operations, view }: RouteModules): Promise<void> {
  const { bucket, query } = targetOf(exchange, "/replication");
  exchange.access.authorize({ role: "reader", bucket, isAnyKey: true });
  checkKvHeaders(exchange.request);
  parseQuery(query, "plain");
  // Wait for the newest configuration, which may contain a failover. `not-applied` is a timeout's outcome.
  await operations.caughtUp("not-applied");
  respondJson(exchange, siteReport(view.clusterConfig, bucket, view.clusterId));
}

/** Checks that the user has the role for the whole bucket. */
function authorizedTarget(
  exchange: Exchange,
  role: "reader" | "operator",
  suffix = "",
): { readonly bucket: ReadableBucket; readonly query: string } {
  const target = targetOf(exchange, suffix);
  const bucket = readableBucket(exchange.access, target.bucket, role);
  checkKvHeaders(exchange.request);
  return { bucket, query: target.query };
}

/** Parses the bucket from the path, which ends with `suffix`. */
function targetOf(
  { request }: Exchange,
  suffix: string,
): { readonly bucket: BucketName; readonly query: string } {
  const { path, query } = splitTarget(request.url ?? "");
  return { bucket: parseBucketName(path.slice(PREFIX.length, path.length - suffix.length)), query };
}

function parseAfter(text: string | undefined): Key | undefined {
  if (text === undefined) return undefined;
  const bytes = fromBase64url(text);
  if (bytes !== undefined) return parseKey(bytes);
  throw new KvError("parameter-invalid", "after must be a key in unpadded base64url");
}

function logChange(
  { access, requestId, span, traceparent }: Exchange,
  { telemetry }: RouteModules,
  fields: LogFields,
): void {
  const request = { user: access.user.name, requestId, ...traceFields(span, traceparent) };
  telemetry.log.info({ audit: "mirror-changed", ...request, ...fields }, "a user changed a mirror");
}

function differenceJson({ key, local, peer }: MirrorDifference): object {
  return { keyBase64: base64(key), local: versionsJson(local), peer: versionsJson(peer, local) };
}

/**
 * @param local this site's record, given when `record` is the peer's. A version that is among its recent writes gets
 * `seenHere`: this site once had it too.
 */
function versionsJson(record: KvRecord | undefined, local?: KvRecord): readonly object[] {
  return (record?.versions ?? []).map((version) => {
    const { timestamp, writeId, content, expiresAt } = version;
    return {
      timestamp,
      writtenAtMs: msOfTimestamp(timestamp),
      writeId,
      deleted: content === undefined,
      valueBase64: content && base64(content.value),
      contentType: content?.contentType,
      contentEncoding: content?.contentEncoding,
      expiresAtMs: expiresAt,
      lease: record?.mode === "strong" && isLease(version),
      ...(isAmongRecentWrites(local, writeId, timestamp) && { seenHere: true }),
    };
  });
}

function isAmongRecentWrites(
  record: KvRecord | undefined,
  writeId: WriteId,
  timestamp: HlcTimestamp,
): boolean {
  if (!record?.recent) return false;
  return findRecent(record.recent, writeIdHash(writeId))?.timestamp === timestamp;
}
