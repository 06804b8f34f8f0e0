import { EMPTY_BYTES } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import type { Moment } from "../../../core/key-history/moment.ts";
import { msOfTimestamp, NO_TIMESTAMP } from "../../../core/hlc.ts";
import type { BucketName } from "../../../core/ids.ts";
import type { KeySnapshot } from "../../../ports/history.ts";
import type { ListResult, QuorumFacts, ReadResult } from "../../../ports/operations.ts";
import type { Exchange } from "../exchange.ts";
import { sessionOf } from "../request/headers.ts";
import { parseQuery } from "../request/parameters.ts";
import type { KeyTarget } from "../request/target.ts";
import { isoTime } from "../response/iso-time.ts";
import type { RouteModules } from "../routes/route.ts";
import { HistoryReader } from "./history-reader.ts";

// A get and a listing with `?at=`. They return the results of ordinary reads, so that their routes format both alike.

/** @throws KvError `key-not-found`, or as `HistoryOperations.snapshot` */
export async function readAt(
  exchange: Exchange,
  { bucket, key, query, at }: KeyTarget & { readonly at: Moment },
  modules: RouteModules,
): Promise<ReadResult> {
  rejectSession(exchange);
  const request = { ...parseQuery(query, "pastGet"), bucket, scope: { key }, values: true };
  const { page, timestamp } = await new HistoryReader(exchange, request, modules).snapshot(at);
  const [found] = page.keys;
  if (found !== undefined) return readingOf(found, page.quorum);
  // Even an absence is information, to which the user may have lost the right meanwhile.
  exchange.access.recheck();
  const time = isoTime(msOfTimestamp(timestamp ?? NO_TIMESTAMP));
  throw new KvError("key-not-found", `the key had no value at ${time}`);
}

export async function listAt(
  exchange: Exchange,
  {
    bucket,
    query,
    at,
  }: { readonly bucket: BucketName; readonly query: string; readonly at: Moment },
  modules: RouteModules,
): Promise<ListResult> {
  rejectSession(exchange);
  const parameters = parseQuery(query, "pastList");
  const request = { ...parameters, bucket, scope: { prefix: parameters.prefix ?? EMPTY_BYTES } };
  const { page, cursor } = await new HistoryReader(exchange, request, modules).snapshot(at);
  const { keys, quorum } = page;
  return {
    keys: keys.map(({ key }) => key),
    values: parameters.values ? keys.map((found) => readingOf(found, quorum)) : undefined,
    metadata: parameters.metadata
      ? keys.map(({ siblings, valueBytes, version }) => ({
          versions: version === undefined ? siblings : [version],
          valueBytes,
        }))
      : undefined,
    cursor: cursor ?? undefined,
    quorum,
  };
}

/** It has no causal context: a write must name the versions that the key has now. */
function readingOf({ version, siblings }: KeySnapshot, quorum: QuorumFacts): ReadResult {
  return { version, siblings, expired: false, context: undefined, quorum };
}

function rejectSession({ request }: Exchange): void {
  if (sessionOf(request) === undefined) return;
  throw new KvError("header-invalid", "a read with at is about the past, and takes no KV-Session");
}
