import { fromBase64url, EMPTY_BYTES, latin1 } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import { parseBucketName, parseKey, type BucketName, type Key } from "../../../core/ids.ts";

// Parses the request target, which is the path and query of the request line, into a bucket and a key. A key is bytes:
// it is percent-encoded under /v1/kv/, and base64url under /v1/kv64/.

export interface KeyTarget {
  readonly bucket: BucketName;
  readonly key: Key;
  readonly query: string;
}

const KV = "/v1/kv/";
const KV64 = "/v1/kv64/";

const ABSOLUTE_FORM = /^https?:\/\/[^/?#]+(?=\/)/i;

/** Also accepts the absolute form, which is meant for proxies (RFC 9112, 3.2.2); its host is ignored. */
export function originForm(url: string): string {
  return url.startsWith("/") ? url : url.replace(ABSOLUTE_FORM, "");
}

/** Splits at the first "?": the query may contain more question marks. */
export function splitTarget(url: string): { readonly path: string; readonly query: string } {
  const queryAt = url.indexOf("?");
  if (queryAt < 0) return { path: url, query: "" };
  return { path: url.slice(0, queryAt), query: url.slice(queryAt + 1) };
}

/** `/v1/kv/{bucket}/`: what would be the empty key is the bucket's listing. */
export function isListTarget(url: string): boolean {
  const { path } = splitTarget(url);
  return path.startsWith(KV) && path.indexOf("/", KV.length) === path.length - 1;
}

export function parseListTarget(url: string): { bucket: BucketName; query: string } {
  const { path, query } = splitTarget(url);
  return { bucket: parseBucketName(path.slice(KV.length, -1)), query };
}

export function parseChangesTarget(url: string): { bucket: BucketName; query: string } {
  const { path, query } = splitTarget(url);
  return { bucket: parseBucketName(path.slice("/v1/changes/".length)), query };
}

/** @throws KvError `bucket-name-invalid`, `key-invalid`, `route-not-found` */
export function parseKeyTarget(url: string): KeyTarget {
  const { path, query } = splitTarget(url);
  const encoded64 = path.startsWith(KV64);
  const bucketAt = encoded64 ? KV64.length : KV.length;
  const keyAt = path.indexOf("/", bucketAt) + 1;
  if (keyAt === 0)
    throw new KvError(
      "route-not-found",
      "the path has no slash after the bucket name: use /v1/kv/{bucket}/{key} for one key, or /v1/kv/{bucket}/ to list the keys",
    );
  const bucket = parseBucketName(path.slice(bucketAt, keyAt - 1));
  const rest = path.slice(keyAt);
  return { bucket, key: parseKey(encoded64 ? base64urlKey(rest) : percentKey(rest)), query };
}

function base64urlKey(text: string): Uint8Array {
  const bytes = fromBase64url(text);
  if (bytes === undefined)
    throw new KvError(
      "key-invalid",
      "the key is not unpadded base64url, which paths under /v1/kv64/ require",
    );
  return bytes;
}

function percentKey(text: string): Uint8Array {
  const bytes = percentBytes(text);
  if (bytes === undefined) {
    throw new KvError(
      "key-invalid",
      "each '%' in the key must be followed by two hexadecimal digits; write a percent sign itself as %25",
    );
  }
  // Proxies and URL libraries do not pass %00 on reliably.
  if (bytes.includes(0)) {
    throw new KvError("key-invalid", "a key with a NUL byte must be written as /v1/kv64/…");
  }
  if (hasDotSegment(bytes)) {
    throw new KvError(
      "key-invalid",
      "a key with a path segment '.' or '..' must be written as /v1/kv64/…, because clients and proxies rewrite such paths",
    );
  }
  return bytes;
}

const SLASH = 0x2f;
const DOT = 0x2e;
const PERCENT = 0x25;

function hasDotSegment(bytes: Uint8Array): boolean {
  if (!bytes.includes(DOT)) return false;
  let start = 0;
  while (start <= bytes.length) {
    const slash = bytes.indexOf(SLASH, start);
    const end = slash < 0 ? bytes.length : slash;
    const segment = bytes.subarray(start, end);
    if ((segment.length === 1 || segment.length === 2) && segment.every((byte) => byte === DOT)) {
      return true;
    }
    start = end + 1;
  }
  return false;
}

/**
 * Decodes a query value as `application/x-www-form-urlencoded`, which standard encoders produce: `+` is a space.
 * @returns undefined for a `%` without two digits
 */
export function queryBytes(text: string): Uint8Array | undefined {
  return percentBytes(text.replaceAll("+", " "));
}

/**
 * Decodes percent-encoding to bytes, without assuming a character encoding.
 * @returns undefined for a `%` without two digits
 */
export function percentBytes(text: string): Uint8Array | undefined {
  // Each character of a request target stands for one byte.
  if (!text.includes("%")) return latin1(text);
  const decoded = new Uint8Array(text.length);
  let length = 0;
  for (let at = 0; at < text.length; at++) {
    let byte = text.charCodeAt(at);
    if (byte === PERCENT) {
      const digits = text.slice(at + 1, at + 3);
      if (!/^[0-9a-fA-F]{2}$/.test(digits)) return undefined;
      byte = Number.parseInt(digits, 16);
      at += 2;
    }
    decoded[length] = byte;
    length += 1;
  }
  return length === 0 ? EMPTY_BYTES : decoded.slice(0, length);
}
