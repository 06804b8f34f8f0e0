import { DEFAULT_BUCKET } from "../../core/buckets/bucket.ts";
import { base64url, latin1Text } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import { parseBucketName, parseKey } from "../../core/ids.ts";
import { LIST_ENTRIES_MAX } from "../../core/listing/merge-pages.ts";
import { isTextOrBytes, shown } from "../arguments.ts";
import { textBytes } from "../text-bytes.ts";
import type { ListOptions, Moment } from "./call-options.ts";

/** Path and query of a key. */
export function targetOf(
  key: string | Uint8Array,
  bucket: string = DEFAULT_BUCKET,
  query: Readonly<Record<string, string | number | undefined>>,
): string {
  let target = `/v1/kv64/${parseBucketName(bucket)}/${base64url(parseKey(keyBytes(key)))}`;
  let separator = "?";
  for (const name of Object.keys(query)) {
    const value = query[name];
    if (value === undefined) continue;
    target += `${separator}${name}=${encodeURIComponent(String(value))}`;
    separator = "&";
  }
  return target;
}

/** Path and query of one page of a listing; keys are percent-encoded byte by byte. */
export function listTargetOf(options: ListOptions): string {
  const {
    bucket = DEFAULT_BUCKET,
    prefix = "",
    delimiter,
    start = "",
    end,
    cursor = "",
    r = "",
    pageLimit,
    segment,
  } = options;
  const limit =
    options.limit === undefined
      ? pageLimit
      : Math.min(options.limit, pageLimit ?? LIST_ENTRIES_MAX);
  const texts = {
    start: percentText(keyBytes(start)),
    // Omitting an empty end would list everything instead of nothing.
    end: end === undefined ? "" : percentText(parseKey(keyBytes(end))),
    segment: segment === undefined ? "" : `${Number(segment.index)}/${Number(segment.count)}`,
    limit: encodeURIComponent(limit ?? ""),
    cursor: encodeURIComponent(cursor),
    r: encodeURIComponent(r),
  };
  const at = momentText("at", options.at);
  const flags = (["reverse", "metadata", "values"] as const).filter(
    (name) => options[name] === true,
  );
  const parameters = [
    // An empty prefix is sent too, because it tells a listing from a read of the empty key.
    ["prefix", percentText(keyBytes(prefix))],
    ...Object.entries(texts).filter(([, text]) => text !== ""),
    // An empty delimiter is sent too, so that the node rejects it.
    ...(delimiter === undefined ? [] : [["delimiter", percentText(keyBytes(delimiter))]]),
    ...(at === undefined ? [] : [["at", encodeURIComponent(at)]]),
    ...flags.map((name) => [name, ""]),
  ];
  const query = parameters.map((parameter) => parameter.join("=")).join("&");
  return `/v1/kv/${parseBucketName(bucket)}/?${query}`;
}

export function momentText(option: string, moment: Moment | undefined): string | undefined {
  if (moment === undefined || typeof moment === "string") return moment;
  if (moment instanceof Date && !Number.isNaN(moment.getTime())) return moment.toISOString();
  throw new TypeError(`the option ${option} takes a valid Date or a string, not ${shown(moment)}`);
}

export function percentText(bytes: Uint8Array): string {
  return latin1Text(bytes).replace(
    /[^A-Za-z0-9._~/-]/g,
    (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`,
  );
}

export function keyBytes(key: string | Uint8Array): Uint8Array {
  if (!isTextOrBytes(key))
    throw new TypeError(`a key must be a string or bytes, not ${shown(key)}`);
  if (typeof key !== "string") return key;
  // UTF-8 cannot hold lone surrogates: each would become U+FFFD, and different keys would become one.
  if (!key.isWellFormed())
    throw new KvError(
      "key-invalid",
      "the key is not valid Unicode (it has a lone surrogate); pass arbitrary bytes as a Uint8Array",
    );
  return textBytes(key);
}
