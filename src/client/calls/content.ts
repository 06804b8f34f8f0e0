import { VALUE_BYTES_MAX } from "../../core/buckets/bucket.ts";
import { concatBytes, copyBytes, utf8 } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import { shown, tagOf } from "../arguments.ts";
import { exactJsonText } from "./json-text.ts";

/**
 * A value to store: a string, bytes, or an object or array, which is stored as JSON. Strings and JSON get a default
 * content type unless the caller sets one.
 */
export type Value = string | Uint8Array | object;

interface Content {
  readonly body: Uint8Array | string;
  readonly contentType: string | undefined;
}

export const TEXT_TYPE = "text/plain; charset=utf-8";
export const JSON_TYPE = "application/json";

/** @throws TypeError for an unsupported type; KvError `value-too-large`, `request-invalid` */
export function contentOf(value: unknown, contentType?: string): Content {
  if (typeof value === "string")
    return { body: checkedText(value), contentType: contentType ?? TEXT_TYPE };
  const bytes = bytesOf(value);
  if (bytes !== undefined) {
    return { body: checkedSize(bytes), contentType: contentType ?? undefined };
  }
  return { body: checkedText(jsonText(value)), contentType: contentType ?? JSON_TYPE };
}

/** Whether the text arrives as a header exactly as it is: HTTP trims a header, and rejects some characters. */
export function isVerbatim(header: unknown): boolean {
  return (
    header === undefined || (typeof header === "string" && /^[!-~](?:[ -~]*[!-~])?$/.test(header))
  );
}

export function isStream(value: unknown): value is Blob | AsyncIterable<unknown> {
  if (typeof value !== "object" || value === null) return false;
  return value instanceof Blob || Symbol.asyncIterator in value;
}

/** Reads a stream or blob to its end, so that a retry can send it again. A stream may reuse a chunk's buffer. */
export async function streamBytes(stream: Blob | AsyncIterable<unknown>): Promise<Uint8Array> {
  if (stream instanceof Blob) {
    if (stream.size > VALUE_BYTES_MAX) throw tooLarge();
    return new Uint8Array(await stream.arrayBuffer());
  }
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of stream) {
    const bytes = typeof chunk === "string" ? utf8(chunk) : bytesOf(chunk);
    if (bytes === undefined) {
      throw new TypeError(`a stream must yield strings or bytes, not ${shown(chunk)}`);
    }
    length += bytes.length;
    if (length > VALUE_BYTES_MAX) throw tooLarge();
    chunks.push(typeof chunk === "string" ? bytes : copyBytes(bytes));
  }
  const [first] = chunks;
  return first?.length === length ? first : concatBytes(chunks);
}

function bytesOf(value: unknown): Uint8Array | undefined {
  if (value instanceof Uint8Array) return value;
  if (ArrayBuffer.isView(value)) {
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  }
  return tagOf(value) === "ArrayBuffer" ? new Uint8Array(value as ArrayBuffer) : undefined;
}

/** Accepts objects and arrays only. */
function jsonText(value: unknown): string {
  const isObject = typeof value === "object" && value !== null;
  if (isObject && (["Object", "Array"].includes(tagOf(value)) || "toJSON" in value))
    return exactJsonText(value, { keepsTypes: false });
  const detail = `a value must be a string, bytes, or an object or array (stored as JSON), not ${shown(value)}`;
  throw new TypeError(value === null ? `${detail}; use delete() to remove a key` : detail);
}

/** @throws TypeError for a value that would not read back as the same type, such as NaN, a Map or a Date */
export function strictJsonText(value: unknown): string {
  const text = exactJsonText(value, { keepsTypes: true });
  if (text === "null")
    throw new TypeError("a value must not be null; use delete() to remove a key");
  return text;
}

function checkedText(text: string): string {
  // Lone surrogates cannot be encoded as UTF-8, so a read would not return what was written.
  if (!text.isWellFormed())
    throw new KvError(
      "request-invalid",
      "the value is not valid Unicode (it has a lone surrogate); pass arbitrary bytes as a Uint8Array",
    );
  // A UTF-16 code unit takes at most three bytes. The string stays unencoded until it is sent, because many queued
  // calls may share it.
  if (text.length * 3 > VALUE_BYTES_MAX) checkedSize(utf8(text));
  return text;
}

/** Checked locally: a node rejects an oversized body before reading all of it, and that response can get lost. */
function checkedSize(bytes: Uint8Array): Uint8Array {
  if (bytes.length > VALUE_BYTES_MAX) throw tooLarge();
  return bytes;
}

function tooLarge(): KvError {
  return new KvError(
    "value-too-large",
    `the value has more than ${VALUE_BYTES_MAX} bytes, the limit for any bucket`,
  );
}
