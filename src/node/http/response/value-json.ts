import { base64 } from "../../../core/encoding/bytes.ts";
import { msOfTimestamp } from "../../../core/hlc.ts";
import type { ListedMetadata } from "../../../core/listing/listed-metadata.ts";
import { etagOf } from "../../../core/version/etag.ts";
import type { ReadResult } from "../../../ports/operations.ts";
import { isoTime } from "./iso-time.ts";
import { textOf } from "./key-json.ts";
import { isConflict, siblingsEtag, siblingsJson } from "./sibling-responses.ts";
import { leaseFlagOf } from "../../../core/version/strong/lease.ts";

// Values as JSON, for the responses that have many keys: batches, listings and the change feed.

/**
 * One entry of a response that contains several keys. It may have any field. Those in `AddedField` are named so that
 * `json.etag = …` compiles under `noPropertyAccessFromIndexSignature`.
 */
export type EntryJson = Record<string, unknown> & Partial<Record<AddedField, unknown>>;
type AddedField =
  | "value"
  | "value64"
  | "siblings"
  | "contentType"
  | "contentEncoding"
  | "etag"
  | "writeId"
  | "lastModified"
  | "expiresAt"
  | "lease"
  | "version"
  | "context"
  | "quorum";

/**
 * Adds a key's value and metadata, or its siblings, to an entry.
 *
 * @returns false if the key has no value
 */
export function addValue(
  json: EntryJson,
  found: Pick<ReadResult, "version" | "expired" | "siblings">,
): boolean {
  if (isConflict(found)) {
    json.siblings = siblingsJson(found);
    json.etag = siblingsEtag(found);
    return true;
  }
  const { version, expired } = found;
  if (version?.content === undefined || expired) return false;
  const { content, timestamp, expiresAt, writeId } = version;
  const { value, contentType, contentEncoding } = content;
  const text = textOf(value);
  if (text === undefined) json.value64 = base64(value);
  else json.value = text;
  if (contentType !== undefined) json.contentType = contentType;
  if (contentEncoding !== undefined) json.contentEncoding = contentEncoding;
  json.etag = etagOf(version);
  json.writeId = writeId;
  json.lastModified = isoTime(msOfTimestamp(timestamp));
  if (expiresAt !== undefined) json.expiresAt = isoTime(expiresAt);
  if (leaseFlagOf(version)) json.lease = true;
  return true;
}

/** A listed key's metadata. Siblings have no common type or expiry, so only their number and total size are given. */
export function metadataJson({ versions, valueBytes: size }: ListedMetadata): object {
  const [version] = versions;
  if (version === undefined || versions.length > 1) return { size, siblingCount: versions.length };
  const { content, expiresAt, timestamp } = version;
  return {
    size,
    contentType: content?.contentType,
    contentEncoding: content?.contentEncoding,
    lastModified: isoTime(msOfTimestamp(timestamp)),
    expiresAt: expiresAt === undefined ? undefined : isoTime(expiresAt),
    lease: leaseFlagOf(version),
  };
}
