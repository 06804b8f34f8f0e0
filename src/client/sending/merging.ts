// Of the unconditional puts that wait for a key, only the last is sent. Its acknowledgement also answers the others, and
// the gets between and after them.
//
// Invariant: every merged call was made before that put's first attempt was sent, and is answered after its commit. So
// they can all take effect at that commit, in their order. Three rules protect this:
//
// - No call joins a put in flight. Suppose that the put has been applied, and another client has overwritten it and got
//   its acknowledgement: a get that joined now would return a stale value.
// - A superseded put never leaves the client. Otherwise its retry could undo the last one.
// - A put is superseded only if the nodes would have accepted it. It has the options of the last one or another valid TTL, and is no
//   larger than that one, or than a value that they have accepted for the key. Otherwise a get could return a value
//   that the bucket does not allow.
import { copyBytes } from "../../core/encoding/bytes.ts";
import { Buffer } from "../../core/encoding/native/buffer.ts";
import { KvError } from "../../core/errors.ts";
import { msOfTimestamp } from "../../core/hlc.ts";
import { timestampOfEtag } from "../../core/version/etag.ts";
import { TTL_SECONDS_MAX, ttlMsOf } from "../../core/version/version.ts";
import { readable } from "../responses/readable.ts";
import { UNTYPED, type Found } from "../responses/reading.ts";
import type { WriteResult } from "../responses/results.ts";
import { textBytes } from "../text-bytes.ts";
import type { Call } from "./call.ts";
import type { Lane } from "./order/lane.ts";
import { finalError } from "./retries.ts";
import { Ticket, type MergedCalls } from "./ticket.ts";

/** A put that the nodes refuse returns the others to their lane, so this limits the work for each refusal. */
const MERGED_MAX = 1_024;

type Written = Omit<WriteResult, "attempts" | "writeId">;

/** Whether the next call on the key can be merged with this one. */
export function canMerge(put: Ticket, lane: Lane): boolean {
  const [next] = lane.followers();
  return next?.waiter instanceof Ticket && startsMerge(put) && joins(put.original, next.waiter);
}

/**
 * @param put has its turn in `lane`, and has not been sent
 * @param bytesMax the largest value that its request has room for
 * @returns undefined if no call can be merged with it
 */
export function mergedWith(put: Ticket, lane: Lane, bytesMax: number): MergedCalls | undefined {
  if (!startsMerge(put)) return undefined;
  const members = [put];
  let last = put;
  for (const { waiter: next } of lane.followers()) {
    if (!(next instanceof Ticket) || members.length >= MERGED_MAX || !joins(put.original, next))
      break;
    if (next.original.mergeable?.op === "put") {
      const [superseded, bytes] = [valueBytesOf(last.original), valueBytesOf(next.original)];
      if (bytes > bytesMax || superseded > Math.max(bytes, lane.acceptedBytes)) break;
      last = next;
    }
    members.push(next);
  }
  return members.length === 1 ? undefined : { members, last };
}

/** A put in a `siblings` bucket replaces nothing. */
function startsMerge({ original, site }: Ticket): boolean {
  return (
    original.mergeable?.op === "put" && site.router.keyWritesOf(original.target) === "concurrent"
  );
}

function joins(put: Call<unknown>, { original: next, isAborted }: Ticket): boolean {
  const [one, other] = [put.mergeable, next.mergeable];
  if (one?.op !== "put" || other === undefined || isAborted) return false;
  if (other.op === "get") return one.quorum === undefined && next.timeoutMs >= put.timeoutMs;
  return (
    other.quorum === one.quorum &&
    (other.ttlSeconds === one.ttlSeconds ||
      (isValidTtl(one.ttlSeconds) && isValidTtl(other.ttlSeconds))) &&
    next.timeoutMs === put.timeoutMs &&
    next.headers["content-type"] === put.headers["content-type"] &&
    next.headers["content-encoding"] === put.headers["content-encoding"] &&
    (next.batchable === undefined) === (put.batchable === undefined)
  );
}

/** A cache that writes with an absolute expiry has another TTL each time. */
function isValidTtl(seconds: unknown): boolean {
  return typeof seconds === "number" && seconds >= 1 && seconds <= TTL_SECONDS_MAX;
}

export function valueBytesOf({ body = "" }: Call<unknown>): number {
  return Buffer.byteLength(body);
}

/**
 * The result of each member, after the last put has been acknowledged.
 * @returns undefined if it replaced nothing, because the bucket has become a `siblings` bucket
 */
export function mergedResults(
  { members, last }: MergedCalls,
  value: unknown,
): unknown[] | undefined {
  const written = value as Written;
  if (written.context !== undefined) return undefined;
  const { quorum } = written;
  let put = last;
  let etag: string | undefined;
  let times = timesOf(last.original, written);
  return members.map((member) => {
    if (member.original.mergeable?.op === "put") {
      if (ttlOf(member.original) !== ttlOf(put.original)) times = timesOf(member.original, written);
      put = member;
      // No version has a superseded put's ETag, so a condition on it fails, as it would after the last put.
      etag = put === last ? written.etag : `"superseded:${put.original.writeId}"`;
      const expiry = times.expiresAt !== undefined && { expiresAt: times.expiresAt };
      return put === last ? written : { etag, context: undefined, quorum, ...expiry };
    }
    const { body = "", headers, writeId } = put.original;
    return readable<Found>({
      kind: "value",
      value: typeof body === "string" ? textBytes(body) : copyBytes(body),
      contentType: headers["content-type"] ?? UNTYPED,
      contentEncoding: headers["content-encoding"],
      etag,
      lastModified: times.lastModified,
      expiresAt: times.expiresAt,
      writeId,
      context: undefined,
      quorum,
    });
  });
}

function ttlOf({ mergeable }: Call<unknown>): number | null | undefined {
  return mergeable?.op === "put" ? mergeable.ttlSeconds : undefined;
}

/** As a read would report them. An ETag has its version's timestamp, from which a TTL counts. */
function timesOf(
  put: Call<unknown>,
  { etag = "", expiresAt }: Written,
): Pick<Found, "lastModified" | "expiresAt"> {
  const timestamp = timestampOfEtag(etag);
  if (timestamp === undefined) return { lastModified: undefined, expiresAt };
  const ms = msOfTimestamp(timestamp);
  const ttlSeconds = ttlOf(put);
  const isoAt = (at: number): string => new Date(at).toISOString();
  return {
    lastModified: isoAt(ms - (ms % 1_000)),
    expiresAt: ttlSeconds ? isoAt(ms + ttlMsOf(Number(ttlSeconds))) : expiresAt,
  };
}

/**
 * The error of each member, after the last put has failed. undefined: the call takes its turn as if it had not been
 * merged. The puts share a failure of the cluster, but not a refusal of the last one's value. If the last put may have
 * been applied, a get before it cannot be sent, because it could see that later write.
 */
export function mergedErrors(
  { members, last }: MergedCalls,
  error: KvError,
): (KvError | undefined)[] {
  const mayBeApplied = error.outcome === "unknown";
  const isShared = mayBeApplied || error.retry !== "no";
  const lastAt = members.indexOf(last);
  return members.map(({ original: { writeId } }, at) => {
    if (at === lastAt) return error;
    if (at > lastAt || !isShared) return undefined;
    if (writeId !== undefined) return finalError(error, { writes: true, mayBeApplied, writeId });
    if (!mayBeApplied) return undefined;
    const detail = `the puts before and after this call on its key have an unknown outcome: ${error.message}`;
    return new KvError("read-unavailable", detail, {}, { cause: error });
  });
}
