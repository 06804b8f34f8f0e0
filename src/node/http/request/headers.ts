import { KvError, excerpt } from "../../../core/errors.ts";
import { parseWriteId, type WriteId } from "../../../core/ids.ts";
import { checkContentHeader } from "../../../core/version/content-header.ts";
import type { RequestHead } from "./request-head.ts";

// Parses the KV-* headers of all routes, and those that are stored with a value.

/**
 * The known KV headers; any other is rejected, never ignored. A client may send the same set with every request, and
 * they have no effect where they do not apply. A batch is the exception: it has no session and takes contexts per
 * operation, so it must not appear to honour these headers.
 */
const KV_HEADERS = {
  any: new Set([
    "kv-request-id",
    "kv-session",
    "kv-write-id",
    "kv-attempt",
    "kv-context",
    "kv-after",
  ]),
  batch: new Set(["kv-request-id", "kv-write-id", "kv-attempt"]),
} as const satisfies Readonly<Record<string, ReadonlySet<string>>>;
const ATTEMPT_MAX = 1_000;
const REQUEST_ID = /^[A-Za-z0-9._:-]{1,64}$/;

/** @throws KvError `header-invalid` for a KV header that is not known here */
export function checkKvHeaders(request: RequestHead, kind: keyof typeof KV_HEADERS = "any"): void {
  const known: ReadonlySet<string> = KV_HEADERS[kind];
  const raw = request.rawHeaders;
  for (let i = 0; i < raw.length; i += 2) {
    const name = raw[i] ?? "";
    if (!mayBeKvHeader(name)) continue;
    const lower = name.toLowerCase();
    if (lower.startsWith("kv-") && !known.has(lower)) {
      throw new KvError("header-invalid", `this request does not take the header ${excerpt(name)}`);
    }
  }
}

/** Whether the name begins with "k?-" or "K?-". This saves making a lower-case copy of every name. */
function mayBeKvHeader(name: string): boolean {
  return name.length >= 3 && (name.charCodeAt(0) | 0x20) === 0x6b && name.charCodeAt(2) === 0x2d;
}

/**
 * A client that resumes an upload sends only the rest of a value, which would replace the whole value.
 * @throws KvError `header-invalid`
 */
export function rejectPartialWrite({ headers }: RequestHead): void {
  if (headers["content-range"] !== undefined) {
    throw new KvError("header-invalid", "Content-Range is not supported: send the complete value");
  }
}

/** The client's request id, if it is valid. It appears in the response and in log lines. */
export function requestIdOf(request: RequestHead): string | undefined {
  const header = request.headers["kv-request-id"];
  return typeof header === "string" && REQUEST_ID.test(header) ? header : undefined;
}

export function writeIdOf(request: RequestHead): WriteId | undefined {
  const header = request.headers["kv-write-id"];
  return header === undefined ? undefined : parseWriteId(String(header));
}

/** The causal context: what the client has seen of the key. The coordinator checks whether the token is valid. */
export function contextOf(request: RequestHead): string | undefined {
  const header = request.headers["kv-context"];
  return header === undefined ? undefined : String(header);
}

/** The session token: what the client has seen so far, of any key. */
export function sessionOf(request: RequestHead): string | undefined {
  const header = request.headers["kv-session"];
  return header === undefined ? undefined : String(header);
}

/** Which attempt of a write this is, by the client's count. A retry has a number above 1. */
export function attemptOf(request: RequestHead): number {
  const header = request.headers["kv-attempt"];
  return header === undefined ? 1 : parseAttempt("KV-Attempt", String(header));
}

/** @throws KvError `header-invalid` */
export function parseAttempt(name: string, text: string): number {
  const attempt = Number(text);
  if (/^[1-9]\d{0,3}$/.test(text) && attempt <= ATTEMPT_MAX) return attempt;
  throw new KvError("header-invalid", `${name} must be a whole number from 1 to ${ATTEMPT_MAX}`);
}

/** A header that is stored with the value. */
export function contentHeaderOf(
  request: RequestHead,
  name: "content-type" | "content-encoding",
): string | undefined {
  const header = request.headers[name];
  if (header !== undefined) checkContentHeader(name, header);
  return header;
}
