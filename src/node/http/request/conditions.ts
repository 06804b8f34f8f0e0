import type { IncomingHttpHeaders } from "node:http";
import { KvError } from "../../../core/errors.ts";
import type { Condition } from "../../../core/version/strong/condition.ts";
import type { RequestHead } from "./request-head.ts";

// Conditional requests (RFC 9110, section 13). On a write, If-Match and If-None-Match become a condition that a
// `strong` bucket checks atomically. On a read, If-None-Match and If-Modified-Since decide between 200 and 304.

/** nginx's limit on one header. It also applies to conditions in a batch, so that they fit into a peer message. */
const ETAGS_LENGTH_MAX = 8 * 1024;
/** RFC 9110, section 8.8.3. An ETag of some other server may contain a comma. */
const ETAG = String.raw`(?:W/)?"[\x21\x23-\x7e\x80-\xff]*"`;
const EACH_ETAG = new RegExp(ETAG, "g");
const ETAGS = new RegExp(String.raw`^[ \t,]*${ETAG}(?:[ \t]*,[ \t,]*${ETAG})*[ \t,]*$`);
const TIME = String.raw`\d\d:\d\d:\d\d`;
/** Two of the three forms of an HTTP-date (RFC 9110, section 5.6.7): IMF-fixdate and that of RFC 850. */
const ZONED = new RegExp(
  String.raw`^[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} ${TIME} GMT$|^[A-Z][a-z]+day, \d\d-[A-Z][a-z]{2}-\d\d ${TIME} GMT$`,
);
/** The third form, that of asctime. It names no time zone and means GMT too. */
const UNZONED = new RegExp(String.raw`^[A-Z][a-z]{2} [A-Z][a-z]{2} [ \d]\d ${TIME} \d{4}$`);

/**
 * Rejects conditional headers that are valid only on a single-key write, so that they are never silently ignored.
 * Other routes call this. A read may have If-None-Match, which asks for a 304.
 * @throws KvError `conditional-needs-strong-bucket`
 */
export function rejectConditionalHeaders(request: RequestHead, kind: "read" | "write"): void {
  const { headers } = request;
  const names = ["if-match", "if-unmodified-since", ...(kind === "write" ? ["if-none-match"] : [])];
  const name = names.find((candidate) => headers[candidate] !== undefined);
  if (name === undefined) return;
  throw new KvError(
    "conditional-needs-strong-bucket",
    `the header '${name}' works only on writes of one key`,
  );
}

/**
 * The condition of a write. Whether the bucket supports conditions is checked elsewhere.
 * @throws KvError `conditional-needs-strong-bucket`, `header-invalid`
 */
export function conditionOf({ headers }: RequestHead): Condition | undefined {
  const { "if-match": ifMatch, "if-none-match": ifNoneMatch } = headers;
  // If-Unmodified-Since must be ignored beside If-Match (RFC 9110, section 13.1.4).
  if (headers["if-unmodified-since"] !== undefined && ifMatch === undefined) {
    const detail = "If-Unmodified-Since is too coarse for any bucket: use If-Match";
    throw new KvError("conditional-needs-strong-bucket", detail);
  }
  return parseCondition({ ifMatch, ifNoneMatch });
}

/** @throws KvError `header-invalid` */
export function parseCondition({
  ifMatch,
  ifNoneMatch,
}: Readonly<Record<"ifMatch" | "ifNoneMatch", string | undefined>>): Condition | undefined {
  if (ifMatch === undefined && ifNoneMatch === undefined) return undefined;
  return {
    // A weak ETag stays as it is and so never matches: the ETag of a stored version is strong.
    ifMatch: ifMatch === undefined ? undefined : parseEtags("If-Match", ifMatch),
    // Here weak ETags count like strong ones (RFC 9110, section 13.1.2).
    ifNoneMatch:
      ifNoneMatch === undefined
        ? undefined
        : parseEtags("If-None-Match", ifNoneMatch).map((etag) => etag.replace(/^W\//, "")),
  };
}

/**
 * A write that asks for a lease takes or renews a lock. Without a condition, it would overwrite the holder's lock.
 * @throws KvError `parameter-invalid`
 */
export function checkLeaseCondition(
  lease: boolean | undefined,
  condition: Condition | undefined,
): void {
  if (lease !== true || condition !== undefined) return;
  throw new KvError(
    "parameter-invalid",
    "lease needs a condition: send If-None-Match: * to acquire it, or If-Match to renew it",
  );
}

function parseEtags(name: string, text: string): readonly string[] {
  if (text.length > ETAGS_LENGTH_MAX) {
    throw new KvError("header-invalid", `${name} has more than ${ETAGS_LENGTH_MAX} characters`);
  }
  if (text.trim() === "*") return ["*"];
  if (ETAGS.test(text)) return text.match(EACH_ETAG) ?? [];
  throw new KvError("header-invalid", `${name} must be * or quoted ETags, separated by commas`);
}

export function isConditionalRead({ headers }: RequestHead): boolean {
  return headers["if-none-match"] !== undefined || ifModifiedSinceMs(headers) !== undefined;
}

/**
 * Whether the client already has this version. Its date is used only if it sent no ETag (RFC 9110, section 13.1.3).
 * @param fitsDate whether a client with this date has it; undefined if the response has no `Last-Modified`
 */
export function clientHasVersion(
  { headers }: RequestHead,
  etag: string,
  fitsDate?: (sinceMs: number) => boolean,
): boolean {
  const header = headers["if-none-match"];
  if (header === undefined) {
    const sinceMs = ifModifiedSinceMs(headers);
    return sinceMs !== undefined && fitsDate?.(sinceMs) === true;
  }
  // Splitting at commas may break another server's ETag, but that could not have matched anyway.
  return header.split(",").some((candidate) => {
    const tag = candidate.trim();
    return tag === "*" || tag === etag || tag === `W/${etag}`;
  });
}

/** An invalid date is ignored (RFC 9110, section 13.1.3). */
function ifModifiedSinceMs({
  "if-modified-since": since,
}: IncomingHttpHeaders): number | undefined {
  return since === undefined ? undefined : parseHttpDate(since);
}

/** @returns ms since 1970; undefined if the text is not an HTTP date */
export function parseHttpDate(text: string): number | undefined {
  const hasZone = ZONED.test(text);
  if (!hasZone && !UNZONED.test(text)) return undefined;
  const ms = Date.parse(hasZone ? text : `${text} GMT`);
  return Number.isNaN(ms) ? undefined : ms;
}
