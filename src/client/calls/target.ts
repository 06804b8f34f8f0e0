import { DEFAULT_BUCKET } from "../../core/buckets/bucket.ts";
import { base64url, latin1Text } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import { parseBucketName, parseKey } from "../../core/ids.ts";
import { isTextOrBytes, shown } from "../arguments.ts";
import { textBytes } from "../text-bytes.ts";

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

/** Path and query of a bucket's listing; the prefix is percent-encoded byte by byte. */
export function listTargetOf(
  bucket: string = DEFAULT_BUCKET,
  {
    prefix = "",
    ...query
  }: {
    readonly prefix?: string | Uint8Array | undefined;
    readonly limit?: number | undefined;
    readonly cursor?: string | undefined;
    readonly r?: string | number | undefined;
    readonly values?: "" | undefined;
    readonly metadata?: "" | undefined;
  },
): string {
  const parameters = [
    ["prefix", percentText(keyBytes(prefix))],
    ...Object.entries(query)
      .filter(([, value]) => value !== undefined)
      .map(([name, value]) => [name, encodeURIComponent(String(value))]),
  ].filter(([name, text]) => text !== "" || name === "values" || name === "metadata");
  const path = `/v1/kv/${parseBucketName(bucket)}/`;
  const text = parameters.map((parameter) => parameter.join("=")).join("&");
  return text === "" ? path : `${path}?${text}`;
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
