import { isBytes } from "../arguments.ts";
import { fromBase64 } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import { fieldsOf, jsonOf, textIn } from "../../core/encoding/json-fields.ts";
import {
  problemOf,
  quorumOf,
  refusalOf,
  textOf,
  type HttpResponse,
  type JsonObject,
  type QuorumFacts,
  type Refusal,
} from "./response.ts";
import { readable, type HasNone, type HasSeveral, type HasValue } from "./readable.ts";

/** The type of a value that was stored without one. */
export const UNTYPED = "application/octet-stream";

/** The result of a read. Only buckets in mode `siblings` return the kind `siblings`, or a context. */
export type ReadResult = Found | Conflict | Absent;

interface Read {
  /**
   * The causal context: an opaque token for the versions that this read returned. A write that sends it back supersedes
   * exactly those versions. undefined unless the bucket's mode is `siblings`.
   */
  readonly context: string | undefined;
}

/** One value. */
export interface Found extends Read, HasValue {
  readonly kind: "value";
  readonly value: Uint8Array;
  readonly contentType: string | undefined;
  readonly contentEncoding: string | undefined;
  readonly etag: string | undefined;
  /** ISO 8601. From `get`, the resolution is one second. */
  readonly lastModified: string | undefined;
  /** ISO 8601; undefined: the value does not expire. */
  readonly expiresAt: string | undefined;
  /** Set for a held lock, leadership or registration. */
  readonly lease?: true | undefined;
  /** From `get` and `batch` in mode `siblings`: the `version` that the value would have among siblings. */
  readonly version?: string | undefined;
  readonly writeId: string | undefined;
  readonly quorum: QuorumFacts;
}

/** Concurrent writes, none of which had seen the others, for the caller to merge. */
export interface Conflict extends Read, HasSeveral {
  readonly kind: "siblings";
  /** Two or more, the newest first. */
  readonly siblings: readonly Sibling[];
  /** One ETag for all of them together. */
  readonly etag: string | undefined;
  readonly quorum: QuorumFacts;
}

/** R replicas responded, and none has a value. */
export interface Absent extends Read, HasNone {
  readonly kind: "absent";
  /** The key was deleted. Becomes false once the tombstone is garbage-collected. */
  readonly deleted: boolean;
  /** Why there is no value, in human-readable form. */
  readonly detail: string;
  /** Write id of the delete, or of the touch in a batch. */
  readonly writeId: string | undefined;
  /** Only for a touch in a batch, as in the result of `touch`. */
  readonly outcome?: "unknown";
}

/** What one write stored, as a merge receives it. */
export interface SiblingContent extends HasValue {
  readonly value: Uint8Array;
  readonly contentType: string | undefined;
  readonly contentEncoding: string | undefined;
}

export interface Sibling extends SiblingContent {
  /** Identifies it among its siblings. */
  readonly version: string;
  readonly lastModified: string;
  readonly expiresAt: string | undefined;
  readonly writeId: string;
}

export function interpretReading(response: HttpResponse): { readonly value: ReadResult } | Refusal {
  const { status, headers, body } = response;
  const quorum = quorumOf(response);
  const context = headers.get("kv-context");
  if (status === 200 && quorum !== undefined) {
    const value = readable<Found>({
      kind: "value",
      value: body,
      contentType: headers.get("content-type"),
      contentEncoding: headers.get("content-encoding"),
      etag: headers.get("etag"),
      lastModified: isoOf(headers.get("last-modified")),
      expiresAt: headers.get("kv-expires-at"),
      writeId: headers.get("kv-write-id"),
      context,
      quorum,
    });
    return {
      value: withVersion(withLease(value, headers.has("kv-lease")), headers.get("kv-version")),
    };
  }
  if (status === 300 && quorum !== undefined) {
    const siblings = siblingsOf(jsonOf(body));
    const etag = headers.get("etag");
    if (siblings !== undefined) {
      return { value: readable<Conflict>({ kind: "siblings", siblings, etag, context, quorum }) };
    }
  }
  const problem = problemOf(response);
  if (problem?.get("code") !== "key-not-found") return refusalOf(response);
  return { value: absentIn(Object.fromEntries(problem), context) };
}

/** Only a lease gets the field, so that other results keep their shape. */
export function withLease<T extends Pick<Found, "lease">>(found: T, lease: unknown): T {
  return lease === true ? Object.assign(found, { lease }) : found;
}

/** Like {@link withLease}. */
export function withVersion(found: Found, version: string | undefined): Found {
  return version === undefined ? found : Object.assign(found, { version });
}

/** @returns undefined if the text is not a date. */
export function isoOf(httpDate = ""): string | undefined {
  const ms = Date.parse(httpDate);
  return Number.isNaN(ms) ? undefined : new Date(ms).toISOString();
}

/** Converts a `key-not-found` problem document into a read result, without the cost of an Error's stack trace. */
export function absentIn(problem: JsonObject, context: string | undefined): Absent {
  const detail = textOf(problem["detail"]) ?? textOf(problem["title"]) ?? "";
  const [deleted, writeId] = [problem["deleted"] === true, textOf(problem["writeId"])];
  return readable({ kind: "absent", deleted, detail, writeId, context });
}

/** Converts a `key-not-found` error into a read result. */
export function absentOf({ data, message }: KvError, context: string | undefined): Absent {
  const { deleted = false, writeId } = data;
  return readable({ kind: "absent", deleted, detail: message, writeId, context });
}

/** @throws KvError `answer-invalid` if the ETag is missing: nodes send one with every value */
export function etagOf({ etag }: Found | Conflict): string {
  if (etag !== undefined) return etag;
  const detail = "the response has a value but no ETag; check whether a proxy removes the header";
  throw new KvError("answer-invalid", detail);
}

export function isSame(seen: ReadResult, now: ReadResult): boolean {
  if (seen.kind === "absent" || now.kind === "absent") return seen.kind === now.kind;
  return seen.etag === now.etag;
}

/** The key's values: none, one, or several siblings. */
export function contentsOf(reading: ReadResult): readonly (Found | Sibling)[] {
  switch (reading.kind) {
    case "siblings":
      return reading.siblings;
    case "value":
      return [reading];
    case "absent":
      return [];
  }
}

/** @returns undefined unless `items` is a valid list of siblings. */
export function siblingsOf(items: unknown): readonly Sibling[] | undefined {
  if (!Array.isArray(items) || items.length < 2) return undefined;
  const siblings = items.map(siblingOf);
  return siblings.every((sibling) => sibling !== undefined) ? siblings : undefined;
}

function siblingOf(item: unknown): Sibling | undefined {
  const fields = fieldsOf(item);
  if (fields === undefined) return undefined;
  const text = (name: string): string | undefined => textIn(fields, name);
  const [version, lastModified, writeId] = [text("version"), text("lastModified"), text("writeId")];
  const encoded = fields.get("value");
  const value = typeof encoded === "string" ? fromBase64(encoded) : encoded;
  if (version === undefined || lastModified === undefined || writeId === undefined)
    return undefined;
  if (!isBytes(value)) return undefined;
  return readable({
    version,
    value,
    contentType: text("contentType") ?? UNTYPED,
    contentEncoding: text("contentEncoding"),
    lastModified,
    expiresAt: text("expiresAt"),
    writeId,
  });
}
