import { fromPercent, percentOf, type ByteText } from "./byte-text.ts";

/** The panes that can be open beside the key list. */
const PANES = ["value", "replicas", "lock", "changes", "new"] as const;
export type Pane = (typeof PANES)[number];

/**
 * A route within the Keys view. It resembles the corresponding HTTP request:
 *
 *     #/keys/shop/?prefix=user/          the keys below a folder
 *     #/keys/shop/user/ada               a key, whose slashes may stay or be encoded
 *     #/keys/shop/user/ada?pane=replicas
 */
export interface KeysPlace {
  /** undefined shows the bucket list. */
  readonly bucket: string | undefined;
  readonly key: ByteText | undefined;
  /** The prefix of the listed keys; undefined derives it from the key. */
  readonly prefix: ByteText | undefined;
  readonly pane: Pane;
}

/** @param address the part of the fragment after `#/keys` */
export function placeOf(address: string): KeysPlace {
  const [, path = "", query = ""] = /^([^?]*)\??(.*)$/s.exec(address) ?? [];
  const [, bucket = "", key = ""] = /^\/?([^/]*)\/?(.*)$/s.exec(path) ?? [];
  const params = new Map(
    query.split("&").map((pair): [string, string] => {
      const [name = "", ...value] = pair.split("=");
      return [name, value.join("=")];
    }),
  );
  const prefix = params.get("prefix");
  return {
    bucket: bucket === "" ? undefined : fromPercent(bucket),
    key: key === "" ? undefined : fromPercent(key),
    prefix: prefix === undefined ? undefined : fromPercent(prefix),
    pane: PANES.find((pane) => pane === params.get("pane")) ?? "value",
  };
}

export function linkToFolder(bucket: string, prefix: ByteText, pane: Pane = "value"): string {
  return linkOf(bucket, "", [prefix === "" ? "" : `prefix=${percentOf(prefix)}`, paneText(pane)]);
}

export function linkToKey(bucket: string, key: ByteText, pane: Pane = "value"): string {
  return linkOf(bucket, percentOf(key), [paneText(pane)]);
}

function paneText(pane: Pane): string {
  return pane === "value" ? "" : `pane=${pane}`;
}

function linkOf(bucket: string, key: string, query: readonly string[]): string {
  const params = query.filter((pair) => pair !== "").join("&");
  return `#/keys/${bucket}/${key}${params === "" ? "" : `?${params}`}`;
}
