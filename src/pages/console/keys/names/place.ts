import { fromPercent, percentOf, type ByteText, byteText, textOf } from "./byte-text.ts";
import { foldersOf, separatorOf, SEPARATORS, type Separator } from "../browse/separator.ts";

/** The panes that can be open beside the key list. */
const PANES = ["value", "history", "replicas", "lock", "changes", "new"] as const;
export type Pane = (typeof PANES)[number];

/**
 * A route within the Keys view. It resembles the corresponding HTTP request:
 *
 *     #/keys/shop/?prefix=user/          the keys below a folder
 *     #/keys/shop/user/ada               a key, whose slashes may stay or be encoded
 *     #/keys/shop/user/ada?pane=replicas
 *     #/keys/shop/user/ada?prefix=&search=user   a key beside the search that found it
 */
export interface KeysPlace extends ListPlace {
  /** undefined shows the bucket list. */
  readonly bucket: string | undefined;
  readonly key: ByteText | undefined;
  readonly pane: Pane;
}

/** What the key list shows. */
export interface ListPlace {
  /** The prefix of the listed keys. Unless the URL names one, it is the key's folder. */
  readonly folder: ByteText;
  /** undefined detects the separator. */
  readonly separator: Separator | undefined;
  readonly search: string;
  /** Whether the search also scans the folder for keys that contain the text. */
  readonly isSubstringSearch: boolean;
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
    pane: PANES.find((pane) => pane === params.get("pane")) ?? "value",
    folder: prefix === undefined ? folderOf(fromPercent(key)) : fromPercent(prefix),
    separator: SEPARATORS.find((sign) => sign === params.get("separator")),
    search: textOf(fromPercent(params.get("search") ?? "")) ?? "",
    isSubstringSearch: params.has("substring"),
  };
}

export function linkOf(place: Partial<KeysPlace> & { readonly bucket: string }): string {
  const {
    bucket,
    key = "",
    pane = "value",
    folder = folderOf(key),
    separator,
    search = "",
  } = place;
  const query = [
    folder !== folderOf(key) && `prefix=${percentOf(folder)}`,
    separator !== undefined && `separator=${separator}`,
    search !== "" && `search=${percentOf(byteText(search))}`,
    place.isSubstringSearch === true && "substring",
    pane !== "value" && `pane=${pane}`,
  ].filter((pair) => pair !== false);
  return `#/keys/${bucket}/${percentOf(key)}${query.length === 0 ? "" : `?${query.join("&")}`}`;
}

function folderOf(key: ByteText): ByteText {
  return foldersOf(key, separatorOf("", [key])).at(-1) ?? "";
}
