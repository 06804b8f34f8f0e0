import { UNTYPED } from "../../client/responses/reading.ts";
import { base64, base64url, utf8Text } from "../../core/encoding/bytes.ts";
import { parseBucketName, parseKey } from "../../core/ids.ts";
import { fieldsOf } from "../../core/encoding/json-fields.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { expiryOf, type Expiry } from "./row-expiry.ts";

/** The fields of one row by name, as a reader of JSON or CSV has found them. */
export type Fields = ReadonlyMap<string, unknown>;

export interface KeyRow {
  /** undefined: the bucket of the command line. */
  readonly bucket: string | undefined;
  readonly key: Uint8Array;
}

/** What one write stored. */
export interface Content extends Expiry {
  /** null: the key was deleted. */
  readonly value: Uint8Array | null;
  readonly contentType: string | undefined;
  readonly contentEncoding: string | undefined;
}

/**
 * All that a key holds. Siblings stay together in one row, because an import has to store them under one
 * causal context.
 */
export interface Row extends KeyRow {
  /** One, or the siblings of a key, the oldest first. */
  readonly contents: readonly Content[];
}

const KEY_FIELDS = ["bucket", "key", "key64"];
const CONTENT_FIELDS = ["value", "value64", "contentType", "contentEncoding", "expiresAt", "ttl"];
export const ROW_FIELDS: readonly string[] = [...KEY_FIELDS, ...CONTENT_FIELDS, "siblings"];
/** What `kv ls --long` adds to a key. */
const LISTING_FIELDS = ["size", "siblingCount", "lastModified", "lease"];
const KEY_LIST_FIELDS = [...ROW_FIELDS, ...LISTING_FIELDS];
const DELETED: Content = { value: null, contentType: undefined, contentEncoding: undefined };

/**
 * `{"bucket"?, "key" | "key64", "value" | "value64", "contentType"?, "contentEncoding"?, "expiresAt"? | "ttl"?}`. In
 * place of the value and the fields after it there may be `siblings`: a list of objects with these fields, or `{"value": null}`
 * for a delete.
 */
export function parseRow(fields: Fields): Row {
  checkFields(fields, ROW_FIELDS);
  const siblings = fields.get("siblings");
  if (siblings === undefined) {
    const { bucket, key } = keyRowOf(fields);
    return { bucket, key, contents: [contentOf(fields)] };
  }
  checkFields(fields, [...KEY_FIELDS, "siblings"], "beside 'siblings'");
  if (!Array.isArray(siblings) || siblings.length === 0) {
    throw malformed(`'siblings' is not a list such as [{"value": "text"}, {"value": null}]`);
  }
  return { ...keyRowOf(fields), contents: siblings.map(siblingOf) };
}

/** For a row whose source knows every expiry: a value without one must not get the default TTL of a bucket. */
export function withExplicitExpiries<R extends Row>(row: R): R {
  const contents = row.contents.map((content) =>
    content.value === null || (content.expiresAt ?? content.ttlSeconds) !== undefined
      ? content
      : { ...content, ttlSeconds: null },
  );
  return { ...row, contents };
}

/** Takes the rows of an import or of a long listing too, and ignores all but their keys. */
export function parseKeyRow(fields: Fields): KeyRow {
  checkFields(fields, KEY_LIST_FIELDS);
  return keyRowOf(fields);
}

/**
 * The line that {@link parseRow} reads back. It names its bucket even if that is `default`, because the
 * import may have a different default bucket.
 */
export function rowText({ bucket, key, contents }: Row): string {
  const text = utf8Text(key);
  const key64 = text === undefined ? base64url(key) : undefined;
  const [only, ...others] = contents.map(contentFields);
  const isSingle = others.length === 0 && contents[0]?.value !== null;
  const content = isSingle ? only : { siblings: [only, ...others] };
  return JSON.stringify({ bucket, key: text, key64, ...content });
}

function contentFields({ value, contentType, contentEncoding, expiresAt, ttlSeconds }: Content) {
  if (value === null) return { value };
  const text = utf8Text(value);
  return {
    value: text,
    value64: text === undefined ? base64(value) : undefined,
    contentType: contentType === UNTYPED ? undefined : contentType,
    contentEncoding,
    expiresAt,
    ttl: ttlSeconds,
  };
}

function keyRowOf(fields: Fields): KeyRow {
  const bucket = textOf(fields, "bucket");
  return {
    bucket: bucket === undefined ? undefined : parseBucketName(bucket),
    key: parseKey(bytesOf(fields, "key", "key64")),
  };
}

function contentOf(fields: Fields): Content {
  return {
    value: bytesOf(fields, "value", "value64"),
    contentType: textOf(fields, "contentType"),
    contentEncoding: textOf(fields, "contentEncoding"),
    ...expiryOf(fields.get("expiresAt"), fields.get("ttl")),
  };
}

function siblingOf(item: unknown): Content {
  const fields = fieldsOf(item);
  if (fields === undefined) throw malformed("a sibling is not a JSON object");
  if (fields.size === 1 && fields.get("value") === null) return DELETED;
  checkFields(fields, CONTENT_FIELDS, "in a sibling");
  return contentOf(fields);
}

/** Rejects unknown fields, because ignoring one would ignore the user's intent. */
function checkFields(fields: Fields, known: readonly string[], where = ""): void {
  for (const name of fields.keys()) {
    if (!known.includes(name)) throw malformed(`there is no field '${name}' ${where}`.trimEnd());
  }
}

function bytesOf(fields: Fields, plain: string, encoded: string): Uint8Array {
  const [text, base64] = [textOf(fields, plain), textOf(fields, encoded)];
  if (text !== undefined && base64 !== undefined) {
    throw malformed(`'${plain}' and '${encoded}' are both given; use only one of them`);
  }
  if (text !== undefined) {
    if (!text.isWellFormed())
      throw malformed(`'${plain}' is not valid Unicode; give arbitrary bytes in '${encoded}'`);
    // Several times faster than `TextEncoder` for short texts.
    return Buffer.from(text);
  }
  if (base64 === undefined) throw malformed(`'${plain}' or '${encoded}' is missing`);
  // Both alphabets, padded or not: other tools write either.
  const digits = /^([A-Za-z0-9+/_-]*)={0,2}$/.exec(base64)?.[1];
  // A single digit after the last group of four means that the text was cut off.
  if (digits === undefined || digits.length % 4 === 1)
    throw malformed(`'${encoded}' is not base64`);
  return Buffer.from(base64, "base64");
}

function textOf(fields: Fields, name: string): string | undefined {
  const value = fields.get(name);
  if (value === undefined || typeof value === "string") return value;
  const advice = `To leave out such rows: jq -c 'select(.${name} != null)' FILE > rows.jsonl`;
  throw malformed(`'${name}' is not text`, value === null ? advice : undefined);
}

export function malformed(detail: string, advice?: string): CliError {
  return new CliError(EXIT.usage, detail, advice);
}
